// Where the middleware finds paths and keys, in ordinary setups of the frameworks.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import serverless from "serverless-http";
import {
  newKey, ok, olderNode, PATIENT, serve, serveFastify, SILENT_LOGGER, startNode, statuses, until, usage,
} from "./support.mjs";

const node = await startNode(`rules:
  - {name: health, when: {path: /api/health}, action: allow}
limits:
  - {name: full, key: api_key, when: {path: /api/login}, rate: 1/h}
  - {name: camel, key: api_key, when: {path: /api/getUser}, rate: 1/h}
  - {name: routed, key: api_key, when: {path: /reset}, rate: 1/h}
  - {name: either, key: api_key, when: {path: [/api/both, /both]}, rate: 2/h}
  - {name: files, key: api_key, when: {path: "/api/files/*"}, rate: 1/h}
  - {name: key, key: api_key, when: {host: a.example}, rate: 1/h}
  - {name: slot, key: api_key, when: {host: slot.example}, slots: 1, ttl: 1h}
  - {name: user, key: user, rate: 1/h}
  - {name: cart, key: session, when: {path: /cart}, rate: 100/h}
  - name: guesses
    key: api_key
    when: {path: /api/guess}
    rate: 100/h
    penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}
`);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT, logger: SILENT_LOGGER });
const HOST = { Host: "a.example" };

/** Each serves `handler` below /api, behind `authenticate` and the middleware. */
const pass = (_request, _response, next) => next();
const inExpress = (express) => (t, options, handler = ok, authenticate = pass) =>
  serve(t, express().set("env", "test").use("/api", express().use(authenticate, headroom(options), handler)));
const frameworks = {
  "Express 4": inExpress(express4),
  "Express 5": inExpress(express5),
  Fastify(t, options, handler = ok, authenticate = pass) {
    const api = async (app) => app.addHook("onRequest", authenticate).register(plugin, options).get("/*", handler);
    const routerOptions = { caseSensitive: false, ignoreTrailingSlash: true };
    return serveFastify(t, fastify({ routerOptions }).register(api, { prefix: "/api" }));
  },
};

