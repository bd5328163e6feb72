import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { HeadroomStore } from "headroom-client/express-rate-limit";
import { startFake } from "headroom-client/testing";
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

test("a window starts with the first hit if the store says so", async (t) => {
  const { port, limiter } = await serve(t, { skipSuccessfulRequests: true }, { starts: "first_use" });
  assert.deepEqual(await statuses(port, ["/200"]), [200]);
  await until(async () => (await limiter.getKey("k")) === undefined);
  const before = Date.now();
  assert.deepEqual(await statuses(port, ["/401", "/401", "/200"]), [401, 401, 429]);
  const { resetTime } = await limiter.getKey("k");
  assert.ok(Math.abs(resetTime - before - WINDOW_MS) < 60_000, resetTime);
  await limiter.resetKey("k");
  assert.equal(await limiter.getKey("k"), undefined);
});

test("a store by the clock sends no starts, which older nodes refuse", async (t) => {
  const fake = await startFake();
  t.after(fake.close);
  for (const starts of [undefined, "clock"]) {
    await get((await serve(t, {}, { starts, nodes: fake.address })).port, "/200");
  }
  assert.deepEqual(fake.calls.map(({ params }) => "starts" in params), [false, false]);
  assert.throws(() => new HeadroomStore({ starts: "first" }), /starts is "clock" or "first_use", not "first"/);
});

const GLOBAL = { scope: "global", cap: "loose" };

test("a global store counts the hits of all regions", async (t) => {
  const program = (process.env.HEADROOMD ?? "headroomd").replace(/d$/, "");
  const local = spawn(program, ["local", "--regions", "eu,us", "--json"], { stdio: ["ignore", "pipe", "ignore"] });
  const exited = once(local, "exit");
  t.after(() => local.kill("SIGINT") && exited);
  const [line] = await Promise.race([once(createInterface(local.stdout), "line"), exited]);
  const options = { ...GLOBAL, onPartition: "whole", prefix: "all:" };
  const [eu, us] = await Promise.all(JSON.parse(line).nodes.map(({ rpc }) => serve(t, {}, { ...options, nodes: rpc })));
  assert.deepEqual(await statuses(eu.port, ["/200", "/200"]), [200, 200]);
  await until(async () => (await us.limiter.getKey("k"))?.totalHits === 2);
  assert.deepEqual(await statuses(us.port, ["/200"]), [429]);
});

test("a global store tells the node the real limit, by which regions time their reports", async (t) => {
  const fake = await startFake();
  t.after(fake.close);
  await get((await serve(t, { limit: 7 }, { ...GLOBAL, nodes: fake.address })).port, "/200");
  assert.equal(fake.calls[0].params.rate, `7 per ${WINDOW_MS}ms`);
});

test("a global store takes back a denied hit without freeing another", async (t) => {
  const { port, limiter } = await serve(t, { skipFailedRequests: true }, GLOBAL);
  assert.deepEqual(await statuses(port, ["/200", "/200"]), [200, 200]);
  for (let i = 0; i < 3; i++) {
    assert.deepEqual(await statuses(port, ["/200"]), [429]);
    await until(async () => (await limiter.getKey("k")).totalHits === 2);
  }
  await limiter.resetKey("k");
  assert.deepEqual(await statuses(port, ["/200"]), [200]);
});

test("a global store refuses what it cannot hold", () => {
  for (const options of [{ scope: "global" }, { cap: "loose" }, { ...GLOBAL, cap: "strict" }]) {
    assert.throws(() => new HeadroomStore(options), /both scope: "global" and cap: "loose"/);
  }
  assert.throws(() => new HeadroomStore(GLOBAL).init({ windowMs: 1000, limit: () => 5 }), /limit that is a number/);
  assert.throws(() => new HeadroomStore({ ...GLOBAL, starts: "first_use" }), /cannot start at first use/);
});
