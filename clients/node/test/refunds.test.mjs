// What is special to Node.js in refunds by outcome. clients/conformance has what all middleware shares.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import http2 from "node:http2";
import { after, test } from "node:test";
import express from "express";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { get, olderNode, PATIENT, serve, serveFastify, slowNode, startNode, until, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: paid, key: api_key, quota: 100/year, refund_on: [2xx, 5xx]}
  - {name: marker, key: api_key, when: {path: /marker}, quota: 100/year, refund_on: [2xx]}
  - {name: recent, key: api_key, when: {path: /late}, algorithm: sliding_log, rate: 100/2s, refund_on: [2xx]}
  - {name: credits, key: buyer, quota: 5/lifetime}
`);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT });

/** What stays charged, after a request to /marker whose refund shows that the earlier ones have been sent. */
async function charged(key) {
  const used = () => usage(client, { api_key: key, path: "/marker" });
  await until(async () => (await used()).marker === 0);
  return (await used()).paid;
}

test("HTTP/2: a complete response is refunded, and one that is cut off is not", async (t) => {
  const handlers = new EventEmitter();
  const app = fastify({ http2: true }).register(plugin, { client });
  app.all("/*", async (request) => {
    const closed = once(request.raw.stream, "close").catch(() => {});
    handlers.emit("entered", closed);
    if (request.url === "/slow") await closed;
    if (request.url === "/throws") throw new Error("broken");
    return request.url === "/large" ? "x".repeat(3e6) : "ok";
  });
  const port = await serveFastify(t, app);
  const { NGHTTP2_CANCEL, NGHTTP2_NO_ERROR } = http2.constants;
  const cuts = [(stream) => stream.close(NGHTTP2_CANCEL), (_stream, session) => session.destroy()];
  const send = async (key, path, method, cut) => {
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    const stream = session.request({ ":path": path, ":method": method, "x-api-key": key }).on("error", () => {});
    const [[closed]] = await Promise.all([once(handlers, "entered"), path === "/slow" || once(stream, "response")]);
    if (cut) cut(stream, session);
    else stream.resume();
    await closed;
    session.destroy();
  };
  const cases = [["/ok", "GET"], ["/ok", "HEAD"], ["/large", "GET"], ["/throws", "GET"],
    ...["GET", "HEAD"].map((method) => ["/slow", method, (stream) => stream.close(NGHTTP2_NO_ERROR)]),
    ...cuts.flatMap((cut) => [["/slow", "GET", cut], ["/large", "GET", cut]])];
  for (const [path, method, cut] of cases) {
    const key = randomUUID();
    await send(key, path, method, cut);
    await send(key, "/marker", "GET");
    assert.equal(await charged(key), cut ? 1 : 0, `${method} ${path} ${cut}`);
  }
});

test("Express: an exception is refunded, unless it cuts off a response that has begun", async (t) => {
  const app = express().set("env", "test").use(headroom({ client }));
  const port = await serve(t, app.use((request, response) => {
    if (request.path === "/begun") response.write("a");
    if (request.path !== "/marker") throw new Error("broken");
    response.end();
  }));
  for (const [path, expected] of [["/early", 0], ["/begun", 1]]) {
    const headers = { "X-Api-Key": randomUUID() };
    await get(port, path, headers).catch(() => {});
    await get(port, "/marker", headers);
    assert.equal(await charged(headers["X-Api-Key"]), expected, path);
  }
});

test("a check that is answered after its charge has expired refunds no later charge", async (t) => {
  const answers = new EventEmitter();
  const slow = new Client({ nodes: await slowNode(t, node, once(answers, "release")), ...PATIENT });
  const port = await serve(t, express().use(headroom({ client: slow })).use((_request, response) => response.end()));
  const attributes = { api_key: randomUUID(), path: "/late" };
  const used = () => usage(client, attributes);
  const response = get(port, "/late", { "X-Api-Key": attributes.api_key });
  await until(async () => (await used()).paid === 1);
  await until(async () => (await used()).recent === 0);
  await client.check(attributes, { limits: ["recent"], cost: 5 });
  answers.emit("release");
  await response;
  await until(async () => (await used()).paid === 0);
  assert.equal((await used()).recent % 5, 0);
  await slow.close();
});

test("a report's cost of 0 that is refused is left out until a decision is refundable", async (t) => {
  let refusals = 0;
  const older = new Client({ nodes: await olderNode(t, node, ["cost"], () => refusals++), ...PATIENT });
  const key = { api_key: randomUUID() };
  for (let i = 0; i < 3; i++) await older.report(key, 404, { cost: 0 });
  assert.equal(refusals, 1);
  await older.check(key);
  await older.report(key, 404, { cost: 0 });
  assert.equal(refusals, 2);
  await older.close();
});

test("a quota per lifetime has no window", async () => {
  assert.deepEqual((await client.check({ buyer: "b" })).limits.map(({ windowMs }) => windowMs), [undefined]);
});
