#!/usr/bin/env node
// The agent and the servers that clients/conformance/README.md asks of a client.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Client, DeniedError, HeadroomError } from "headroom-client";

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
};

async function agent() {
  const client = new Client({ ...clientOptions, fail: given.fail });
  let lease, reservation;
  const calls = {
    async check({ attributes, cost }) {
      const decision = await client.check(attributes, { cost });
      const remaining = Object.fromEntries(decision.limits.map((limit) => [limit.name, limit.remaining]));
      return { ...decision, failed: Boolean(decision.failure), decided_by: decision.decidedBy ?? "", remaining };
    },
    charge: async ({ attributes, cost }) => ({ done: await client.charge(attributes, { cost }) }),
    refund: async ({ attributes, cost }) => ({ done: await client.refund(attributes, { cost }) }),
    report: async ({ attributes, status }) => void (await client.report(attributes, status)),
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
    settle: async ({ actual }) => void (await reservation.settle(actual)),
  };
  for await (const line of createInterface({ input: process.stdin })) {
    const input = JSON.parse(line);
    console.log(JSON.stringify(await answer(() => calls[input.call](input))));
  }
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

async function serveExpress(middleware) {
  const { default: express } = await import("express");
  const app = express().use(middleware, (request, response) => {
    const test = request.get("X-Test");
    if (test === "crash") throw new Error("the handler crashes");
    if (test === "hold") response.write("ok");
    else response.status(Number(test ?? 200)).end("ok");
  });
  const server = (given.mount ? express().use(given.mount, app) : app).listen(0, "127.0.0.1", () => {
    console.log(server.address().port);
  });
}

const servers = {
  async express() {
    const { headroom } = await import("headroom-client/express");
    // The application has no router that ignores letter case or a trailing slash, and neither does forward auth.
    await serveExpress(headroom({ ...middlewareOptions, caseSensitive: true, strict: true }));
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
    const handler = (request, reply) => {
      const test = request.headers["x-test"];
      if (test === "crash") throw new Error("the handler crashes");
      if (test !== "hold") return reply.code(Number(test ?? 200)).send("ok");
      const body = new PassThrough();
      body.write("ok");
      return reply.send(body);
    };
    const application = async (app) => {
      await app.register(headroom, middlewareOptions);
      app.all("/*", handler).setNotFoundHandler(handler);
    };
    const server = fastify().register(application, { prefix: given.mount });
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
