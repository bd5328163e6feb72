package headroom_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomtest"
	"headroom.example/headroom/internal/nodetest"
)

func TestEvents(t *testing.T) {
	type callerKey struct{}
	var got []string
	node := headroomtest.StartNode(t, `limits: [{name: hourly, key: api_key, rate: 2/h}]`)
	client := nodetest.Client(t, headroom.Config{OnEvent: func(ctx context.Context, e headroom.Event) {
		var code headroom.Code
		if failed, ok := errors.AsType[*headroom.Error](e.Error); ok {
			code = failed.Code
		}
		got = append(got, fmt.Sprint(ctx.Value(callerKey{}), " ", e.Method, " ", e.Attributes, " ", e.Decision != nil && e.Decision.Allowed, " ", code))
		clear(e.Attributes)
		panic("it changes nothing")
	}}, node.Address)
	ctx := context.WithValue(context.Background(), callerKey{}, "caller")

	client.CheckMany(ctx, []headroom.Request{{Attributes: key}, {}})
	reservation, err := client.Reserve(ctx, key, 1)
	check(t, err)
	client.Wait(ctx, key, headroom.MaxWait(time.Second)) // Its peek is no event.
	client.Charge(ctx, key)
	client.Override(ctx, "hourly", key) // That it has none is no failure.
	client.Check(ctx, key, headroom.Cost(-1))
	node.Close()
	reservation.Settle(2)
	client.Throttle(ctx, "k", "1/s")

	if want := []string{
		"caller check map[api_key:k] true ",
		"caller check map[] true ",
		"caller check map[api_key:k] true ",
		"caller check map[api_key:k] false ",
		"caller check map[api_key:k] false INVALID_ARGUMENT",
		"caller charge map[api_key:k] false UNAVAILABLE",
		"caller throttle map[] true UNAVAILABLE",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEventHasTheLevelOfAWarning(t *testing.T) {
	var got []int
	node := headroomtest.StartNode(t, `limits: [{name: yearly, key: api_key, quota: 10/year, warn_at: [80%, 100%]}]`)
	client := nodetest.Client(t, headroom.Config{OnEvent: func(_ context.Context, e headroom.Event) {
		got = append(got, e.Decision.WarningPercent)
	}}, node.Address)
	for _, cost := range []int64{7, 1, 2} {
		client.Check(context.Background(), key, headroom.Cost(cost))
	}
	if fmt.Sprint(got) != "[0 80 100]" {
		t.Errorf("the levels are %v", got)
	}
}

func TestFailedReleaseIsAnEvent(t *testing.T) {
	events := make(chan headroom.Event, 100)
	node := headroomtest.StartNode(t, limits)
	client := nodetest.Client(t, headroom.Config{OnEvent: func(_ context.Context, e headroom.Event) { events <- e }}, node.Address)
	lease, err := client.Acquire(context.Background(), slot)
	check(t, err)
	node.Close()
	lease.Release()
	nodetest.Eventually(t, "the release has failed", func() bool {
		select {
		case e := <-events:
			return e.Method == "release" && errors.Is(e.Error, headroom.ErrUnavailable)
		default:
			return false
		}
	})
}
