// The options `limits` and `cost`, and a second instance of the middleware on a route.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { get, PATIENT, serve, serveFastify, startNode, statuses, usage } from "./support.mjs";

const LIMITS = `limits:
  - {name: units, key: api_key, rate: 10 per 366d}
  - {name: requests, key: api_key, rate: 100 per 366d, cost: 1}
  - {name: users, key: user, rate: 3 per 366d}
`;
const node = await startNode(LIMITS);
after(node.stop);
const own = { nodes: node.address, ...PATIENT };
const client = new Client(own);

const answer = (request, response) => response.send(request.headroom.limits.map(({ name }) => name).sort().join());
const inExpress = (express) => (t, outer, inner) =>
  serve(t, express().use(headroom(outer)).get("/route", headroom(inner), answer).use(answer));
const frameworks = {
  "Express 4": inExpress(express4),
  "Express 5": inExpress(express5),
  Fastify(t, outer, inner) {
    const route = async (app) => app.register(plugin, inner).get("/route", answer);
    return serveFastify(t, fastify().register(plugin, outer).register(route).get("/", answer));
  },
};

for (const [name, start] of Object.entries(frameworks)) {
  for (const [what, outer, inner, used] of [
    ["the same", {}, {}, { units: 1, requests: 1 }],
    ["a request that it skips", {}, { identify: () => null }, { units: 1, requests: 1 }],
    ["other limits", { limits: ["requests"] }, { limits: ["units"], cost: 3 }, { units: 3, requests: 1 }],
    ["a higher cost", {}, { cost: async ({ query }) => Number(query.cost) }, { units: 4, requests: 1 }],
    ["a cost after none", { cost: 0 }, { cost: 2 }, { units: 2, requests: 1 }],
    ["a lower cost", { cost: 5 }, { cost: 2 }, { units: 5, requests: 1 }],
    ["the whole limit as its cost", {}, { cost: 10 }, { units: 10, requests: 1 }],
  ]) {
    test(`${name}: a second instance with ${what} pays each limit once`, async (t) => {
      const api_key = randomUUID();
      const port = await start(t, { ...own, ...outer }, { ...own, ...inner });
      const response = await fetch(`http://127.0.0.1:${port}/route?cost=4`, { headers: { "X-Api-Key": api_key } });
      assert.equal(await response.text(), "requests,units");
      const remaining = response.headers.get("RateLimit").replace(/;t=\d+/g, "");
      assert.equal(remaining, `"units";r=${10 - used.units}, "requests";r=99`);
      assert.deepEqual(await usage(client, { api_key }), used);
    });
  }

  test(`${name}: a second instance adds the limits of its own attributes, and its denial names all`, async (t) => {
    const [api_key, user] = [randomUUID(), randomUUID()];
    const port = await start(t, { client, xRateLimitHeaders: true }, { client, identify: () => ({ user }) });
    const headers = { "X-Api-Key": api_key };
    assert.deepEqual(await statuses(port, ["/route", "/route", "/route", "/"], headers), [200, 200, 200, 200]);
    const denial = await get(port, "/route", headers);
    assert.deepEqual([denial.statusCode, denial.headers["x-ratelimit-limit"]], [429, "3"]);
    assert.deepEqual(denial.headers.ratelimit.match(/\w+(?=")/g), ["users", "units", "requests"]);
    assert.deepEqual(await usage(client, { api_key, user }), { units: 4, requests: 4, users: 3 });
  });
}

test("instances for different clusters each charge their own", async (t) => {
  const other = await startNode(LIMITS);
  t.after(other.stop);
  const second = new Client({ ...own, nodes: other.address });
  const api_key = randomUUID();
  await get(await frameworks["Express 5"](t, { client }, { client: second }), "/route", { "X-Api-Key": api_key });
  for (const one of [client, second]) assert.deepEqual(await usage(one, { api_key }), { units: 1, requests: 1 });
});
