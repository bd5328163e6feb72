#!/usr/bin/env node
// The agent and the servers that clients/conformance/README.md asks of a client.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { createInterface } from "node:readline";
import { Client, DeniedError, HeadroomError, responseHeaders } from "headroom-client";

const [mode, json] = process.argv.slice(2);
const given = JSON.parse(json);
const clientOptions = {
  nodes: given.nodes,
  timeoutMs: given.timeout_ms,
  token: given.token,
  tls: given.tls_ca ? { ca: readFileSync(given.tls_ca) } : undefined,
  direct: given.direct,
  rememberDenials: given.remember_denials,
};
const middlewareOptions = {
  ...clientOptions,
  fail: given.fail,
  attributes: given.attributes,
  trustedProxies: given.trusted_proxies,
  xRateLimitHeaders: given.x_ratelimit_headers,
  maxDelayMs: given.max_delay_ms,
  report: given.report,
  limits: given.limits,
  cost: given.cost,
  identify: {
    object: ({ headers }) => ({ user: { toString: () => headers["x-api-key"] } }),
    opaque: () => ({ user: {} }),
  }[given.identify],
};
const instances = [middlewareOptions, ...(given.inner ? [{ ...clientOptions, fail: given.fail, ...given.inner }] : [])];
const LARGE_BYTES = 32 << 20;

async function agent() {
  const events = [];
  const waiters = [];
  const onEvent = ({ method, decision, error }) =>
    events.push({ method, allowed: decision?.allowed ?? null, error: error?.code ?? null });
  const client = new Client({ ...clientOptions, fail: given.fail, onEvent });
  let lease, reservation;
  const calls = {
    async check({ attributes, cost }) {
      const decision = await client.check(attributes, { cost });
      const remaining = Object.fromEntries(decision.limits.map((limit) => [limit.name, limit.remaining]));
      const { refundable = false } = decision;
      return { ...decision, refundable, failed: Boolean(decision.failure), decided_by: decision.decidedBy ?? "", remaining };
    },
    charge: async ({ attributes, cost }) => ({ done: await client.charge(attributes, { cost }) }),
    refund: async ({ attributes, cost }) => ({ done: await client.refund(attributes, { cost }) }),
    report: async ({ attributes, status, cost, id, age_ms }) =>
      void (await client.report(attributes, status, { cost, id, ageMs: age_ms })),
    async lease({ attributes }) {
      lease = await client.lease(attributes);
      return { allowed: true };
    },
    lost: () => ({ lost: lease.lost }),
    release: () => lease.release(),
    async wait({ attributes, timeout_ms, cancel_after_ms }) {
      const signal = cancel_after_ms === undefined ? undefined : AbortSignal.timeout(cancel_after_ms);
      return { allowed: (await client.wait(attributes, timeout_ms, { signal })).allowed };
    },
    async reserve({ attributes, estimate }) {
      reservation = await client.reserve(attributes, estimate);
      return { allowed: true };
    },
    settle: async ({ actual }) => ({ done: await reservation.settle(actual) }),
    cancel: async () => void (await reservation.cancel()),
    async reserve_and_fail({ attributes, estimate }) {
      const failure = new Error("the work fails");
      await client.withReservation(attributes, estimate, () => Promise.reject(failure)).catch((error) => {
        if (error !== failure) throw error;
      });
    },
    waiters({ attributes, calls, timeout_ms }) {
      for (let i = 0; i < calls; i++) {
        const controller = new AbortController();
        const ended = Promise.allSettled([client.wait(attributes, timeout_ms, { signal: controller.signal })]);
        waiters.push({ controller, ended });
      }
    },
    async cancel_waiters({ calls }) {
      for (const { controller, ended } of waiters.splice(0, calls)) {
        controller.abort();
        await ended;
      }
    },
    async throttle({ name, rate }) {
      const decision = await client.throttle(name, rate);
      return { allowed: decision.allowed, policy: responseHeaders(decision)["RateLimit-Policy"] };
    },
    async flood({ attributes, calls, work_ms }) {
      const counts = { allowed: 0, failed: 0 };
      const handle = async () => {
        const { allowed, failure } = await client.check(attributes);
        counts.allowed += Number(allowed);
        counts.failed += Number(Boolean(failure));
        for (const end = performance.now() + work_ms; allowed && performance.now() < end; );
      };
      await Promise.all(Array.from({ length: calls }, handle));
      return counts;
    },
    events: () => ({ events: events.splice(0) }),
  };
  for await (const line of createInterface({ input: process.stdin })) {
    const input = JSON.parse(line);
    console.log(JSON.stringify(await answer(() => calls[input.call](input))));
  }
  await calls.cancel_waiters({ calls: waiters.length });
  await client.close();
}

