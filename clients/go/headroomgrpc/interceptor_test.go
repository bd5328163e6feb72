package headroomgrpc

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

func TestPanicIsAFailureAndFreesTheSlot(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, `
limits:
  - {name: slots, key: api_key, slots: 1, ttl: 10m}
  - {name: daily, key: api_key, rate: 100/d, penalty: {within: 10m, on_status: [500], steps: [{after: 1, do: block, for: 15m}]}}
`))
	key := headroom.Attributes{"api_key": "k"}
	identify := func(context.Context, string) (headroom.Attributes, bool) { return key, true }
	limiter, err := New(client, Config{Report: true, Identify: identify})
	nodetest.Check(t, err)
	defer func() {
		if got := recover(); got != true {
			t.Errorf("recovered %v, want the panic of a handler that had the decision", got)
		}
		nodetest.Eventually(t, "the slot is free and the key blocked", func() bool {
			d, _ := client.Check(t.Context(), key, headroom.Peek())
			return nodetest.Used(t, client, "slots") == 0 && d.Reason == headroom.ReasonBlock
		})
	}()
	limiter.Unary(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}, func(ctx context.Context, _ any) (any, error) {
		d, _ := FromContext(ctx)
		panic(d.Allowed)
	})
}

func TestOnlyACallerThatStaysIsRefunded(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, `
limits: [{name: paid, key: api_key, quota: 100/year, refund_on: [2xx, 4xx, 5xx, timeout]}]
`))
	limiter, err := New(client, Config{Identify: func(context.Context, string) (headroom.Attributes, bool) {
		return headroom.Attributes{"api_key": "k"}, true
	}})
	nodetest.Check(t, err)
	endings := []error{nil, errors.New("broken"), context.DeadlineExceeded, status.Error(codes.Unauthenticated, "")}
	for _, hangsUp := range []bool{true, false} {
		for _, ending := range endings {
			ctx, cancel := context.WithCancel(t.Context())
			limiter.Unary(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}, func(context.Context, any) (any, error) {
				if hangsUp {
					cancel()
				}
				return nil, ending
			})
			cancel()
		}
		nodetest.Eventually(t, "only the hang-ups are charged", func() bool {
			return nodetest.Used(t, client, "paid") == int64(len(endings))
		})
	}
}

func TestOutcomeOf(t *testing.T) {
	gone, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for _, test := range []struct {
		err                 error
		present, callerGone int
	}{
		{nil, 200, 200},
		{status.Error(codes.Unauthenticated, ""), 401, 401},
		{status.Error(codes.Unavailable, ""), 503, 0},
		{errors.New("broken"), 500, 0},
		{context.DeadlineExceeded, headroom.StatusTimeout, 0},
		{context.Canceled, 499, 0},
	} {
		if a, b := outcomeOf(t.Context(), test.err), outcomeOf(gone, test.err); a != test.present || b != test.callerGone {
			t.Errorf("%v: got %d and %d, want %d and %d", test.err, a, b, test.present, test.callerGone)
		}
	}
}
