import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import dns from "node:dns";
import fs from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { decodeMultiStream, encode } from "@msgpack/msgpack";
import { Client, DeniedError, responseHeaders } from "headroom-client";
import { listen, olderNode, PATIENT, startNode, until, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: slow, key: slow, rate: 1/h}
  - {name: rare, key: rare, rate: 1 per 30d}
  - {name: own, key: own, rate: 5/d}
  - {name: requests, key: llm, rate: 100 per 366d, cost: 1}
  - {name: tokens, key: llm, rate: 1000 per 366d, cost: {from: tokens}}
  - {name: streams, key: llm, slots: 1, cost: 1}
  - {name: slot, key: slot, slots: 1}
  - {name: throttle, key: named, slots: 1}
  - {name: money, key: priced, rate: 100000 per 366d, cost: {sum: {input: 3, output: 15}}}
  - {name: input, key: priced, rate: 10000 per 366d, cost: {from: input}}
  - {name: calls, key: priced, rate: 100 per 366d}
`);
after(node.stop);
const connect = (options) => new Client({ nodes: node.address, ...PATIENT, ...options });
const client = connect();
const used = (attributes) => usage(client, attributes);
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test("bad options and arguments are errors that name the cause", async () => {
  assert.throws(() => new Client({ timeout: 2 }), /unknown option "timeout"/);
  assert.throws(() => new Client(["127.0.0.1:7400"]), /\{ nodes \}/);
  assert.throws(() => new Client({ nodes: "http://127.0.0.1" }), /HOST:PORT/);
  assert.throws(() => new Client({ timeoutMs: "2000" }), /timeoutMs/);
  for (const attributes of ["k1", new Map([["slow", "k1"]]), ["k1"], Promise.resolve({}), undefined]) {
    await assert.rejects(client.check(attributes), /attributes is an object/);
  }
  await assert.rejects(client.wait({}, "5000"), /timeoutMs/);
  const open = connect({ fail: "open" });
  for (const slow of ["x".repeat(2000), "x".repeat(2 << 20), 1.5, () => {}]) {
    await assert.rejects(open.check({ slow }), { code: "INVALID_ARGUMENT" });
  }
});

test("a deeply nested value does not cost other calls their connection", async () => {
  const nested = (depth) => (depth === 0 ? [] : [nested(depth - 1)]);
  const fresh = connect();
  const bad = Array.from({ length: 40 }, (_, depth) => fresh.check({ slow: nested(depth) }).catch(({ code }) => code));
  assert.equal((await fresh.check({})).node, "dev");
  assert.deepEqual(new Set(await Promise.all(bad)), new Set(["INVALID_ARGUMENT"]));
});

test("numbers and bigints stand for their text, and null is absent", async () => {
  const allowed = async (slow) => (await client.check({ slow })).allowed;
  assert.deepEqual([await allowed(2 ** 40), await allowed(String(2 ** 40))], [true, false]);
  assert.deepEqual([await allowed(2n ** 64n), await allowed("18446744073709551616")], [true, false]);
  assert.deepEqual([await allowed(null), await allowed(undefined)], [true, true]);
});

test("concurrent calls share one connection and one write", async (t) => {
  const fresh = connect();
  await fresh.throttle("warm", "1/s");
  const write = t.mock.method(net.Socket.prototype, "write");
  const decisions = await Promise.all(Array.from({ length: 500 }, () => fresh.throttle("shared", "100 per 366d")));
  assert.equal(decisions.filter((decision) => decision.allowed).length, 100);
  assert.equal(write.mock.calls.filter((call) => call.this.remotePort === node.port).length, 1);
});

test("checkMany decides each request", async () => {
  const [first, second] = [{ slow: randomUUID() }, { slow: randomUUID() }];
  const decisions = await client.checkMany([{ attributes: first }, { attributes: second, cost: 2 }]);
  assert.deepEqual(decisions.map((one) => [one.allowed, one.retryAfterMs]), [[true, 0], [false, null]]);
});

test("overrides, usage and reset", async () => {
  const key = { own: randomUUID() };
  const override = await client.setOverride("own", key, 7, { note: "trial" });
  assert.deepEqual(await client.getOverride("own", key), override);
  const listed = [];
  for await (const { amount, note } of client.listOverrides("own")) listed.push([amount, note]);
  assert.deepEqual(listed, [[7, "trial"]]);
  assert.equal((await client.check(key, { cost: 6 })).allowed, true);
  assert.deepEqual(await used(key), { own: 6 });
  assert.equal(await client.reset(key, { limits: ["own"] }), true);
  assert.equal(await client.deleteOverride("own", key), true);
  assert.equal(await client.getOverride("own", key), undefined);
});

test("a blocked event loop is no outage, while connecting, before the write or after it", async () => {
  const fresh = connect({ timeoutMs: 4000 });
  for (const when of [(run) => run(), (run) => run(), setImmediate]) {
    const decision = fresh.check({ slow: randomUUID() });
    await new Promise((resolve) => when(() => resolve(block(4100))));
    assert.equal((await decision).limits[0].remaining, 0);
  }
});

test("an idle client keeps no process alive, even with a lease, but a call does", async () => {
  const options = JSON.stringify({ nodes: node.address, ...PATIENT });
  const script = `const client = new (require("headroom-client").Client)(${options});
    client.lease({ slot: "held" }).then((lease) => console.log(lease.decision.limits[0].name));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", script], { timeout: 30_000 });
  assert.equal(stdout, "slot\n");
});

