import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { HeadroomStore } from "headroom-client/express-rate-limit";
import { startFake, startNode } from "headroom-client/testing";
import { get, ok, PATIENT, serve, statuses, until } from "./support.mjs";

test("a real node counts, and its client throws once it is closed", async () => {
  const node = await startNode("limits: [{name: one, key: user, rate: 1/h}]");
  const client = node.client();
  for (const allowed of [true, false]) assert.equal((await client.check({ user: 1 })).allowed, allowed);
  await node[Symbol.asyncDispose]();
  await node.close();
  await assert.rejects(client.check({ user: 1 }), { code: "UNAVAILABLE" });
});

test("a real node takes the path of a file that names a list file", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "limits-"));
  t.after(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, "users.txt"), "ann\n");
  const limits = "lists: {bad: {file: users.txt}}\nlimits: [{name: none, when: {user: {in: bad}}, rate: 0/s}]";
  await writeFile(join(folder, "limits.yaml"), limits);
  const node = await startNode(join(folder, "limits.yaml"));
  t.after(node.close);
  assert.equal((await node.client().check({ user: "ann" })).decidedBy, "none");
});

test("a missing program and refused limits are errors with their cause", async () => {
  await assert.rejects(startNode("limits: []", { program: "/nowhere/headroomd" }), /ENOENT.*set HEADROOMD/);
  await assert.rejects(startNode("limits: [{name: one, rate: often}]"), /before it was ready:[^]*rate/);
});

test("nodes that are not closed end with the process, and leave no files", async (t) => {
  const TMPDIR = await mkdtemp(join(tmpdir(), "headroom-test-"));
  t.after(() => rm(TMPDIR, { recursive: true }));
  const script = `const { startFake, startNode } = require("headroom-client/testing");
    startFake().then((fake) => fake.client().check({}));
    startNode("limits: []").then((node) => console.log(node.address));`;
  const options = { env: { ...process.env, TMPDIR }, timeout: 30_000 };
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", script], options);
  const client = new Client({ nodes: stdout.trim(), ...PATIENT });
  await until(() => client.check({}).then(() => false, ({ code }) => code === "UNAVAILABLE"));
  assert.deepEqual(await readdir(TMPDIR), []);
});

test("the fake plays its script to real middleware, and lists the calls", async (t) => {
  const fake = (await startFake()).allow(2).deny({ limit: "login", retryAfterMs: 30_000 });
  t.after(fake.close);
  const client = fake.client();
  const port = await serve(t, express().use(headroom({ client }), ok));
  assert.deepEqual(await statuses(port, ["/a", "/b"]), [200, 200]);
  const { statusCode, headers } = await get(port, "/c");
  assert.deepEqual([statusCode, headers["retry-after"], headers.ratelimit], [429, "30", '"login";r=0;t=30']);
  assert.deepEqual(await statuses(port, ["/d"]), [200]);
  assert.deepEqual(fake.calls.map(({ params }) => params.attributes.path), ["/a", "/b", "/c", "/d"]);
  await fake.close();
  assert.deepEqual(await statuses(port, ["/e"]), [503]);
});

test("the fake serves batches, reservations and the store, and refuses what it cannot know", async (t) => {
  const fake = (await startFake()).deny();
  t.after(fake.close);
  const client = fake.client();
  const decisions = await client.checkMany([{ attributes: {} }, { attributes: {} }]);
  assert.deepEqual(decisions.map(({ allowed }) => allowed), [false, true]);
  assert.equal(await (await client.reserve({ user: 1 }, 10)).settle(4), true);
  assert.deepEqual([fake.calls.at(-1).method, fake.calls.at(-1).params.cost], ["refund", 6]);
  await assert.rejects(client.usage({ user: 1 }), { code: "UNIMPLEMENTED" });
  assert.throws(() => fake.allow(0), /times/);

  fake.allow().deny();
  const port = await serve(t, express().use(rateLimit({ store: new HeadroomStore({ client }) }), ok));
  assert.deepEqual(await statuses(port, ["/", "/"]), [200, 429]);
});

test("a second instance takes a decision of the script only if it charges", async (t) => {
  const fake = await startFake();
  t.after(fake.close);
  const client = fake.client();
  for (const [limits, expected] of [[undefined, [200, 429, 200]], [["export"], [429, 200, 200]]]) {
    const port = await serve(t, express().use(headroom({ client }), headroom({ client, limits }), ok));
    fake.allow().deny({ limit: "export" });
    assert.deepEqual(await statuses(port, ["/", "/", "/"]), expected);
  }
});
