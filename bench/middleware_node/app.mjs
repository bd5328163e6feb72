// The Express and Fastify applications of middleware.py: one route, with each limiter. Each has a limit per API key.
//
//     node app.mjs express|fastify NAME PORT
import fastifyRateLimit from "@fastify/rate-limit";
import express from "express";
import { rateLimit } from "express-rate-limit";
import fastify from "fastify";
import { headroom as headroomForExpress } from "headroom-client/express";
import { HeadroomStore } from "headroom-client/express-rate-limit";
import { headroom as headroomForFastify } from "headroom-client/fastify";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";

const [framework, name, port] = process.argv.slice(2);
const { NODES, REDIS } = process.env;
const LIMIT = 1_000_000;
const HOUR_MS = 3_600_000;
const options = { nodes: [NODES], fail: "closed" };
const keyGenerator = (request) => request.headers["x-api-key"];

if (framework === "express") {
  const withStore = (store) => rateLimit({ limit: LIMIT, windowMs: HOUR_MS, keyGenerator, store });
  const limiters = {
    bare: () => [],
    headroom: () => headroomForExpress(options),
    headroom_store: () => withStore(new HeadroomStore({ nodes: [NODES] })),
    rate_limit_redis() {
      const redis = new Redis(REDIS);
      return withStore(new RedisStore({ sendCommand: (...words) => redis.call(...words) }));
    },
  };
  const server = express()
    .get("/items/:number", limiters[name](), (request, response) => response.json(request.params))
    .listen(Number(port), "127.0.0.1");
  server.keepAliveTimeout = 600_000; // A connection is idle during the other applications' turns.
} else {
  const app = fastify();
  const limiters = {
    bare() {},
    headroom: () => app.register(headroomForFastify, options),
    fastify_rate_limit: () =>
      app.register(fastifyRateLimit, { max: LIMIT, timeWindow: HOUR_MS, keyGenerator, redis: new Redis(REDIS) }),
  };
  await limiters[name]();
  await app.get("/items/:number", (request) => request.params).listen({ host: "127.0.0.1", port: Number(port) });
}
