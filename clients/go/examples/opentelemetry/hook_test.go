package opentelemetry

import (
	"maps"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomtest"
	"headroom.example/headroom/internal/nodetest"
)

func TestHook(t *testing.T) {
	reader, spans := metric.NewManualReader(), tracetest.NewSpanRecorder()
	onEvent, err := Hook(metric.NewMeterProvider(metric.WithReader(reader)).Meter("headroom"))
	nodetest.Check(t, err)
	node := headroomtest.StartNode(t, `limits: [{name: daily, key: api_key, rate: 2/d}]`)
	client := nodetest.Client(t, headroom.Config{OnEvent: onEvent}, node.Address)

	ctx, span := trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("test").Start(t.Context(), "request")
	for range 3 {
		client.Check(ctx, headroom.Attributes{"api_key": "secret"})
	}
	node.Close()
	client.Check(ctx, headroom.Attributes{"api_key": "another secret"})
	span.End()

	var data metricdata.ResourceMetrics
	nodetest.Check(t, reader.Collect(ctx, &data))
	got := map[string]int64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		switch points := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range points.DataPoints {
				got[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = p.Value
			}
		case metricdata.Histogram[float64]:
			got[m.Name] = int64(points.DataPoints[0].Count)
		}
	}
	want := map[string]int64{
		"headroom.decisions headroom.failed=false,headroom.outcome=allowed": 2,
		"headroom.decisions headroom.failed=false,headroom.outcome=denied":  1,
		"headroom.decisions headroom.failed=true,headroom.outcome=allowed":  1,
		"headroom.failures error.type=UNAVAILABLE,rpc.method=check":         1,
		"headroom.duration": 4,
	}
	if events := spans.Ended()[0].Events(); !maps.Equal(got, want) || len(events) != 4 {
		t.Errorf("got %v and %d span events", got, len(events))
	}
}
