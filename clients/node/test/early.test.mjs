// Answers that the application gives before a request's check, as when authentication refuses it.

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { after, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import jwt from "@fastify/jwt";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { counted, get, newCaller, newLogger, ok, PATIENT, repeated, serve, serveFastify, startNode, until, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: address, key: ip, when: {path: /guess}, rate: 5 per 366d}
  - {name: credits, key: api_key, when: {path: /paid}, rate: 0/s, overrides: [{when: {plan: pro}, rate: 50 per 366d}]}
  - {name: successes, key: api_key, when: {path: /refunded}, quota: 100/year, refund_on: [4xx]}
  - {name: tenants, key: tenant, rate: 2 per 366d}
  - {name: all, when: {path: /guess}, rate: 1M/s}
  - {name: attempts, key: api_key, when: {path: /refunded}, quota: 100/year}
`);
after(node.stop);
const own = { nodes: node.address, ...PATIENT };
const client = new Client(own);
const DECLARED = { config: { headroom: { cost: 1 } } };
const withUser = ({ user }) => (user ? { user: user.name } : null);

for (const hook of ["onRequest", "preHandler"]) {
  for (const [what, options] of Object.entries({ "no identify": {}, "an identify that skips strangers": { identify: withUser } })) {
    test(`Fastify, ${hook}, ${what}: nothing runs after a failed jwtVerify is answered`, async (t) => {
      const app = fastify().register(jwt, { secret: "secret" });
      await app.register(plugin, { client, hook, ...options });
      app.addHook("onRequest", async (request, reply) => {
        try {
          await request.jwtVerify();
        } catch (error) {
          reply.send(error);
        }
      });
      let runs = 0;
      const run = async () => void runs++;
      const port = await serveFastify(t, app.get("/", { ...DECLARED, preValidation: run }, run));
      assert.deepEqual([await repeated(20, port, "/", newCaller()), runs], [{ 401: 20 }, 0]);
      const signedIn = await get(port, "/", newCaller({ Authorization: `Bearer ${app.jwt.sign({ name: "ann" })}` }));
      assert.deepEqual([signedIn.statusCode, runs], [200, 2]);
    });
  }
}

/** Each serves all paths behind `authenticate`, which returns a status to refuse with. */
const inExpress = (express) => (t, options, authenticate) => {
  const limiter = headroom(options);
  const signIn = async (request, response, next) => {
    const status = await authenticate(request);
    if (status) response.set({ "WWW-Authenticate": "Bearer", "Access-Control-Allow-Origin": "*" }).sendStatus(status);
    else next();
  };
  return serve(t, express().use(limiter, signIn).get("/:name", limiter.limit(), ok));
};
const inFastify = (hook, route) => async (t, options, authenticate) => {
  const app = fastify();
  await app.register(plugin, { ...options, hook });
  app.addHook("onRequest", async (request, reply) => {
    const status = await authenticate(request);
    if (status) return reply.headers({ "WWW-Authenticate": "Bearer", "Access-Control-Allow-Origin": "*" }).code(status).send();
  });
  return serveFastify(t, app.get("/:name", route, ok));
};
const frameworks = {
  "Express 4": inExpress(express4),
  "Express 5": inExpress(express5),
  "Fastify with a declaration": inFastify("onRequest", DECLARED),
  "Fastify with a later hook": inFastify("preHandler", {}),
};

for (const [name, start] of Object.entries(frameworks)) {
  test(`${name}: wrong tokens are limited, and the refusal does not show that they are wrong`, async (t) => {
    const events = [];
    const port = await start(t, { ...own, onEvent: (event) => events.push(event) }, () => 401);
    const caller = newCaller();
    assert.match((await get(port, "/guess", caller)).headers.ratelimit, /^"address";r=4;/);
    assert.deepEqual(await repeated(19, port, "/guess", caller), { 401: 4, 429: 15 });
    const { headers, statusMessage } = await get(port, "/guess", caller);
    assert.deepEqual([headers["www-authenticate"], headers["access-control-allow-origin"]], [undefined, "*"]);
    assert.equal(statusMessage, "Too Many Requests");
    await until(() => events.length >= 21);
    assert.deepEqual(counted(events.map(({ decision }) => decision.allowed)), { true: 5, false: 16 });
  });

  test(`${name}: simultaneous wrong tokens are limited`, async (t) => {
    let waiting = 0;
    const port = await start(t, { client }, async () => {
      waiting++;
      await until(() => waiting === 50);
      return 401;
    });
    const caller = newCaller();
    const responses = await Promise.all(Array.from({ length: 50 }, () => get(port, "/guess", caller)));
    assert.deepEqual(counted(responses.map(({ statusCode }) => statusCode)), { 401: 5, 429: 45 });
  });

  const planOf = ({ user }) => ({ plan: user.plan });
  for (const [kind, identify] of Object.entries({ sync: planOf, async: async (request) => planOf(request) })) {
    test(`${name}: the default plan does not replace a payer's early answer (${kind} identify)`, async (t) => {
      const port = await start(t, { client, identify }, (request) => {
        request.user = { plan: "pro" };
        return 422;
      });
      const caller = newCaller();
      assert.deepEqual(await repeated(3, port, "/paid", caller), { 422: 3 });
      await until(async () => (await usage(client, { api_key: caller["X-Api-Key"], path: "/paid", plan: "pro" })).credits === 3);
    });
  }

  test(`${name}: a payer who lacks a role gets 403`, async (t) => {
    const port = await start(t, { client, identify: planOf }, (request) => {
      request.user = { plan: "pro" };
      return 403;
    });
    assert.deepEqual(await repeated(3, port, "/paid", newCaller()), { 403: 3 });
  });

  const nameOf = ({ user }) => ({ user: user?.name });
  for (const [kind, identify] of Object.entries({ sync: nameOf, async: async (request) => nameOf(request) })) {
    test(`${name}: guesses that change the attributes get one more try at most (${kind} identify)`, async (t) => {
      for (const status of [302, 400, 403]) {
        let [waiting, together] = [0, 1];
        const port = await start(t, { client, identify }, async (request) => {
          request.user = { name: `guess ${waiting++}` };
          await until(() => waiting >= together);
          return status;
        });
        assert.deepEqual(await repeated(10, port, "/guess", newCaller()), { [status]: 6, 429: 4 });
        const caller = newCaller();
        assert.deepEqual(await repeated(5, port, "/guess", caller), { [status]: 5 });
        together = waiting + 10;
        const responses = await Promise.all(Array.from({ length: 10 }, () => get(port, "/guess", caller)));
        assert.deepEqual(counted(responses.map(({ statusCode }) => statusCode)), { [status]: 1, 429: 9 });
      }
    });
  }

  test(`${name}: an early answer is refunded by its status, although its connection is closed`, async (t) => {
    const caller = newCaller();
    await get(await start(t, { client }, () => 401), "/refunded", caller);
    await until(async () => {
      const { successes, attempts } = await usage(client, { api_key: caller["X-Api-Key"], path: "/refunded" });
      return successes === 0 && attempts === 1;
    });
  });

  test(`${name}: an early answer passes in an outage, unless the limiter fails closed`, async (t) => {
    const stopped = await startNode("limits: [{name: one, key: ip, rate: 1/s}]");
    await stopped.stop();
    for (const [fail, status] of [["open", 401], ["closed", 503]]) {
      const port = await start(t, { nodes: stopped.address, timeoutMs: 50, fail, logger: newLogger() }, () => 401);
      assert.equal((await get(port, "/guess")).statusCode, status);
    }
  });
}