async function answer(call) {
  try {
    return (await call()) ?? {};
  } catch (error) {
    if (error instanceof DeniedError) return { allowed: false };
    if (error instanceof HeadroomError) return { error: error.code };
    if (error.name === "TimeoutError") return { cancelled: true };
    throw error;
  }
}

function authenticate({ headers }, _response, next) {
  if (headers["x-login"]) headers["x-api-key"] = headers["x-login"];
  next();
}

/** The status and body for a header X-Test other than "hold". */
async function outcome(test = "200") {
  if (test === "crash") throw new Error("the handler crashes");
  if (test === "large") return [200, Buffer.alloc(LARGE_BYTES)];
  if (!test.startsWith("work:")) return [Number(test), "ok"];
  await once(net.connect(Number(test.slice("work:".length)), "127.0.0.1").resume(), "close");
  return [200, "ok"];
}

const isRefused = ({ headers }) => headers["x-test"] === "401";
const declaration = { ...given.route, identify: ({ user }) => ({ account: user }) };

async function serveExpress(middleware) {
  const { default: express } = await import("express");
  const handler = async (request, response) => {
    if (request.get("X-Test") === "hold") {
      response.write("ok");
      return once(response, "close");
    }
    const [status, body] = await outcome(request.get("X-Test"));
    response.status(status).end(body);
  };
  const signIn = (request, response, next) => {
    request.user = request.get("X-Api-Key");
    return isRefused(request) ? response.sendStatus(401) : next();
  };
  const app = express().use(authenticate, middleware);
  if (given.route) {
    const [limiter] = middleware;
    app.get("/declared", signIn, limiter.limit(declaration), handler).get("/exempt", limiter.exempt, handler);
  }
  app[given.route ? "get" : "use"]("/", handler);
  const server = (given.mount ? express().use(given.mount, app) : app).listen(0, "127.0.0.1", () => {
    console.log(server.address().port);
  });
  return server;
}

const servers = {
  async express() {
    const { headroom } = await import("headroom-client/express");
    const { limitUpgrades } = await import("headroom-client/upgrade");
    const { WebSocketServer } = await import("ws");
    // The application has no router that ignores letter case or a trailing slash, and neither does forward auth.
    const routing = { caseSensitive: true, strict: true };
    const server = await serveExpress(instances.map((options) => headroom({ ...options, ...routing })));
    const sockets = new WebSocketServer({ noServer: true });
    const accept = (request, socket, head) => sockets.handleUpgrade(request, socket, head, () => {});
    server.on("upgrade", limitUpgrades({ ...middlewareOptions, ...routing }, accept));
  },

  async "express-rate-limit"() {
    const { rateLimit } = await import("express-rate-limit");
    const { HeadroomStore } = await import("headroom-client/express-rate-limit");
    const limiter = rateLimit({
      limit: given.limit,
      windowMs: given.window_ms,
      keyGenerator: (request) => request.get("X-Api-Key"),
      passOnStoreError: given.fail !== "closed",
      store: new HeadroomStore(clientOptions),
    });
    await serveExpress(limiter);
  },

  async fastify() {
    const { default: fastify } = await import("fastify");
    const { headroom } = await import("headroom-client/fastify");
    const { PassThrough } = await import("node:stream");
    const handler = async (request, reply) => {
      if (request.headers["x-test"] !== "hold") {
        const [status, body] = await outcome(request.headers["x-test"]);
        return reply.code(status).send(body);
      }
      const body = new PassThrough();
      body.write("ok");
      return reply.send(body);
    };
    const signIn = async (request, reply) => {
      request.user = request.headers["x-api-key"];
      if (isRefused(request)) return reply.code(401).send("who?");
    };
    const application = async (app) => {
      app.addHook("onRequest", authenticate);
      for (const options of instances) await app.register(headroom, options);
      if (!given.route) return void app.all("/*", handler).setNotFoundHandler(handler);
      app.get("/declared", { onRequest: signIn, config: { headroom: declaration } }, handler);
      app.get("/exempt", { config: { headroom: false } }, handler).get("/", handler);
    };
    const server = fastify();
    await (given.mount ? server.register(application, { prefix: given.mount }) : application(server));
    await server.listen({ host: "127.0.0.1", port: 0 });
    console.log(server.server.address().port);
  },
};

if (mode === "agent") {
  await agent();
} else {
  await servers[mode]();
  process.stdin.on("end", () => process.exit()).resume();
}
