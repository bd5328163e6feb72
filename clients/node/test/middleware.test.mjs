// What is special to Express and Fastify. clients/conformance has what all middleware shares.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import net from "node:net";
import { after, test } from "node:test";
import { decodeMultiStream, encode } from "@msgpack/msgpack";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import {
  get, listen, newKey, ok, PATIENT, pipeline, serve, serveFastify, startNode, statuses, until,
} from "./support.mjs";

const LIMITS = `limits:
  - {name: login, key: api_key, when: {path: /login}, rate: 1/h}
  - {name: camel, key: api_key, when: {path: /getUser}, rate: 1/h}
  - {name: nested, key: api_key, when: {path: /v1/orders}, rate: 1/h}
  - {name: users, key: api_key, when: {path: /users}, rate: 1/h}
  - {name: user, key: api_key, when: {path: "/users/*"}, rate: 100/h}
  - {name: plan, key: user, rate: 1/h}
  - {name: site, key: api_key, when: {host: a.example}, rate: 1/h}
  - {name: slots, key: api_key, when: {path: /hold}, slots: 3, ttl: 1h}
  - {name: slot, key: api_key, when: {path: /one}, slots: 1, ttl: 1h}
  - name: guesses
    key: api_key
    when: {path: /guess}
    rate: 100/h
    penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}
`;
const node = await startNode(LIMITS);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT });

for (const [name, express] of Object.entries({ "Express 4": express4, "Express 5": express5 })) {
  test(`${name}: all spellings of a route share its limit`, async (t) => {
    const port = await serve(t, express().use(headroom({ client })).get(["/login", "/users"], ok));
    const spellings = ["/LOGIN/", "/login", "/Login", "/login/", "http://h/LOGIN?x"];
    assert.deepEqual(await statuses(port, spellings, newKey()), [200, 429, 429, 429, 429]);
    assert.deepEqual(await statuses(port, ["/users/", "/users"], newKey()), [200, 429]);
  });

  test(`${name}: a target that only Express's lenient parser takes to a route is refused`, async (t) => {
    const app = express().use("/api", express().use(headroom({ client })).get("/login", ok));
    const port = await serve(t, app.use(headroom({ client })).get("/login", ok));
    const targets = ["/login#x", "//a@b/login#", "/\\a@b\\login#", "http://h/api\\login", "x://a@h/api\\login"];
    assert.deepEqual(await statuses(port, targets, newKey()), Array(5).fill(400));
  });

  test(`${name}: a limit on a path with capitals holds, and warns unless fold_case is set`, async (t) => {
    const folding = await startNode(`attributes: {path: {fold_case: true}}\n${LIMITS}`);
    t.after(folding.stop);
    for (const [{ address }, again, warning] of [[node, "/getUser", /fold_case/], [folding, "/GETUSER/", /^$/]]) {
      let log = "";
      const limit = headroom({ nodes: address, ...PATIENT, logger: { warn: (line) => (log += line) } });
      const port = await serve(t, express().use(limit).get("/getUser", ok));
      assert.deepEqual(await statuses(port, ["/getUser", again], newKey()), [200, 429]);
      assert.match(log, warning);
    }
  });

  test(`${name}: the path is the one within the application`, async (t) => {
    const limit = headroom({ client, caseSensitive: true, strict: true });
    const orders = () => express().use("/v1", express.Router().use(limit).get("/orders", ok));
    const twice = express().use(limit).get("/login", ok);
    const rewrite = (request, _response, next) => next(void (request.url = "/login"));
    for (const [app, path] of [
      [express().use("/login", limit).get("/login", ok), "/login"],
      [express().use(rewrite, limit).get("/login", ok), "/signin"],
      [orders(), "/v1/orders"],
      [express().use("/:tenant/api", orders()), "/acme/api/v1/orders"],
      [express().use("/a", express().use("/b", orders())), "/a/b/v1/orders"],
      [express().use(["/a", "/b/c"], express().use(limit).get("/login", ok)), "/b/c/login"],
      [express().use("/api/v1", twice).use("/api", twice), "/api/v1/login"],
    ]) {
      assert.deepEqual(await statuses(await serve(t, app), [path, path], newKey()), [200, 429], path);
    }
  });

  test(`${name}: identify adds attributes, skips a request, or fails it`, async (t) => {
    const user = randomUUID().repeat(50);
    const identify = async ({ path }) => (path === "/bad" ? assert.fail() : path === "/health" ? null : { user });
    const app = express().set("env", "test").use(headroom({ client, identify }));
    app.use((request, response) => response.status(request.headroom ? 201 : 200).end());
    assert.deepEqual(await statuses(await serve(t, app), ["/", "/", "/health", "/bad"]), [201, 429, 200, 500]);
  });

  test(`${name}: pipelined requests free their slots after a hang-up`, async (t) => {
    const running = [];
    const port = await serve(t, express().use(headroom({ client }), (_request, response) => running.push(response)));
    const api_key = randomUUID();
    const socket = pipeline(port, ["/hold", "/hold", "/hold"], api_key);
    await until(() => running.length === 3);
    socket.destroy();
    await once(running[0], "close");
    for (const response of running) response.end();
    await until(async () => (await client.usage({ api_key, path: "/hold" }))[0].used === 0);
  });

  test(`${name}: a status that comes after a hang-up is reported`, async (t) => {
    const api_key = randomUUID();
    const app = express().use(headroom({ client, report: true }), (_request, response) => {
      once(response, "close").then(() => response.sendStatus(401));
      socket.destroy();
    });
    const socket = pipeline(await serve(t, app), ["/guess"], api_key);
    await until(async () => (await client.check({ api_key, path: "/guess" }, { peek: true })).reason === "block");
  });

  test(`${name}: one request after another never finds its own slot taken`, async (t) => {
    const port = await serve(t, express().use(headroom({ client }), ok));
    assert.deepEqual(await statuses(port, Array(50).fill("/one"), newKey()), Array(50).fill(200));
  });
}