test("a numeric host is not looked up", async (t) => {
  const lookup = t.mock.method(dns, "lookup");
  await connect().check({ k: 1 });
  assert.equal(lookup.mock.callCount(), 0);
});

test("the last addresses are used while DNS fails or hangs, and it is asked once at a time", async (t) => {
  let answer = (callback) => callback(null, [{ address: "127.0.0.1" }]);
  const lookup = t.mock.method(dns, "lookup", (_name, _options, callback) => setImmediate(answer, callback));
  const named = connect({ nodes: `node.invalid:${node.port}` });
  const hang = () => {};
  for (const next of [(callback) => callback(new Error("EAI_AGAIN")), hang, hang, hang]) {
    assert.equal((await named.check({ k: 1 })).node, "dev");
    await named.close();
    answer = next;
  }
  assert.equal(lookup.mock.callCount(), 3);
});

test("a busy thread pool does not hold up a reconnect", async (t) => {
  const named = connect({ nodes: `localhost:${node.port}` });
  await named.check({ k: 1 });
  await named.close();
  const fifo = join(tmpdir(), `headroom-${randomUUID()}`);
  execFileSync("mkfifo", [fifo]);
  const opening = Array.from({ length: 8 }, () => fs.promises.open(fifo, "r")); // Each holds a thread.
  t.after(async () => {
    const writer = fs.openSync(fifo, "r+");
    for (const file of await Promise.all(opening)) await file.close();
    fs.closeSync(writer);
    fs.rmSync(fifo);
  });
  assert.equal((await named.check({ k: 1 })).node, "dev");
});

test("an abort rejects with its reason while the node is silent", async (t) => {
  const controller = new AbortController();
  const server = net.createServer((socket) => socket.on("data", () => controller.abort("enough")));
  const silent = connect({ nodes: `127.0.0.1:${await listen(t, server)}` });
  await assert.rejects(silent.check({ k: 1 }, { signal: controller.signal }), (reason) => reason === "enough");
});

test("what is aborted in flight is given back before close returns", async () => {
  const key = { slot: randomUUID(), slow: randomUUID() };
  for (const [method, ...parameters] of [["wait", 1000], ["lease"], ["reserve", 1]]) {
    const controller = new AbortController();
    const call = client[method](key, ...parameters, { signal: controller.signal });
    controller.abort();
    await assert.rejects(call, { name: "AbortError" });
    await client.close();
    assert.deepEqual(await used(key), { slow: 0, slot: 0 });
  }
});

test("what is aborted during its delay is given back before close returns", async (t) => {
  const key = { rare: randomUUID() };
  await client.check(key);
  const controller = new AbortController();
  const waiting = assert.rejects(client.wait(key, Infinity, { signal: controller.signal }), { name: "AbortError" });
  await until(async () => (await used(key)).rare === 2);
  await client.close();
  const write = t.mock.method(net.Socket.prototype, "write");
  controller.abort();
  await client.close();
  assert.ok(write.mock.calls.some((call) => call.arguments[0].includes("refund")));
  assert.deepEqual(await used(key), { rare: 1 });
  await waiting;
});

test("an outage of more nodes than one call can try still makes later calls fail at once", async (t) => {
  const nodes = [];
  for (let i = 0; i < 7; i++) nodes.push(`127.0.0.1:${await listen(t, net.createServer())}`);
  const silent = connect({ nodes, timeoutMs: 400 });
  await assert.rejects(silent.check({}), { code: "UNAVAILABLE" });
  const connects = t.mock.method(net, "connect");
  await assert.rejects(silent.check({}), { code: "UNAVAILABLE" });
  assert.equal(connects.mock.callCount(), 0);
});

test("a wait longer than a timer's range does not end early", async () => {
  const rare = { rare: randomUUID() };
  await client.check(rare);
  const controller = new AbortController();
  const waiting = client.wait(rare, Infinity, { signal: controller.signal });
  await until(async () => (await used(rare)).rare === 2);
  controller.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  assert.deepEqual(await used(rare), { rare: 1 });
});

