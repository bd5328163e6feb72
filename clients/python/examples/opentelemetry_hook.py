"""A client's decisions and failures as OpenTelemetry metrics, and as events of the current span.

    client = headroom.Client(nodes, on_event=opentelemetry_hook(metrics.get_meter("headroom")))

It exports none of a request's attributes, which may be secrets.
"""

from collections.abc import Callable

from opentelemetry import metrics, trace

import headroom


def opentelemetry_hook(meter: metrics.Meter) -> Callable[[headroom.Event], None]:
    decisions = meter.create_counter("headroom.decisions", "{decision}")
    failures = meter.create_counter("headroom.failures", "{call}")
    durations = meter.create_histogram("headroom.duration", "s", explicit_bucket_boundaries_advisory=[
        0.0005, 0.001, 0.005, 0.025, 0.1, 0.5, 2])

    def on_event(event: headroom.Event) -> None:
        span = trace.get_current_span()
        durations.record(event.duration, {"rpc.method": event.method})
        if event.decision is not None:  # A denial is false.
            outcome: dict[str, str | bool] = {"headroom.outcome": "allowed" if event.decision else "denied",
                                              "headroom.failed": event.decision.failure is not None}
            decisions.add(1, outcome)
            span.add_event("headroom.decision", outcome)
        if event.error:
            failure = {"error.type": event.error.code, "rpc.method": event.method}
            failures.add(1, failure)
            span.add_event("headroom.failure", failure)

    return on_event