for (const [name, start] of Object.entries(frameworks)) {
  test(`${name}: limits on the full path and on the routed path apply, each once`, async (t) => {
    const port = await start(t, { client });
    assert.deepEqual(await statuses(port, ["/api/login", "/api/login", "/API/Login/"], newKey()), [200, 429, 429]);
    assert.deepEqual(await statuses(port, ["/api/reset", "/api/reset", "/Api/reset"], newKey()), [200, 429, 429]);
    assert.deepEqual(await statuses(port, Array(3).fill("/api/both"), newKey()), [200, 200, 429]);
    assert.deepEqual(await statuses(port, Array(2).fill("/api/getUser"), newKey()), [200, 429]);
  });

  test(`${name}: a full path cannot be left by "..", or gain an allow rule by another spelling`, async (t) => {
    const port = await start(t, { client });
    assert.deepEqual(await statuses(port, ["/api/files/../x"], newKey()), [400]);
    const paths = ["/api/health", "/api/health", "/api/./health", "/api/./health"];
    assert.deepEqual(await statuses(port, paths, { ...HOST, ...newKey() }), [200, 200, 200, 429]);
  });

  test(`${name}: an outcome reaches a penalty on the full path`, async (t) => {
    const port = await start(t, { client, report: true }, (_request, response) => response.status(401).send());
    const api_key = randomUUID();
    assert.deepEqual(await statuses(port, ["/api/guess"], { "X-Api-Key": api_key }), [401]);
    await until(async () => (await client.check({ api_key, path: "/api/guess" }, { peek: true })).reason === "block");
  });

  test(`${name}: two cookies of one name are refused only where a limit uses them`, async (t) => {
    const port = await start(t, { client, attributes: { session: { cookie: "sid" } } });
    assert.deepEqual(await statuses(port, ["/api/logout", "/api/cart"], { Cookie: "sid=a; sid=b" }), [200, 400]);
  });

  test(`${name}: an older node applies the routed path, and two cookies are refused`, async (t) => {
    const nodes = await olderNode(t, node, ["full_path", "other_full_path", "invalid_attributes"]);
    const attributes = { session: { cookie: "sid" } };
    const port = await start(t, { nodes, ...PATIENT, logger: SILENT_LOGGER, attributes });
    assert.deepEqual(await statuses(port, ["/api/reset", "/API/Reset"], newKey()), [200, 429]);
    const response = await fetch(`http://127.0.0.1:${port}/api/logout`, { headers: { Cookie: "sid=a; sid=b" } });
    assert.deepEqual([response.status, (await response.json()).detail], [400, 'a cookie has several values: "sid"']);
  });

  test(`${name}: a header counts as authentication has set, replaced or removed it`, async (t) => {
    const key = `${randomUUID()}é李`;
    const set = (request, _response, next) => next(void (request.headers["x-api-key"] = key));
    const port = await start(t, { client }, ok, set);
    assert.deepEqual(await statuses(port, ["/api/a"], HOST), [200]);
    assert.deepEqual(await statuses(port, ["/api/a"], { ...HOST, ...newKey() }), [429]);
    assert.deepEqual(await usage(client, { api_key: key, host: HOST.Host }), { key: 1 });

    const remove = (request, _response, next) => next(void delete request.headers["x-api-key"]);
    const anonymous = await start(t, { client }, ok, remove);
    assert.deepEqual(await statuses(anonymous, ["/api/a", "/api/a"], { ...HOST, ...newKey() }), [200, 200]);
  });

  test(`${name}: an id from identify is its text`, async (t) => {
    class ObjectId {
      hex = randomUUID();
      toString() {
        return this.hex;
      }
    }
    for (const user of [new ObjectId(), Math.random(), Buffer.from(randomUUID())]) {
      const port = await start(t, { client, identify: () => ({ user }) });
      assert.deepEqual(await statuses(port, ["/api/a", "/api/a"]), [200, 429]);
      assert.deepEqual(await usage(client, { user: String(user) }), { user: 1 });
    }
  });

  test(`${name}: what identify or the options get wrong is logged`, async (t) => {
    const opaque = [{}, Object.create(null), ["a"], Promise.resolve("a"), () => "a"];
    for (const [options, status, message] of [
      ...opaque.map((user) => [{ identify: () => ({ user }) }, 500, /the attribute "user"/]),
      [{ identify: () => "ann" }, 500, /identify returns an object/],
      [{ identify: () => ({ "a b": 1 }) }, 400, /refusing a request/],
      [{ cost: () => NaN }, 500, /cost is a whole number/],
      [{ limits: ["misspelt"] }, 500, /misspelt/],
    ]) {
      let log = "";
      const logger = { warn: (line) => (log += line) };
      const port = await start(t, { nodes: node.address, ...PATIENT, logger, ...options });
      assert.deepEqual(await statuses(port, ["/api/a"]), [status], log);
      assert.match(log, message);
    }
  });
}

test("Fastify: a header counts that authentication has assigned to request.headers", async (t) => {
  const headers = { "x-api-key": randomUUID() };
  const port = await frameworks.Fastify(t, { client }, ok, async (request) => void (request.headers = headers));
  assert.deepEqual(await statuses(port, ["/api/a", "/api/a"], HOST), [200, 429]);
});

const sourceIp = "192.0.2.1";
const method = "POST";
const events = {
  "1.0": (headers) => ({ httpMethod: method, path: "/a", headers, requestContext: { identity: { sourceIp } } }),
  "2.0": (headers) => ({ version: "2.0", rawPath: "/a", headers, requestContext: { http: { method, sourceIp } } }),
};
const echo = (request, response) => response.send(request.body);
for (const [name, app] of Object.entries({
  "Express 4": express4().use(headroom({ client }), express4.json(), echo),
  "Express 5": express5().use(headroom({ client }), express5.json(), echo),
  Fastify: fastify().register(plugin, { client }).post("/a", echo),
})) {
  test(`${name}: under serverless-http the key and the host are seen, and slots are freed`, async () => {
    await app.ready?.();
    const handler = serverless(app);
    for (const event of Object.values(events)) {
      for (const [Host, second] of [["a.example", 429], ["slot.example", 200]]) {
        const request = { ...event({ Host, "Content-Type": "application/json", ...newKey() }), body: '{"a":1}' };
        const { statusCode, body } = await handler(structuredClone(request), {});
        assert.deepEqual([statusCode, body, (await handler(request, {})).statusCode], [200, '{"a":1}', second]);
      }
    }
  });
}
