// Attributes that a node derives from the path, behind routers that ignore its case.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { ok, olderNode, PATIENT, repeated, serve, serveFastify, startNode, until, usage } from "./support.mjs";

const node = await startNode(`attributes:
  customer: {of: path, match: "/v1/customers/{}/*"}
limits:
  - {name: calls, key: customer, quota: 2/year, refund_on: [5xx]}
`);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT });

const fail = (_request, response) => response.status(503).send("no");
const routes = (app, prefix) => app.get(`${prefix}/customers/:id/cards`, ok).get(`${prefix}/customers/:id/fail`, fail);
const frameworks = {
  "Express 4": (t, options) => serve(t, routes(express4().use(headroom(options)), "/v1")),
  "Express 5": (t, options) => serve(t, routes(express5().use(headroom(options)), "/v1")),
  "a mounted application": (t, options) => serve(t, express5().use("/v1", routes(express5().use(headroom(options)), ""))),
  Fastify: (t, options) =>
    serveFastify(t, routes(fastify({ routerOptions: { caseSensitive: false } }).register(plugin, options), "/v1")),
};

test("Express: dots do not make a spelling of a key a new counter", async (t) => {
  const port = await serve(t, express5().use(headroom({ client })).use("/v1/customers/:id", ok));
  assert.deepEqual(await repeated(3, port, "/v1/customers/Dots/cards"), { 200: 2, 429: 1 });
  assert.deepEqual(await repeated(1, port, "/v1/customers/Dots/../DOTS/cards"), { 429: 1 });
});

for (const [place, [name, start]] of Object.entries(frameworks).entries()) {
  test(`${name}: overrides, refunds and usage find a key with capitals`, async (t) => {
    const customer = `cus_AbC${place}`;
    const port = await start(t, { client });
    await client.setOverride("calls", { customer }, 10);
    assert.deepEqual(await repeated(3, port, `/v1/customers/${customer}/fail`), { 503: 3 });
    await until(async () => (await usage(client, { customer })).calls === 0);
    assert.deepEqual(await repeated(6, port, `/v1/customers/${customer}/cards`), { 200: 6 });
    assert.deepEqual(await repeated(6, port, `/V1/Customers/${customer}/CARDS`), { 200: 4, 429: 2 });
    assert.deepEqual(await usage(client, { customer }), { calls: 10 });
    assert.deepEqual(await usage(client, { customer: customer.toLowerCase() }), { calls: 0 });
  });

  test(`${name}: an older node counts the key in lower case`, async (t) => {
    const port = await start(t, { nodes: await olderNode(t, node, ["written_path", "written_full_path"]), ...PATIENT });
    assert.deepEqual(await repeated(3, port, `/v1/customers/Old${place}/cards`), { 200: 2, 429: 1 });
    assert.deepEqual(await usage(client, { customer: `old${place}` }), { calls: 2 });
  });
}