const fail = (error) => () => Promise.reject(error);
for (const [name, handler, tokens] of [
  ["settles less", (reservation) => reservation.settle(30), 30],
  ["settles more, twice at once", (reservation) => Promise.all([reservation.settle(150), reservation.settle(9)]), 150],
  ["settles and then fails", (reservation) => reservation.settle(30).then(fail(new Error("late"))), 30],
  ["returns without settling", () => {}, 100],
  ["fails", fail(new Error("the stream was closed")), 100],
  ["cancels and then fails", (reservation) => reservation.cancel().then(fail(new Error("the model is down"))), 0],
  ["settles a fraction", (reservation) => reservation.settle(0.5), 100],
  ["is aborted", fail(AbortSignal.abort().reason), 100],
]) {
  test(`a handler that ${name} pays ${tokens} of an estimate of 100`, async () => {
    const key = { llm: randomUUID() };
    let own;
    const run = (reservation) => (own = Promise.resolve(handler(reservation)));
    const [outcome] = await Promise.allSettled([client.withReservation(key, 100, run, { costFrom: "tokens" })]);
    assert.deepEqual([outcome], await Promise.allSettled([own]));
    assert.deepEqual(await used({ ...key, tokens: 0 }), { requests: 1, tokens, streams: 0 });
  });
}

test("an estimate that does not fit is denied, and its handler does not run", async () => {
  const reserved = client.withReservation({ llm: randomUUID() }, 1001, assert.fail, { costFrom: "tokens" });
  await assert.rejects(reserved, (error) => error instanceof DeniedError && error.decision.decidedBy === "tokens");
});

const ESTIMATE = { input: 100, output: 500 };
for (const [actual, money, input] of [
  [{ input: 120, output: 700 }, 10_860, 120],
  [{ input: 200, output: 100 }, 2100, 200],
  [{ input: 50, output: 600 }, 9150, 50],
  [{ output: 10 }, 450, 100],
  [ESTIMATE, 7800, 100],
  [undefined, 0, 0],
]) {
  test(`a priced reservation that is ${actual ? `settled with ${JSON.stringify(actual)}` : "cancelled"}`, async () => {
    const key = { priced: randomUUID() };
    const reservation = await client.reserve(key, ESTIMATE);
    assert.equal(await (actual ? reservation.settle(actual) : reservation.cancel()), true);
    assert.equal(await reservation.cancel(), false);
    assert.deepEqual(await used({ ...key, ...ESTIMATE }), { money, input, calls: 1 });
  });
}

test("amounts that do not match the estimate are refused, and leave the settle", async () => {
  await assert.rejects(client.reserve({}, ESTIMATE, { costFrom: "input" }), /costFrom/);
  for (const estimate of [{}, [1], null, { input: -1 }]) await assert.rejects(client.reserve({}, estimate), /estimate/);
  const reservation = await client.reserve({ priced: randomUUID() }, ESTIMATE);
  await assert.rejects(reservation.settle(5), /is an object/);
  await assert.rejects(reservation.settle({ ouput: 5 }), /no amount of ouput/);
  await assert.rejects(reservation.settle({ input: undefined }), /of input is a whole number/);
  assert.equal(await reservation.settle({ input: 5 }), true);
});

test("usage has its accuracy, and an estimate without one is a loss", async (t) => {
  const classes = async (one) => (await one.usage({ own: randomUUID() })).map((u) => [u.accuracy, u.previousAccuracy]);
  assert.deepEqual(await classes(client), [["exact", "exact"]]);

  const row = { name: "own", used: 1, limit: 5, previous: 2, estimate: true };
  const limits = [row, { ...row, accuracy: "brief", previous_accuracy: "exact" }];
  const server = net.createServer((socket) => {
    const answer = async () => {
      for await (const [, id] of decodeMultiStream(socket)) socket.write(encode([1, id, null, { limits }]));
    };
    answer().catch(() => socket.destroy());
  });
  const other = connect({ nodes: `127.0.0.1:${await listen(t, server)}` });
  assert.deepEqual(await classes(other), [["loss", "loss"], ["brief", "exact"]]);
});

test("an older node settles one amount, and takes back a cancelled turn", async (t) => {
  const older = connect({ nodes: await olderNode(t, node, ["actual", "delay_left_ms"]) });
  const key = { priced: randomUUID(), ...ESTIMATE };
  await (await older.reserve(key, ESTIMATE)).settle({ input: 100, output: 0 });
  await assert.rejects((await older.reserve(key, ESTIMATE)).cancel(), /unknown key "actual"/);
  assert.equal((await used(key)).money, 300 + 7800);

  const rare = { rare: randomUUID() };
  await older.check(rare);
  const controller = new AbortController();
  const waiting = assert.rejects(older.wait(rare, Infinity, { signal: controller.signal }));
  await until(async () => (await used(rare)).rare === 2);
  controller.abort();
  await waiting;
  await older.close();
  assert.deepEqual(await used(rare), { rare: 1 });
});

test("headers label only slots as concurrent requests, whatever their name", async () => {
  const policy = (decision) => responseHeaders(decision)["RateLimit-Policy"];
  assert.equal(policy(await client.throttle(randomUUID(), "10/m")), '"throttle";q=10');
  assert.equal(policy(await client.check({ named: randomUUID() })), '"throttle";q=1;qu="concurrent-requests"');
});

test("a throttle's window may start at first use", async () => {
  const { limits } = await client.throttle(randomUUID(), "5/h", { algorithm: "fixed_window", starts: "first_use" });
  assert.equal(limits[0].resetAfterMs, 3_600_000);
});
