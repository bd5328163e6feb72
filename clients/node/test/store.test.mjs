import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import http from "node:http";
import net from "node:net";
import { after, test } from "node:test";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { HeadroomStore } from "headroom-client/express-rate-limit";
import { get, listen, SILENT_LOGGER, startNode, statuses, until } from "./support.mjs";

/** A window with more than a day left, so that no test crosses its end. */
const DAY_MS = 86_400_000;
const WINDOW_MS = [366 * DAY_MS, 365 * DAY_MS].find((ms) => ms - (Date.now() % ms) > DAY_MS);

const node = await startNode("limits: []");
after(node.stop);

async function serve(t, options, storeOptions) {
  const store = new HeadroomStore({ nodes: node.address, timeoutMs: 30_000, prefix: randomUUID(), ...storeOptions });
  const keyGenerator = (request) => request.get("X-Key") ?? "k";
  const limiter = rateLimit({ windowMs: WINDOW_MS, limit: 2, keyGenerator, store, ...options });
  const app = express().set("env", "test").use(limiter);
  app.get("/:status", (request, response) => response.sendStatus(Number(request.params.status)));
  return { port: await listen(t, http.createServer(app)), limiter };
}

test("it counts hits, tells the end of the window, and resets a key", async (t) => {
  const { port, limiter } = await serve(t);
  assert.equal(await limiter.getKey("k"), undefined);
  assert.equal((await get(port, "/200")).headers["x-ratelimit-remaining"], "1");
  assert.deepEqual(await statuses(port, ["/200", "/200"]), [200, 429]);
  const { totalHits, resetTime } = await limiter.getKey("k");
  assert.equal(totalHits, 3);
  assert.ok(Math.abs(resetTime - Math.ceil(Date.now() / WINDOW_MS) * WINDOW_MS) < 60_000, resetTime);
  await limiter.resetKey("k");
  assert.deepEqual(await statuses(port, ["/200"]), [200]);
});

test("the limit may be a function, and a key of any length", async (t) => {
  const { port } = await serve(t, { limit: (request) => Number(request.query.limit) });
  const paths = ["/200?limit=1", "/200?limit=1", "/200?limit=3"];
  assert.deepEqual(await statuses(port, paths, { "X-Key": "k".repeat(5000) }), [200, 429, 200]);
});

test("servers share the counts of one prefix only", async (t) => {
  const found = [];
  for (const prefix of ["a:", "a:", "b:"]) {
    found.push(...(await statuses((await serve(t, { limit: 1 }, { prefix })).port, ["/200"])));
  }
  assert.deepEqual(found, [200, 429, 200]);
});

test("skipSuccessfulRequests counts only the failures", async (t) => {
  const { port, limiter } = await serve(t, { skipSuccessfulRequests: true });
  for (let i = 0; i < 5; i++) {
    assert.deepEqual(await statuses(port, ["/200"]), [200]);
    await until(async () => (await limiter.getKey("k")) === undefined);
  }
  assert.deepEqual(await statuses(port, ["/401", "/401", "/200"]), [401, 401, 429]);
});

test("in an outage passOnStoreError decides, and decrement does not reject", async (t) => {
  const down = { nodes: `127.0.0.1:${await listen(t, net.createServer((socket) => socket.destroy()))}` };
  for (const [passOnStoreError, status] of [[false, 500], [true, 200]]) {
    const { port } = await serve(t, { passOnStoreError, logger: { ...SILENT_LOGGER, error() {} } }, down);
    assert.deepEqual(await statuses(port, ["/200"]), [status]);
  }
  const warnings = [];
  await new HeadroomStore({ ...down, logger: { warn: (warning) => warnings.push(warning) } }).decrement("k");
  assert.match(warnings.join(), /cannot take back a hit/);
});
