// For how long the middleware holds slots after a hang-up, and for a WebSocket.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { PassThrough } from "node:stream";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import websocket from "@fastify/websocket";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { limitUpgrades } from "headroom-client/upgrade";
import { WebSocket, WebSocketServer } from "ws";
import {
  listen, ok, PATIENT, pipeline, serve, serveFastify, SILENT_LOGGER, startNode, statuses, until, usage,
} from "./support.mjs";

const node = await startNode(`limits:
  - {name: slots, key: api_key, slots: 2, ttl: 1h}
  - {name: turns, key: paced, algorithm: leaky_bucket, rate: 2/s, burst: 5}
  - {name: inner, key: paced, slots: 5, ttl: 1h}
  - name: guesses
    key: api_key
    when: {path: /guess}
    rate: 100/h
    penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}
`);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT, logger: SILENT_LOGGER });
const held = async (api_key) => (await usage(client, { api_key })).slots;
const freed = (api_key) => until(async () => (await held(api_key)) === 0);

/** Each serves an application whose handler is given Node's response and the framework's. */
const inExpress = (express) => (t, handler) =>
  serve(t, express().use(headroom({ client }), (_request, response) => handler(response, response)));
const frameworks = {
  "Express 4": inExpress(express4),
  "Express 5": inExpress(express5),
  Fastify: (t, handler) =>
    serveFastify(t, fastify().register(plugin, { client }).get("/", (_, reply) => void handler(reply.raw, reply))),
};

/** Sends a request, and hangs up once its handler has run `begin`. */
async function abandon(t, start, begin = () => {}) {
  const key = randomUUID();
  const { promise: handled, resolve: handle } = Promise.withResolvers();
  const port = await start(t, (raw, response) => handle({ raw, response, begun: begin(raw, response) }));
  const socket = pipeline(port, ["/"], key);
  const { raw, response } = await handled;
  const closed = new Promise((resolve) => raw.req.socket.once("close", resolve));
  socket.destroy();
  await closed;
  return { key, raw, response };
}

/** Collects the timers of these lengths in place of starting them. */
function captureTimers(t, ...lengths) {
  const timers = [];
  const { setTimeout } = globalThis;
  t.mock.method(globalThis, "setTimeout", (run, ms, ...rest) => {
    if (!lengths.includes(ms)) return setTimeout(run, ms, ...rest);
    const timer = setTimeout(() => {}, 600_000).unref();
    timers.push({ run, ms, timer });
    return timer;
  });
  return timers;
}

for (const [name, start] of Object.entries(frameworks)) {
  test(`${name}: 20 callers that hang up run 2 handlers at once`, async (t) => {
    const running = [];
    const port = await start(t, (_raw, response) => running.push(response));
    const key = randomUUID();
    for (let i = 0; i < 20; i++) {
      const socket = pipeline(port, ["/"], key);
      await until(() => running.length > i || socket.bytesRead > 0);
      socket.destroy();
    }
    assert.equal(running.length, 2);
    for (const response of running) response.send("late");
    await freed(key);
  });

  test(`${name}: after a hang-up, each way to end a response frees the slot`, async (t) => {
    for (const end of [
      ({ raw }) => raw.destroy(),
      ({ response }) => (response.sendFile ?? response.send).call(response, ...streamFor(response)),
    ]) {
      const request = await abandon(t, start);
      assert.equal(await held(request.key), 1);
      end(request);
      await freed(request.key);
    }
    const destroyed = await start(t, (raw) => raw.destroy());
    const key = randomUUID();
    await once(pipeline(destroyed, ["/"], key), "close");
    await freed(key);
  });

  test(`${name}: a stream that stops on a hang-up frees its slot with no timer`, async (t) => {
    const timers = captureTimers(t, 2000, 60_000);
    for (const begin of [(raw) => new PassThrough().pipe(raw), (raw) => raw.on("close", () => {}).write("event")]) {
      await freed((await abandon(t, start, begin)).key);
    }
    assert.deepEqual(timers, []);
  });

  test(`${name}: a handler holds its slot while it goes on writing`, async (t) => {
    const timers = captureTimers(t, 2000);
    const { key, raw } = await abandon(t, start, (raw) => raw.write("token"));
    raw.write("token");
    assert.deepEqual([await held(key), timers.map(({ timer }) => timer._destroyed)], [1, [true, false]]);
    timers[1].run();
    await freed(key);
  });

  test(`${name}: a handler that never answers holds its slot for a minute after the hang-up`, async (t) => {
    const timers = captureTimers(t, 2000, 60_000);
    const { key } = await abandon(t, start);
    assert.deepEqual([await held(key), timers.map(({ ms }) => ms)], [1, [60_000]]);
    timers[0].run();
    await freed(key);
  });
}

