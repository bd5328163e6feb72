// Real nodes for the tests. HEADROOMD names the program.

import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { setTimeout } from "node:timers/promises";
import { decodeMultiStream, encode } from "@msgpack/msgpack";
import { ExpressInstrumentation } from "@opentelemetry/instrumentation-express";
import * as testing from "headroom-client/testing";

/** On a loaded machine, a slow node must not count as an outage. */
export const PATIENT = { timeoutMs: 30_000, fail: "throw" };
export const SILENT_LOGGER = { warn() {} };

export const newKey = () => ({ "X-Api-Key": randomUUID() });
export const ok = (_request, response) => response.send("ok");

/** A standalone node with these limits, on a free port of loopback. */
export async function startNode(limits) {
  const { address, close } = await testing.startNode(limits);
  return { address, port: Number(address.split(":")[1]), stop: close };
}

/** A way to the node that refuses these parameters, as a node of an older release does. */
export async function olderNode(t, node, unknownKeys, onRefusal = () => {}) {
  const relay = net.createServer((socket) => {
    const upstream = net.connect(node.port, "127.0.0.1").on("error", () => socket.destroy());
    upstream.pipe(socket).on("close", () => upstream.destroy());
    const forward = async () => {
      for await (const request of decodeMultiStream(socket)) {
        const key = unknownKeys.find((name) => name in request[3][0]);
        if (key) onRefusal();
        if (key) socket.write(encode([1, request[1], `INVALID_ARGUMENT: unknown key "${key}"`, null]));
        else upstream.write(encode(request));
      }
    };
    forward().catch(() => socket.destroy());
  });
  return `127.0.0.1:${await listen(t, relay)}`;
}

/** A relay that passes the node's answers on once `released` has resolved. */
export async function slowNode(t, node, released) {
  const relay = net.createServer((socket) => {
    const upstream = net.connect(node.port, "127.0.0.1").on("error", () => socket.destroy());
    socket.on("error", () => {}).on("close", () => upstream.destroy()).pipe(upstream);
    released.then(() => upstream.pipe(socket));
  });
  return `127.0.0.1:${await listen(t, relay)}`;
}

/** The units that a key has used, by limit. */
export async function usage(client, attributes) {
  return Object.fromEntries((await client.usage(attributes)).map(({ name, used }) => [name, used]));
}

export async function until(condition) {
  const deadline = Date.now() + 30_000;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`never true: ${condition}`);
    await setTimeout(10);
  }
}

/** Listens on loopback until the test ends, and returns the port. */
export async function listen(t, server) {
  const sockets = new Set();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return server.address().port;
}

export const serve = (t, app) => listen(t, http.createServer(app));

export async function serveFastify(t, app) {
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port: 0 });
  return app.server.address().port;
}

/** Writes requests without waiting for answers. */
export function pipeline(port, paths, key) {
  const socket = net.connect(port, "127.0.0.1").on("error", () => {});
  socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: h\r\nX-Api-Key: ${key}\r\n\r\n`).join(""));
  return socket.resume();
}

/** Sends the path as it is written, which fetch does not. */
export async function get(port, path, headers = {}) {
  const [response] = await once(http.get({ host: "127.0.0.1", port, path, headers, agent: false }), "response");
  await once(response.resume(), "end");
  return response;
}

export async function statuses(port, paths, headers) {
  const found = [];
  for (const path of paths) found.push((await get(port, path, headers)).statusCode);
  return found;
}

/** How often each status is in a list. */
export function counted(list) {
  const counts = {};
  for (const status of list) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}

/** Sends the same request so often, one after another, and counts the statuses. */
export async function repeated(times, port, path, headers) {
  return counted(await statuses(port, Array(times).fill(path), headers));
}

/** Requests from an address of their own, to a limiter that trusts loopback. */
export function newCaller(headers) {
  const [a, b] = [0, 1].map(() => randomInt(1, 0x10000).toString(16)); // Without leading zeros, as in the attribute.
  return { "X-Forwarded-For": `2001:db8:${a}:${b}::1`, ...newKey(), ...headers };
}

/** A logger that keeps its warnings. */
export function newLogger() {
  const warnings = [];
  return { warnings, warn: (text) => warnings.push(text) };
}

/** Builds an application under OpenTelemetry's instrumentation, which wraps the function of each layer. */
export function traced(express, build) {
  const [definition] = new ExpressInstrumentation({ enabled: false }).getModuleDefinitions();
  definition.patch(express);
  try {
    return build();
  } finally {
    definition.unpatch(express);
  }
}
