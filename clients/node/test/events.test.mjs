import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import {
  AggregationTemporality, InMemoryMetricExporter, MeterProvider, PeriodicExportingMetricReader,
} from "@opentelemetry/sdk-metrics";
import express from "express";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { recordMetrics } from "../examples/opentelemetry.mjs";
import { ok, PATIENT, serve, SILENT_LOGGER, startNode, statuses, until } from "./support.mjs";

const LIMITS = `limits:
  - {name: key, key: api_key, rate: 1/h}
  - {name: camel, key: api_key, when: {path: /getUser}, rate: 1/h}
  - {name: slot, key: job, slots: 1}
  - {name: yearly, key: org, quota: 10/year, warn_at: [80%, 100%]}
`;
const node = await startNode(LIMITS);
after(node.stop);

function observed(options) {
  const events = [];
  const onEvent = (event) => events.push(event);
  const client = new Client({ nodes: node.address, ...PATIENT, logger: SILENT_LOGGER, onEvent, ...options });
  const take = () => events.splice(0).map(({ method, decision, error }) => [method, decision?.allowed, error?.code]);
  return { client, events, take };
}

test("each decision is one event, and other calls are one only if they fail", async () => {
  const { client, take } = observed();
  const key = { api_key: randomUUID() };
  await client.checkMany([{ attributes: key }, { attributes: { api_key: randomUUID() }, cost: 2 }]);
  await client.throttle(randomUUID(), "1/s");
  await assert.rejects(client.wait(key, 0));
  assert.deepEqual(take().map(String), ["check,true,", "check,false,", "throttle,true,", "check,false,"]);
  await client.refund(key);
  await client.getOverride("key", key);
  await assert.rejects(client.charge(key, { limits: ["misspelt"] }));
  await assert.rejects(client.check({ api_key: () => {} }));
  assert.deepEqual(take().map(String), ["charge,,NOT_FOUND", "check,,INVALID_ARGUMENT"]);
});

test("an event has the level of a warning, and the customer", async () => {
  const { client, events } = observed();
  for (const cost of [7, 1, 2]) await client.check({ org: "acme" }, { cost });
  const seen = events.map(({ attributes, decision }) => [attributes.org, decision.warningPercent]);
  assert.deepEqual(seen, [["acme", undefined], ["acme", 80], ["acme", 100]]);
});

test("a request is one event, in its own context, however many checks it takes", async (t) => {
  const storage = new AsyncLocalStorage();
  const seen = [];
  const { client } = observed({ onEvent: ({ attributes }) => seen.push([storage.getStore(), attributes.path]) });
  const enter = (request, _response, next) => storage.run(request.url, next);
  const port = await serve(t, express().use(enter, headroom({ client }), ok));
  assert.deepEqual(await statuses(port, ["/getUser", "/B"], { "X-Api-Key": randomUUID() }), [200, 429]);
  assert.deepEqual(seen, [["/getUser", "/getUser"], ["/B", "/b"]]);
});

test("a hook that fails is logged, and changes no decision", async () => {
  for (const onEvent of [() => assert.fail("broken"), async () => assert.fail("broken")]) {
    const warnings = [];
    const { client } = observed({ onEvent, logger: { warn: (warning) => warnings.push(warning) } });
    assert.equal((await client.check({ api_key: randomUUID() })).allowed, true);
    await until(() => warnings.length > 0);
    assert.deepEqual(warnings, ["headroom: onEvent has failed: broken"]);
  }
});

test("the OpenTelemetry example exports decisions, failures and durations", async (t) => {
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const provider = new MeterProvider({ readers: [new PeriodicExportingMetricReader({ exporter })] });
  t.after(() => provider.shutdown());
  const doomed = await startNode(LIMITS);
  const onEvent = recordMetrics(provider.getMeter("headroom"));
  const { client } = observed({ nodes: doomed.address, fail: "open", onEvent });
  for (let i = 0; i < 3; i++) await client.check({ api_key: "secret" });
  const lease = await client.lease({ job: 1 });
  await doomed.stop();
  await client.check({ api_key: "another secret" });
  await lease.release();
  await client.close();

  await provider.forceFlush();
  const points = exporter.getMetrics()[0].scopeMetrics[0].metrics.flatMap(({ descriptor, dataPoints }) =>
    dataPoints.map(({ attributes, value }) => [descriptor.name, attributes, value.count ?? value]),
  );
  assert.deepEqual(points, [
    ["headroom.decisions", { "headroom.outcome": "allowed", "headroom.failed": false }, 2],
    ["headroom.decisions", { "headroom.outcome": "denied", "headroom.failed": false }, 2],
    ["headroom.decisions", { "headroom.outcome": "allowed", "headroom.failed": true }, 1],
    ["headroom.failures", { "error.type": "UNAVAILABLE", "rpc.method": "check" }, 1],
    ["headroom.failures", { "error.type": "UNAVAILABLE", "rpc.method": "release" }, 1],
    ["headroom.duration", { "rpc.method": "check" }, 5],
    ["headroom.duration", { "rpc.method": "release" }, 1],
  ]);
});