test("Fastify: after a hang-up, an async handler holds its slot until its work is over", async (t) => {
  captureTimers(t, 2000, 60_000);
  for (const handler of [
    async (work, reply) => void (await work, reply.code(204)),
    async (work) => (await work, new Response("late")),
    async (work, reply) => (work.then(() => reply.send("late")), reply),
  ]) {
    const { promise: work, resolve: finish } = Promise.withResolvers();
    const start = (t, begin) => {
      const route = (_, reply) => (begin(reply.raw, reply), handler(work, reply));
      return serveFastify(t, fastify().register(plugin, { client }).get("/", route));
    };
    const { key } = await abandon(t, start);
    assert.deepEqual([await held(key), await held(key)], [1, 1]);
    finish();
    await freed(key);
  }
});

function streamFor(response) {
  return response.sendFile ? [fileURLToPath(import.meta.url), { dotfiles: "allow" }] : [new PassThrough().end("late")];
}

test("a hang-up during the delay of a second instance frees the slots of both", async (t) => {
  const key = randomUUID();
  await client.check({ paced: key }, { limits: ["turns"], cost: 3 });
  const onEvent = () => socket.destroy();
  const second = headroom({ nodes: node.address, ...PATIENT, attributes: { paced: "X-Api-Key" }, onEvent });
  const socket = pipeline(await serve(t, express5().use(headroom({ client }), second, ok)), ["/"], key);
  await once(socket, "close");
  await freed(key);
  await until(async () => (await usage(client, { paced: key })).inner === 0);
});

/** The status of the handshake, and the socket. */
function connect(t, port, key, path = "/") {
  const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, { headers: { "X-Api-Key": key } });
  t.after(() => socket.terminate());
  return new Promise((resolve, reject) => {
    socket.on("error", reject).on("open", () => resolve({ status: 101, socket }));
    socket.on("unexpected-response", (_request, response) => resolve({ status: response.statusCode, response }));
  });
}

function besideExpress(t, options) {
  const sockets = new WebSocketServer({ noServer: true, verifyClient: ({ req }) => req.url !== "/guess" });
  const accept = (request, socket, head) =>
    sockets.handleUpgrade(request, socket, head, (ws) => ws.on("message", () => ws.send(request.headroom.node)));
  const server = http.createServer(express5().use(headroom({ client }), ok));
  return listen(t, server.on("upgrade", limitUpgrades({ client, ...options }, accept)));
}

async function inFastify(t) {
  const app = fastify({ forceCloseConnections: true });
  await app.register(websocket).register(plugin, { client });
  const wsHandler = (ws, request) => ws.on("message", () => ws.send(request.headroom.node));
  return serveFastify(t, app.route({ method: "GET", url: "/", handler: ok, wsHandler }));
}

for (const [name, start] of Object.entries({ "ws beside Express": besideExpress, "@fastify/websocket": inFastify })) {
  test(`${name}: a WebSocket is checked, and holds its slot until it closes`, async (t) => {
    const port = await start(t);
    const key = randomUUID();
    const open = () => connect(t, port, key);
    const [first, second, third] = [await open(), await open(), await open()];
    assert.deepEqual([first.status, second.status, third.status], [101, 101, 429]);
    assert.match(third.response.headers.ratelimit, /^"slots";r=0/);
    assert.deepEqual(await statuses(port, ["/"], { "X-Api-Key": key }), [429]);
    first.socket.send("hello");
    assert.equal(String(await once(first.socket, "message").then(([data]) => data)), "dev");
    first.socket.close();
    second.socket.terminate();
    await freed(key);
  });
}

test("a handshake that the application refuses is reported", async (t) => {
  const api_key = randomUUID();
  assert.equal((await connect(t, await besideExpress(t, { report: true }), api_key, "/guess")).status, 401);
  await until(async () => (await client.check({ api_key, path: "/guess" }, { peek: true })).reason === "block");
});

test("an error of identify, or a reset during the check, ends only that handshake", async (t) => {
  assert.equal((await connect(t, await besideExpress(t, { identify: assert.fail }), "k")).status, 500);

  const key = randomUUID();
  const { promise: reset, resolve: wasReset } = Promise.withResolvers();
  const identify = async ({ socket }) => {
    request.socket.resetAndDestroy();
    await new Promise((resolve) => socket.on("close", resolve));
    wasReset();
  };
  const headers = { Connection: "Upgrade", Upgrade: "websocket", "X-Api-Key": key };
  const port = await besideExpress(t, { identify });
  const request = http.get({ host: "127.0.0.1", port, headers }).on("error", () => {});
  await reset;
  await client.close();
  await freed(key);
});