for (const [name, express] of Object.entries({ "Express 4": express4, "Express 5": express5 })) {
  test(`${name}: an early answer is sent at once, also if a refusal takes its place`, async (t) => {
    const limiter = headroom({ client });
    let runs = 0, callbacks = 0;
    const signIn = async (_request, response, next) => {
      await setImmediate();
      response.status(401).end("no", () => callbacks++);
      if (!response.headersSent || !response.writableEnded) next();
    };
    const run = (_request, _response, next) => (runs++, next());
    const port = await serve(t, express().use(limiter).get("/guess", signIn, run, limiter.limit(), run, ok));
    assert.deepEqual([await repeated(10, port, "/guess", newCaller()), runs], [{ 401: 5, 429: 5 }, 0]);
    await until(() => callbacks === 10);
  });

  test(`${name}: an early answer pays a limit once that an outer instance has too`, async (t) => {
    const limiter = headroom({ client });
    const refuse = (_request, response) => response.sendStatus(401);
    const port = await serve(t, express().use(headroom({ client }), limiter).get("/guess", refuse, limiter.limit(), ok));
    assert.deepEqual(await repeated(8, port, "/guess", newCaller()), { 401: 5, 429: 3 });
  });
}

const beginEvents = (response) => response.writeHead(200, { "Content-Type": "text/event-stream" }).flushHeaders();
const streams = {
  "Express, before the limiter"(t, handler) {
    const limiter = headroom({ client });
    const begin = (_request, response, next) => (beginEvents(response), next());
    return serve(t, express5().use(begin, limiter).get("/guess", limiter.limit(), (_request, response) => handler(response)));
  },
  "Express, before the declaration"(t, handler) {
    const limiter = headroom({ ...own, logger: newLogger() });
    const begin = (_request, response, next) => (beginEvents(response), next());
    return serve(t, express5().use(limiter).get("/guess", begin, limiter.limit(), (_request, response) => handler(response)));
  },
  async "Fastify, before the plugin"(t, handler) {
    const app = fastify().addHook("onRequest", async (_request, reply) => beginEvents(reply.raw));
    await app.register(plugin, { client, hook: "preHandler" });
    return serveFastify(t, app.get("/guess", (_request, reply) => handler(reply.hijack().raw)));
  },
};

