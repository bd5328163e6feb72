"""The option `on_event`, and its OpenTelemetry example. clients/conformance/ has what all clients share."""
import asyncio
import os
import runpy
import unittest.mock

import headroom
import werkzeug
from headroom.wsgi import RateLimitMiddleware
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from support import PATIENT, ROOT, NodeCase, new_key, with_both_clients


class Hook(NodeCase):
    LIMITS = "limits: [{name: one, key: k, rate: 1/d}, {name: yearly, key: org, quota: 10/year, warn_at: [80%, 100%]}]"

    @with_both_clients
    def test_each_decision_is_one_event_and_a_probe_is_none(self, connect):
        events, key = [], {"k": new_key()}
        client = connect(on_event=events.append)
        client.check_many([{"attributes": key}, {"attributes": {"k": new_key()}, "cost": 2}])
        client.throttle(new_key(), "1/d")
        self.assertRaises(headroom.Denied, client.wait, key, 1)
        self.assertIsNone(client.get_override("one", key))
        self.assertEqual([(event.method, event.decision.allowed, event.error) for event in events],
                         [("check", True, None), ("check", False, None), ("throttle", True, None),
                          ("check", False, None)])
        self.assertEqual(events[0].attributes, key)
        self.assertGreater(events[0].duration, 0)

    @with_both_clients
    def test_an_event_has_the_level_of_a_warning_and_the_customer(self, connect):
        events, org = [], new_key()
        client = connect(on_event=events.append)
        for cost in 7, 1, 2:
            client.check({"org": org}, cost=cost)
        self.assertEqual([(event.attributes["org"], event.decision.warning_percent) for event in events],
                         [(org, 0), (org, 80), (org, 100)])

    def test_attributes_are_text_and_the_hook_s_own(self):
        def hook(event):
            seen.append(dict(event.attributes))
            event.attributes.clear()

        seen, key = [], new_key()
        client = self.enterContext(headroom.Client(self.address, **PATIENT, on_event=hook))
        app = RateLimitMiddleware(werkzeug.Response(), client, identify=lambda _: {"k": key})
        werkzeug.Client(app).get("/a")
        client.check({})
        self.assertEqual(seen, [{"ip": "127.0.0.1", "method": "GET", "host": "localhost", "path": "/a", "k": key}, {}])
        with client.reserve({"k": (key := new_key())}, 1) as reservation:
            reservation.cancel()
        self.assertEqual(self.remaining("one", k=key), 1)

    @with_both_clients
    def test_a_call_that_raises_is_an_event(self, connect):
        events = []
        client = connect(on_event=events.append)
        for call in client.check, client.charge, lambda key: client.check_many([{"attributes": key}]):
            for value in "x" * 2000, object():
                self.assertRaises(headroom.InvalidArgument, call, {"k": value})
                self.assertEqual([(event.decision, event.error.code) for event in events], [(None, "INVALID_ARGUMENT")])
                events.clear()

    @with_both_clients
    def test_a_broken_hook_is_logged_and_changes_nothing(self, connect):
        client, key = connect(on_event=lambda event: 1 / 0), {"k": new_key()}
        with self.assertLogs("headroom") as logs:
            self.assertEqual([client.check(key).allowed for _ in range(2)], [True, False])
        self.assertIn("ZeroDivisionError", logs.output[0])
        self.assertRaisesRegex(TypeError, "not async", headroom.Client, on_event=asyncio.sleep)

    def test_the_opentelemetry_example(self):
        async def call(nodes, times):
            async with headroom.AsyncClient(nodes, **PATIENT | {"fail": "open"}, on_event=hook) as client:
                with tracers.get_tracer("test").start_as_current_span("request"):
                    for _ in range(times):
                        await client.check(key)

        reader, spans, key = InMemoryMetricReader(), InMemorySpanExporter(), {"k": new_key()}
        with unittest.mock.patch.dict(os.environ, OTEL_SDK_DISABLED="false"):  # These providers export to memory.
            meters, tracers = MeterProvider([reader]), TracerProvider()
        tracers.add_span_processor(SimpleSpanProcessor(spans))
        example = runpy.run_path(ROOT / "clients/python/examples/opentelemetry_hook.py")
        hook = example["opentelemetry_hook"](meters.get_meter("headroom"))
        asyncio.run(call(self.address, 3))
        asyncio.run(call(self.region.free_address(), 1))
        points = {(metric.name, *point.attributes.values()): getattr(point, "value", None) or point.count
                  for metric in reader.get_metrics_data().resource_metrics[0].scope_metrics[0].metrics
                  for point in metric.data.data_points}
        self.assertEqual(points, {
            ("headroom.decisions", "allowed", False): 1, ("headroom.decisions", "denied", False): 2,
            ("headroom.decisions", "allowed", True): 1, ("headroom.failures", "UNAVAILABLE", "check"): 1,
            ("headroom.duration", "check"): 4})
        self.assertEqual([[event.name for event in span.events] for span in spans.get_finished_spans()],
                         [["headroom.decision"] * 3, ["headroom.decision", "headroom.failure"]])
