// Package opentelemetry is an example to copy: it turns a client's events into OpenTelemetry's metrics and span events.
// It exports no attribute of a request, since those may be secrets.
//
//	onEvent, err := Hook(otel.Meter("headroom"))
//	...
//	client, err := headroom.New(headroom.Config{OnEvent: onEvent})
package opentelemetry

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"headroom.example/headroom"
)

// Hook returns a function for Config.OnEvent.
func Hook(meter metric.Meter) (func(context.Context, headroom.Event), error) {
	decisions, err1 := meter.Int64Counter("headroom.decisions")
	failures, err2 := meter.Int64Counter("headroom.failures")
	duration, err3 := meter.Float64Histogram("headroom.duration", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(0.0005, 0.001, 0.005, 0.025, 0.1, 0.5, 2))

	return func(ctx context.Context, e headroom.Event) {
		method := attribute.String("rpc.method", e.Method)
		duration.Record(ctx, e.Duration.Seconds(), metric.WithAttributes(method))
		if e.Decision != nil {
			outcome := attribute.String("headroom.outcome", "denied")
			if e.Decision.Allowed {
				outcome = attribute.String("headroom.outcome", "allowed")
			}
			failed := attribute.Bool("headroom.failed", e.Decision.Failure != nil)
			decisions.Add(ctx, 1, metric.WithAttributes(outcome, failed))
			trace.SpanFromContext(ctx).AddEvent("headroom.decision", trace.WithAttributes(outcome, failed))
		}
		if e.Error != nil {
			code := "_OTHER" // Such as the end of the context.
			if failure, ok := errors.AsType[*headroom.Error](e.Error); ok {
				code = string(failure.Code)
			}
			failures.Add(ctx, 1, metric.WithAttributes(attribute.String("error.type", code), method))
		}
	}, errors.Join(err1, err2, err3)
}
