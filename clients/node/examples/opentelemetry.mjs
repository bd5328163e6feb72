// Metrics of a client or of middleware:
//
//     new Client({ nodes, onEvent: recordMetrics(metrics.getMeter("headroom")) })
//
// The request's attributes are left out: they may be secrets, and have too many values for a metric.

/** @param {import("@opentelemetry/api").Meter} meter */
export function recordMetrics(meter) {
  const decisions = meter.createCounter("headroom.decisions");
  const failures = meter.createCounter("headroom.failures");
  const duration = meter.createHistogram("headroom.duration", {
    unit: "s",
    advice: { explicitBucketBoundaries: [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 2.5] },
  });
  /** @param {import("headroom-client").Event} event */
  return ({ method, decision, error, durationMs }) => {
    if (decision) {
      const outcome = decision.allowed ? "allowed" : "denied";
      decisions.add(1, { "headroom.outcome": outcome, "headroom.failed": Boolean(error) });
    }
    if (error) failures.add(1, { "error.type": error.code, "rpc.method": method });
    duration.record(durationMs / 1000, { "rpc.method": method });
  };
}
