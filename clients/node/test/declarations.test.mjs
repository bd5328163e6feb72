// Each way to declare a route. clients/conformance/ has what all frameworks share.

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { after, test } from "node:test";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import methodOverride from "method-override";
import { get, newKey, ok, PATIENT, serve, serveFastify, startNode, until, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: units, key: api_key, rate: 100 per 366d}
  - {name: address, key: ip, when: {path: /both}, rate: 100 per 366d}
  - {name: deletes, key: api_key, when: {method: DELETE}, rate: 0/s}
`);
after(node.stop);
const checkedKeys = [];
const client = new Client({ nodes: node.address, ...PATIENT, onEvent: ({ attributes }) => checkedKeys.push(attributes.api_key) });

/** Each path's request has this cost, in so many checks. An early answer is checked after it is sent. */
async function assertCosts(port, expected) {
  for (const [path, cost, count = Math.min(cost, 1)] of expected) {
    const headers = newKey();
    const api_key = headers["X-Api-Key"];
    const checks = () => checkedKeys.filter((key) => key === api_key).length;
    await get(port, path, headers);
    await until(() => checks() >= count);
    const { units } = await usage(client, { api_key });
    assert.deepEqual([checks(), units], [count, cost], path);
  }
}

for (const [name, express] of Object.entries({ "Express 4": express4, "Express 5": express5 })) {
  test(`${name}: routers, parameters and mounted applications`, async (t) => {
    const limiter = headroom({ client });
    const router = express.Router().use(limiter.limit({ cost: 2 }));
    router.get("/", ok).post("/rows/:count", ok).get("/free", limiter.exempt, ok).get("/rows/all", ok);
    router.get("/rows/:count", limiter.limit({ cost: ({ params }) => Number(params.count) }), ok);
    router.get("/passed", (_request, _response, next) => next("route"), limiter.limit({ cost: 3 }), ok);
    router.get("/passed", limiter.limit({ cost: 4 }), ok);
    const mounted = () => express().use(limiter).get("/", limiter.limit({ cost: 7 }), ok);
    const app = express().set("env", "test").use(limiter).use("/:tenant/router", router);
    app.use("/seen", limiter.exempt, mounted()).use("/hidden", mounted());
    await assertCosts(await serve(t, app), [
      ["/a/router", 2], ["/a/ROUTER/rows/5/?a", 5], ["/a/router/rows/all", 2], ["/a/router/free", 0],
      ["/a/router/passed", 4], ["/a/router/missing", 2],
      ["/%ff/router", 1], ["/seen", 7], ["/seen/missing", 1], ["/hidden", 7, 2],
    ]);
  });

  test(`${name}: an exempt router does not exempt the routes after it`, async (t) => {
    const limiter = headroom({ client });
    const app = express().use(limiter, express.Router().use(limiter.exempt).get("/health", ok).use("/files", ok));
    app.get("/login", ok).get("/export", limiter.limit({ cost: 3 }), ok);
    await assertCosts(await serve(t, app), [["/health", 0], ["/files/a", 0], ["/login", 1], ["/export", 3]]);
  });

  test(`${name}: a refusal replaces an early answer, however that is written`, async (t) => {
    const limiter = headroom({ client, cost: 100 });
    const answers = {
      "/head": (_request, response) => response.writeHead(401, { "Content-Length": 2 }).end("no"),
      "/flushed": (_request, response) => (response.status(401).flushHeaders(), response.end("no")),
      "/piped": (_request, response) => Readable.from(["n", "o"]).pipe(response.status(401)),
    };
    const app = express().use(limiter);
    for (const [path, answer] of Object.entries(answers)) app.get(path, answer, limiter.limit(), ok);
    const port = await serve(t, app);
    for (const path of Object.keys(answers)) {
      const headers = newKey();
      const first = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
      assert.deepEqual([first.status, await first.text(), first.headers.has("RateLimit")], [401, "no", true], path);
      const second = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
      assert.deepEqual([second.status, (await second.json()).decided_by], [429, "units"], path);
    }
  });

  test(`${name}: in the guide's order, method-override escapes no limit`, async (t) => {
    const port = await serve(t, express().use(methodOverride(), headroom({ client })).delete("/", ok));
    const headers = { ...newKey(), "X-HTTP-Method-Override": "DELETE" };
    assert.equal((await fetch(`http://127.0.0.1:${port}`, { method: "POST", headers })).status, 429);
  });
}

test("Fastify: declarations are for the last plugin, whether or not that is awaited", async (t) => {
  for (const isAwaited of [true, false]) {
    const app = fastify().register(plugin, { client, limits: ["address"] });
    app.register(plugin, { client, limits: ["units"], hook: "preHandler" });
    if (isAwaited) await app.after();
    app.get("/both", { config: { headroom: { cost: 5 } } }, ok).get("/free", { config: { headroom: false } }, ok);
    await assertCosts(await serveFastify(t, app), [["/both", 5, 2], ["/free", 0, 1]]);
  }
  assert.equal((await usage(client, { ip: "127.0.0.1", path: "/both" })).address, 2);
});

test("Fastify: a request that authentication refuses is checked, although identify needs its user", async (t) => {
  const app = fastify();
  await app.register(plugin, { client, hook: "preHandler", identify: (request) => ({ user: request.user.id }) });
  const onRequest = async (_request, reply) => reply.code(401).send("no");
  const port = await serveFastify(t, app.get("/", { onRequest, config: { headroom: { cost: 5 } } }, ok));
  assert.equal((await get(port, "/")).statusCode, 401);
  await assertCosts(port, [["/", 1]]);
});

test("a bad declaration is an error at once", () => {
  const limiter = headroom({ client });
  assert.throws(() => limiter.limit({ cost: -1 }), /cost is a whole number/);
  assert.throws(() => limiter.limit({ attributes: {} }), /not "attributes"/);
});
