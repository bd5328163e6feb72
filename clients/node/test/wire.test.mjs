import assert from "node:assert/strict";
import net from "node:net";
import { test } from "node:test";
import { encode, ExtData } from "@msgpack/msgpack";
import { Client, HeadroomError, responseHeaders } from "headroom-client";
import { readDecision } from "../dist/decision.js";
import { Frames } from "../dist/rpc/frames.js";
import { Owners } from "../dist/rpc/placement.js";
import { decodeResponse, parseError } from "../dist/rpc/wire.js";
import { placementHash } from "../dist/siphash.js";
import { listen, SILENT_LOGGER } from "./support.mjs";

const ROW = { name: "a", allowed: true, mode: "enforce", limit: 2 ** 53 - 1, remaining: 2 ** 40, retry_after_ms: 0,
  reset_after_ms: 70_000, window_ms: 80_000, refills: true };
const DECISION = { allowed: true, retry_after_ms: 0, delay_ms: 0, limits: [ROW], node: "n1", region: "eu" };
const PLACEMENT = { region: "eu", owned: Buffer.alloc(512), throttle_hash_key: Buffer.alloc(16),
  routes: [{ limit: "a", by: ["k"], when: { plan: [7] }, hash_key: Buffer.alloc(16) }] };

/** A seeded generator of whole numbers below a bound. */
function dice(seed) {
  return (bound) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    return Math.floor((seed / 2 ** 32) * bound);
  };
}

function* pieces(bytes, roll) {
  for (let at = 0; at < bytes.length; ) yield bytes.subarray(at, (at += 1 + roll([2, 50, 9000][roll(3)])));
}

test("every format is framed, wherever the stream is cut", () => {
  const sizes = [0, 1, 2, 4, 8, 15, 16, 31, 32, 255, 256, 65_535, 65_536];
  const integers = [1, 7, 8, 15, 16, 31, 32, 52].flatMap((bits) => [2 ** bits, -(2 ** bits)]);
  const values = [null, true, false, 1.5, ...integers];
  for (const size of sizes) {
    const map = Object.fromEntries(Array.from({ length: size }, (_, key) => [key, []]));
    values.push("x".repeat(size), Buffer.alloc(size), Array(size).fill(0), map, new ExtData(1, Buffer.alloc(size)));
  }
  const messages = [...values.map((value) => encode(value)), encode(values), encode(1.5, { forceFloat32: true })];
  for (let seed = 0; seed < 3; seed++) {
    const frames = new Frames();
    const found = [...pieces(Buffer.concat(messages), dice(seed))].flatMap((piece) => frames.push(piece));
    assert.equal(found.length, messages.length);
    assert.ok(found.every((message, index) => message.equals(messages[index])));
  }
});

test("a message is refused as soon as its headers claim too much", () => {
  for (const hex of ["dbffffffff", "c6ffffffff", "ddffffffff", "dfffffffff", "91".repeat(17), "dcffff".repeat(17)]) {
    assert.throws(() => new Frames().push(Buffer.from(hex, "hex")), RangeError, hex);
  }
  assert.equal(new Frames().push(Buffer.from(`${"91".repeat(16)}00`, "hex")).length, 1);
});

test("a mutated answer is refused, or is a decision or placement that can be used", () => {
  const roll = dice(36);
  const seeds = [[1, 1, null, DECISION], [1, 2, null, PLACEMENT], [1, 3, "UNAVAILABLE: later [OLDER_NODE]", null]];
  const seen = { unreadable: 0, misshapen: 0, decision: 0 };
  for (let round = 0; round < 10_000; round++) {
    const bytes = Buffer.from(encode(seeds[roll(3)]));
    for (let count = 1 + roll(3); count > 0; count--) bytes[roll(bytes.length)] = roll(256);
    const frames = new Frames();
    let responses = [];
    try {
      responses = [...pieces(bytes, roll)].flatMap((piece) => frames.push(piece)).map(decodeResponse);
    } catch {
      seen.unreadable++;
    }
    for (const { outcome } of responses) {
      const owners = new Owners(["node"]);
      owners.learn("node", outcome);
      assert.equal(owners.find("node", "check", { attributes: { k: "1", plan: "a" } }), undefined);
      try {
        const decision = readDecision(outcome);
        assert.equal(typeof decision.allowed, "boolean");
        assert.doesNotMatch(Object.values(responseHeaders(decision)).join(), /NaN|undefined/);
        seen.decision++;
      } catch (error) {
        if (!(error instanceof HeadroomError)) throw error;
        seen.misshapen++;
      }
    }
  }
  assert.ok(Object.values(seen).every((count) => count > 100), JSON.stringify(seen));
});

test("integers keep all 53 bits", () => {
  const { outcome } = decodeResponse(Buffer.from(encode([1, 1, null, DECISION])));
  assert.equal(readDecision(outcome).limits[0].limit, Number.MAX_SAFE_INTEGER);
});

test("an error is known by its codes", () => {
  const { code, message, detail } = parseError("RESOURCE_EXHAUSTED: any [words] at all [IDS_FULL]");
  assert.deepEqual([code, message, detail], ["RESOURCE_EXHAUSTED", "any [words] at all", "IDS_FULL"]);
  assert.equal(parseError("no code").code, "INTERNAL");
});

test("the hash is the one that the protocol documents", () => {
  assert.equal(placementHash(Buffer.from("000102030405060708090a0b0c0d0e0f", "hex"), Buffer.from("k1")), 2856167123);
});

test("a server of another protocol is an outage that names the cause", async (t) => {
  const port = await listen(t, net.createServer((socket) => socket.on("data", () => socket.write("HTTP/1.1 400\r\n"))));
  const client = new Client({ nodes: `127.0.0.1:${port}`, timeoutMs: 30_000, logger: SILENT_LOGGER });
  assert.match((await client.check({ k: 1 })).failure, /is this the node's RPC port/);
});
