// The option onRefusal, in each framework.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { decodeMultiStream, encode } from "@msgpack/msgpack";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { limitUpgrades } from "headroom-client/upgrade";
import { listen, newKey, newLogger, PATIENT, serve, serveFastify, startNode, until, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: credits, key: api_key, quota: 1/year}
  - {name: outer, key: api_key, quota: 100/year, refund_on: [429]}
  - {name: guesses, key: api_key, rate: 100/d, penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}}
`);
after(node.stop);
const client = new Client({ nodes: node.address, ...PATIENT });
const HANDSHAKE = { Connection: "Upgrade", Upgrade: "websocket" };
const pay = ({ decidedBy }) => ({ status: 402, body: { error: `no ${decidedBy} €` } });

async function send(port, headers) {
  const [response] = await once(http.get({ host: "127.0.0.1", port, headers, agent: false }), "response");
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

/** Each serves `handle` behind instances with these options. With `isEarly`, authentication answers before the check. */
const inExpress = (express, isEarly) => (t, instances, handle) => {
  const limiters = instances.map(headroom);
  const stale = (_request, response, next) => {
    response.set({ "Content-Type": "text/html", "Content-Length": "1" });
    next();
  };
  const app = express().use(stale, ...limiters);
  if (isEarly) app.use((_request, response) => response.set("WWW-Authenticate", "Bearer").sendStatus(401));
  return serve(t, app.get("/", isEarly ? limiters.at(-1).limit() : [], (_request, response) => response.send(handle())));
};
const inFastify = (isEarly) => async (t, instances, handle) => {
  const app = fastify();
  for (const options of instances) {
    await app.register(plugin, { ...options, ...(isEarly && options === instances.at(-1) && { hook: "preHandler" }) });
  }
  if (isEarly) app.addHook("onRequest", async (_request, reply) => reply.header("WWW-Authenticate", "Bearer").code(401).send("who?"));
  return serveFastify(t, app.get("/", async () => handle()));
};
const inUpgrade = (t, [options], handle) =>
  listen(t, http.createServer().on("upgrade", limitUpgrades(options, (_request, socket) => socket.end(handle()))));

const LAYOUTS = {
  "Express 4": inExpress(express4),
  "Express 5": inExpress(express5),
  Fastify: inFastify(),
  "an upgrade": inUpgrade,
  "Express 4, early": inExpress(express4, true),
  "Express 5, early": inExpress(express5, true),
  "Fastify, early": inFastify(true),
};

/** A relay that adds these fields to the node's decisions. */
async function amended(t, fields) {
  const relay = net.createServer((socket) => {
    const upstream = net.connect(node.port, "127.0.0.1");
    socket.on("close", () => upstream.destroy()).pipe(upstream);
    const forward = async () => {
      for await (const [kind, id, error, result] of decodeMultiStream(upstream)) {
        socket.write(encode([kind, id, error, result && { ...result, ...fields }]));
      }
    };
    forward().catch(() => socket.destroy());
  });
  return `127.0.0.1:${await listen(t, relay)}`;
}

for (const [layout, start] of Object.entries(LAYOUTS)) {
  const isEarly = layout.endsWith("early");

  /** The response to a key without credits. The handler must not run. */
  const refused = async (t, options, outer = []) => {
    const [key, logger] = [newKey(), newLogger()];
    const attributes = { api_key: key["X-Api-Key"] };
    await client.check(attributes, { limits: ["credits"] });
    let runs = 0;
    const own = { nodes: node.address, ...PATIENT, limits: ["credits"], logger, ...options };
    const port = await start(t, [...outer, own], () => String(runs++));
    const again = () => send(port, { ...key, ...(start === inUpgrade && HANDSHAKE) });
    const response = await again();
    assert.equal(runs, 0);
    return { ...response, warnings: logger.warnings, attributes, again };
  };

  test(`${layout}: empty credits get the API's 402, also from a remembered denial`, async (t) => {
    const decisions = [];
    const onRefusal = (decision, request) => (decisions.push(decision), request.headers["x-api-key"] && pay(decision));
    const { status, headers, body, warnings, again } = await refused(t, { onRefusal });
    assert.deepEqual([status, JSON.parse(body), warnings], [402, { error: "no credits €" }, []]);
    assert.deepEqual([headers["content-type"], Number(headers["content-length"])], ["application/json", Buffer.byteLength(body)]);
    assert.match(headers.ratelimit, /^"credits";r=0;t=\d+$/);
    assert.deepEqual([Number(headers["retry-after"]) > 0, headers["www-authenticate"]], [true, undefined]);
    await until(async () => {
      assert.equal((await again()).status, 402);
      return isEarly || decisions.at(-1).remembered; // A peek is never remembered.
    });
  });

  test(`${layout}: the hook's headers replace the usual ones, but for the length`, async (t) => {
    const own = { "retry-after": "7", "content-type": "text/csv", "content-length": "1" };
    const { headers, body } = await refused(t, { onRefusal: () => ({ status: 402, headers: own, body: "pay,now" }) });
    assert.deepEqual([headers["retry-after"], headers["content-type"], body], ["7", "text/csv", "pay,now"]);
  });

  test(`${layout}: only an early answer does not wait for an async hook`, async (t) => {
    const { status, warnings } = await refused(t, { onRefusal: async (decision) => pay(decision) });
    assert.deepEqual([status, warnings.length], isEarly ? [429, 1] : [402, 0]);
  });

  test(`${layout}: a hook that declines or fails gives the usual answer`, async (t) => {
    const declining = [() => {}, () => null, (_decision, request) => request.next?.()];
    const failing = [
      () => assert.fail("a bug"),
      () => Promise.reject(new Error("a bug")),
      () => ({ body: "no status" }),
      () => ({ status: 101 }),
      () => ({ status: 402, headers: { Link: "a\nb" } }),
      () => ({ status: 402, body: { amount: 1n } }),
    ];
    for (const onRefusal of [...declining, ...failing]) {
      const { status, body, warnings } = await refused(t, { onRefusal, fail: "open" });
      const isLogged = warnings.some((warning) => warning.includes("onRefusal has failed"));
      assert.deepEqual([status, JSON.parse(body).decided_by, isLogged], [429, "credits", failing.includes(onRefusal)], String(onRefusal));
    }
  });

  test(`${layout}: faults and bad requests keep the usual answer`, async (t) => {
    const silent = `127.0.0.1:${await listen(t, net.createServer((socket) => socket.destroy()))}`;
    for (const [status, options] of [
      [429, { nodes: await amended(t, { degraded: true }) }],
      [429, { nodes: await amended(t, { reason: "full" }) }],
      [503, { nodes: silent, fail: "closed", timeoutMs: 50 }],
      [400, { identify: () => ({ "a bad name": "x" }) }],
    ]) {
      assert.equal((await refused(t, { onRefusal: pay, ...options })).status, status);
    }
  });

  if (start === inUpgrade) continue;
  test(`${layout}: an outer instance counts the usual status, not the hook's`, async (t) => {
    const outer = { client, limits: ["outer", "guesses"], report: true };
    const { status, attributes } = await refused(t, { onRefusal: () => ({ status: 401 }) }, [outer]);
    assert.equal(status, 401);
    await until(async () => (await usage(client, attributes)).outer === 0);
    assert.ok((await client.check(attributes, { limits: ["guesses"] })).allowed);
  });
}

test("an onRefusal that is no function is refused at the start", () => {
  assert.throws(() => headroom({ client, onRefusal: { status: 402 } }), /onRefusal must be a function/);
});