for (const [name, start] of Object.entries(streams)) {
  test(`${name}: a stream of events that has begun is charged once, and is cut off by a refusal`, async (t) => {
    let runs = 0;
    const port = await start(t, (response) => {
      runs++;
      response.write("data: 1\n\n");
      response.end();
    });
    const headers = newCaller();
    const bodies = [];
    for (let sent = 0; sent < 7; sent++) {
      const response = await fetch(`http://127.0.0.1:${port}/guess`, { headers });
      bodies.push(await response.text().catch(() => "cut off"));
    }
    assert.deepEqual([counted(bodies)["data: 1\n\n"], runs], [5, 5]);
  });
}

test("Fastify: wrong tokens are limited behind another limiter", async (t) => {
  const app = fastify();
  await app.register(plugin, { client, limits: ["all"] });
  await app.register(plugin, { client, limits: ["address"], hook: "preHandler" });
  const port = await serveFastify(t, app.get("/guess", { onRequest: async (_request, reply) => reply.code(401).send() }, ok));
  assert.deepEqual(await repeated(7, port, "/guess", newCaller()), { 401: 5, 429: 2 });
});

test("Fastify: a limit by user applies to an undeclared route that authenticates in its own hook", async (t) => {
  const logger = newLogger();
  const signIn = async (request) => void (request.user = { name: request.headers["x-api-key"] });
  const app = fastify().register(plugin, { ...own, logger, hook: "preHandler", identify: ({ user }) => ({ tenant: user?.name }) });
  app.register(async (api) => void api.get("/route", { preHandler: signIn }, ok));
  app.register(async (api) => void api.addHook("preHandler", signIn).get("/plugin", ok));
  const port = await serveFastify(t, app);
  for (const path of ["/route", "/plugin"]) assert.deepEqual(await repeated(5, port, path, newCaller()), { 200: 2, 429: 3 });
  assert.deepEqual([await repeated(1, port, "/none", newCaller()), logger.warnings], [{ 404: 1 }, []]);
});

test("Fastify: a declared route that may be checked before its own authentication gets one warning", async (t) => {
  for (const isAwaited of [false, true]) {
    const logger = newLogger();
    const app = fastify().register(plugin, { ...own, logger, identify: withUser });
    if (isAwaited) await app.after();
    await repeated(2, await serveFastify(t, app.get("/", DECLARED, ok)), "/", newCaller());
    assert.equal(logger.warnings.length, isAwaited ? 0 : 1);
  }
});

test("Fastify: a stream that a refusal replaces is closed", async (t) => {
  const app = fastify();
  await app.register(plugin, { client, hook: "preHandler" });
  const body = new Readable({ read: () => void body.push("no") });
  app.get("/paid", { onRequest: async (_request, reply) => reply.code(401).send(body) }, ok);
  assert.equal((await get(await serveFastify(t, app), "/paid", newCaller())).statusCode, 429);
  await until(() => body.destroyed);
});

test("Fastify: wrong tokens are limited if the answer is written to the raw response", async (t) => {
  const app = fastify();
  await app.register(plugin, { client, hook: "preHandler" });
  app.get("/guess", { onRequest: (_request, reply) => void reply.hijack().raw.writeHead(401).end() }, ok);
  assert.deepEqual(await repeated(8, await serveFastify(t, app), "/guess", newCaller()), { 401: 5, 429: 3 });
});

test("Fastify: authentication before the plugin gets one warning, unless a limiter by address stands before it", async (t) => {
  for (const hasOuter of [false, true]) {
    const logger = newLogger();
    const app = fastify();
    if (hasOuter) await app.register(plugin, { client, limits: ["address"] });
    app.addHook("onRequest", async (_request, reply) => reply.code(401).send());
    await app.register(plugin, { ...own, logger });
    const caller = newCaller();
    const found = await repeated(6, await serveFastify(t, app.get("/guess", DECLARED, ok)), "/guess", caller);
    assert.deepEqual([found, logger.warnings.length], hasOuter ? [{ 401: 5, 429: 1 }, 0] : [{ 401: 6 }, 1]);
    await until(async () => (await usage(client, { ip: caller["X-Forwarded-For"], path: "/guess" })).address === 5);
  }
});