test("a release that hangs does not hold up its address's next request until it fails", async (t) => {
  let releases = 0;
  const relay = net.createServer((socket) => {
    const upstream = net.connect(node.port, "127.0.0.1").on("error", () => socket.destroy());
    upstream.pipe(socket).on("close", () => upstream.destroy());
    const forward = async () => {
      for await (const request of decodeMultiStream(socket)) {
        if (request[2] === "release") releases++;
        else upstream.write(encode(request));
      }
    };
    forward().catch(() => socket.destroy());
  });
  const warnings = [];
  const options = { nodes: `127.0.0.1:${await listen(t, relay)}`, timeoutMs: 12_000 };
  const limit = headroom({ ...options, logger: { warn: (warning) => warnings.push(warning) } });
  const port = await listen(t, http.createServer(express5().use(limit, ok)));
  await get(port, "/one", newKey());
  await until(() => releases > 0);
  assert.deepEqual([await statuses(port, ["/"], newKey()), warnings], [[200], []]);
});

test("Fastify: spellings share a limit if the router takes them for one route", async (t) => {
  const loose = { caseSensitive: false, ignoreTrailingSlash: true };
  for (const [options, first] of [[{ routerOptions: loose }, [200, 429]], [loose, [200, 429]], [{}, [404, 200]]]) {
    const port = await serveFastify(t, fastify(options).register(plugin, { client }).get("/login", ok));
    assert.deepEqual(await statuses(port, ["/LOGIN/", "/login", "/%6Cogin"], newKey()), [...first, 429]);
  }
});

test("Fastify: a semicolon starts the query if the router takes it so", async (t) => {
  const options = { useSemicolonDelimiter: true };
  for (const app of [fastify({ routerOptions: options }), fastify(options)]) {
    app.register(plugin, { client, attributes: { api_key: { query: "key" } } }).get("/login", ok);
    const key = randomUUID();
    const targets = [`/login?key=${key}`, `/login;key=${key}`, `/login;/x&key=${key}`, `/login;x/../y&key=${key}`];
    assert.deepEqual(await statuses(await serveFastify(t, app), targets), [200, 429, 429, 429]);
  }
});

test("Fastify: a prefix with a parameter is no part of the path, and other contexts are not limited", async (t) => {
  const tenant = async (app) => app.register(plugin, { client }).get("/login", ok);
  const port = await serveFastify(t, fastify().register(tenant, { prefix: "/t/:id" }).get("/login", ok));
  assert.deepEqual(await statuses(port, ["/t/a/login", "/%74/b/login", "/login"], newKey()), [200, 429, 200]);
});

test("Fastify: a later hook sees what authentication has found", async (t) => {
  const user = randomUUID();
  const identify = (request) => ({ user: request.user });
  const app = fastify().register(plugin, { client, hook: "preHandler", identify });
  app.get("/", { onRequest: async (request) => void (request.user = user) }, ok);
  const port = await serveFastify(t, app);
  assert.match((await get(port, "/")).headers.ratelimit, /^"plan";r=0/);
});

test("Fastify: inject is limited, and frees its slots", async (t) => {
  const app = fastify().register(plugin, { nodes: node.address, ...PATIENT }).get("/*", ok);
  t.after(() => app.close());
  const headers = newKey();
  const found = [];
  for (const url of ["/login", "/login", "/one", "/one"]) found.push((await app.inject({ url, headers })).statusCode);
  assert.deepEqual(found, [200, 429, 200, 200]);
});

test("Fastify: HTTP/2 has its authority as host, and frees its slots", async (t) => {
  const port = await serveFastify(t, fastify({ http2: true }).register(plugin, { client }).get("/*", ok));
  const session = http2.connect(`http://127.0.0.1:${port}`);
  const key = newKey();
  const found = [];
  for (const authority of ["b.example", "A.example:443", "a.example"]) {
    const stream = session.request({ ":path": "/one", ":authority": authority, ...key });
    const [[headers]] = await Promise.all([once(stream, "response"), once(stream.resume(), "close")]);
    found.push(headers[":status"]);
  }
  session.close();
  assert.deepEqual(found, [200, 200, 429]);
});

test("bad options are errors at the start", async () => {
  assert.throws(() => headroom({ trustedProxies: ["10.0.0/8"] }), /trusted proxy/);
  assert.throws(() => headroom({ attributes: { user: { body: "id" } } }), /a source of user/);
  assert.throws(() => headroom({ client, timeoutMs: 1 }), /timeoutMs/);
  for (const limits of [[], "login", ["a b"]]) assert.throws(() => headroom({ limits }), /limits is a list/);
  for (const cost of [-1, 0.5, "2"]) assert.throws(() => headroom({ cost }), /cost is a whole number/);
  assert.throws(() => headroom({ onEvent: {} }), /onEvent is a function/);
  await assert.rejects(fastify().register(plugin, { maxDelayMs: -1 }).ready(), /maxDelayMs/);
});
