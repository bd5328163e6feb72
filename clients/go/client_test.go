package headroom_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

// The conformance suite covers what all clients share, such as failover. These tests cover what is particular to Go.

const limits = `
limits:
  - {name: daily, key: api_key, rate: 100/d, algorithm: sliding_log}
  - {name: slots, key: api_key, when: {path: /slot}, slots: 1, ttl: 10m, cost: 1}
`

var (
	key   = headroom.Attributes{"api_key": "k"}
	slot  = headroom.Attributes{"api_key": "k", "path": "/slot"}
	check = nodetest.Check
)

func start(t testing.TB, limits string) *headroom.Client {
	return nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, nodetest.Start(t, limits))
}

func wantUsed(t *testing.T, client *headroom.Client, limit string, want int64) {
	t.Helper()
	if got := nodetest.Used(t, client, limit); got != want {
		t.Errorf("used %d of %s, want %d", got, limit, want)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

func concurrently(n int, work func(i int)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			work(i)
		})
	}
	wg.Wait()
}

func TestNew(t *testing.T) {
	for _, node := range []string{"a", "a:1", " tcp://a:1 ", "[::1]", "[::1]:1", "a:1, b:2"} {
		if _, err := headroom.New(headroom.Config{Nodes: []string{node}}); err != nil {
			t.Errorf("%q: %v", node, err)
		}
	}
	for _, node := range []string{"", ":1", "a:0", "a:65536", "a:b", "::1", "http://a:1", "a:1/b", "u@a"} {
		if _, err := headroom.New(headroom.Config{Nodes: []string{node}}); err == nil {
			t.Errorf("%q is accepted as a node", node)
		}
	}
	for _, cfg := range []headroom.Config{{Timeout: 2}, {Timeout: -time.Second}, {Timeout: time.Minute}, {Fail: 3}} {
		if _, err := headroom.New(cfg); err == nil {
			t.Errorf("%+v is accepted", cfg)
		}
	}
}

func TestCallsShareOneConnection(t *testing.T) {
	relay := nodetest.NewRelay(t, nodetest.Start(t, limits))
	client := nodetest.Client(t, headroom.Config{}, relay.Address)
	var admitted atomic.Int64
	concurrently(300, func(i int) {
		if d, _ := client.Check(t.Context(), key); d.Allowed {
			admitted.Add(1)
		}
		d, err := client.Throttle(t.Context(), fmt.Sprint(i), "1/d", headroom.Burst(int64(i+1)))
		if err != nil || d.Limits[0].Remaining != int64(i) {
			t.Errorf("call %d got another's answer: %+v, %v", i, d, err)
		}
	})
	if admitted.Load() != 100 || relay.Connections.Load() != 1 {
		t.Errorf("admitted %d on %d connections, want 100 on 1", admitted.Load(), relay.Connections.Load())
	}
}

func TestCancelledInFlight(t *testing.T) {
	for name, test := range map[string]struct {
		call    func(context.Context, *headroom.Client) (any, error)
		charged int64
	}{
		"Check":   {func(ctx context.Context, c *headroom.Client) (any, error) { return c.Check(ctx, slot) }, 1},
		"Acquire": {func(ctx context.Context, c *headroom.Client) (any, error) { return c.Acquire(ctx, slot) }, 1},
		"Wait":    {func(ctx context.Context, c *headroom.Client) (any, error) { return c.Wait(ctx, slot) }, 0},
		"Reserve": {func(ctx context.Context, c *headroom.Client) (any, error) { return c.Reserve(ctx, slot, 7) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodetest.Start(t, limits)
			relay := nodetest.NewRelay(t, node)
			client := nodetest.Client(t, headroom.Config{}, relay.Address)
			ctx, cancel := context.WithCancel(t.Context())
			errs := make(chan error)
			relay.Hold.Lock()
			go func() {
				_, err := test.call(ctx, client)
				errs <- err
			}()
			nodetest.Eventually(t, "the request is sent", func() bool { return relay.Reads.Load() > 0 })
			cancel()
			wantError(t, <-errs, context.Canceled)
			relay.Hold.Unlock()
			client.Close()

			observer := nodetest.Client(t, headroom.Config{}, node)
			wantUsed(t, observer, "daily", test.charged)
			wantUsed(t, observer, "slots", 0)
			_, err := client.Check(t.Context(), key)
			wantError(t, err, headroom.ErrClosed)
		})
	}
}

func TestImpatientCallersLeaveASilentNode(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer silent.Close()
	node := nodetest.Start(t, limits)
	concurrently(16, func(int) { // Each client starts at a random node.
		client := nodetest.Client(t, headroom.Config{Timeout: 2 * time.Second}, silent.Addr().String(), node)
		for deadline := time.Now().Add(nodetest.Patience); time.Now().Before(deadline); {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			d, _ := client.Check(ctx, key)
			if cancel(); d.Node != "" {
				return
			}
		}
		t.Error("the client has stayed at the silent node")
	})
}

func TestOutageIsAnErrorOfTheRightKind(t *testing.T) {
	const nobody = "127.0.0.1:1"
	_, err := nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, nobody).Check(t.Context(), key)
	wantError(t, err, headroom.ErrUnavailable)

	open := nodetest.Client(t, headroom.Config{}, nobody)
	_, err = open.Charge(t.Context(), key)
	wantError(t, err, headroom.ErrUnavailable)
	decisions, err := open.CheckMany(t.Context(), make([]headroom.Request, 2))
	if err != nil || len(decisions) != 2 || !decisions[1].Allowed {
		t.Errorf("a batch gives %+v, %v", decisions, err)
	}
	reservation, err := open.Reserve(t.Context(), key, 5)
	check(t, err)
	wantError(t, reservation.Settle(9), headroom.ErrUnavailable)

	_, err = nodetest.Client(t, headroom.Config{Fail: headroom.FailClosed}, nobody).Acquire(t.Context(), key)
	if _, ok := errors.AsType[*headroom.DeniedError](err); !ok || !errors.Is(err, headroom.ErrUnavailable) {
		t.Errorf("failing closed gives %v", err)
	}
}

func TestOversizedRequestDoesNotFailOpen(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
	_, err := client.Check(t.Context(), headroom.Attributes{"api_key": strings.Repeat("k", 2<<20)})
	wantError(t, err, headroom.ErrInvalidArgument)

	endless := map[string]any{}
	endless["attributes"] = endless
	_, err = client.Call(t.Context(), "check", endless)
	wantError(t, err, headroom.ErrInvalidArgument)
}

func TestCheckMany(t *testing.T) {
	client := start(t, limits)
	costs := func(units int64) headroom.Request {
		return headroom.Request{Attributes: key, Options: []headroom.Option{headroom.Cost(units)}}
	}
	decisions, err := client.CheckMany(t.Context(), []headroom.Request{costs(30), costs(101), {}})
	check(t, err)
	if !decisions[0].Allowed || decisions[1].DecidedBy != "daily" || decisions[1].RetryAfter >= 0 || !decisions[2].Allowed {
		t.Errorf("got %+v", decisions)
	}
	_, err = client.CheckMany(t.Context(), []headroom.Request{costs(1), costs(-1)})
	wantError(t, err, headroom.ErrInvalidArgument)
	wantUsed(t, client, "daily", 30)
}

func TestOptionsReachTheNode(t *testing.T) {
	client, ctx := start(t, limits), t.Context()
	for _, option := range []headroom.Option{headroom.Peek(), headroom.ID("a"), headroom.ID("a"), headroom.Limits("slots")} {
		_, err := client.Check(ctx, key, option)
		check(t, err)
	}
	wantUsed(t, client, "daily", 1)
	if _, err := client.Refund(ctx, key); err != nil || nodetest.Used(t, client, "daily") != 0 {
		t.Errorf("the refund has not given one unit back: %v", err)
	}
	_, err := client.Charge(ctx, key, headroom.Cost(5))
	check(t, err)
	if done, err := client.Reset(ctx, key, "daily"); !done || nodetest.Used(t, client, "daily") != 0 {
		t.Errorf("the reset gives %v, %v", done, err)
	}
	d, err := client.Throttle(ctx, "k", "5/h", headroom.Param("algorithm", "fixed_window"), headroom.Cost(2))
	if err != nil || d.Limits[0].Remaining != 3 {
		t.Errorf("the throttle gives %+v, %v", d, err)
	}
	d, err = client.Throttle(ctx, "k", "5/h", headroom.Param("algorithm", "fixed_window"),
		headroom.Param("starts", "first_use"))
	if err != nil || d.Limits[0].ResetAfter != time.Hour {
		t.Errorf("the throttle from first use gives %+v, %v", d, err)
	}
	_, err = client.Check(ctx, key, headroom.Burst(1))
	wantError(t, err, headroom.ErrInvalidArgument)

	result, err := client.Call(ctx, "check", map[string]any{"attributes": key, "cost": 200, "id": nil})
	if fields, _ := result.(map[string]any); err != nil || fields["retry_after_ms"] != int64(-1) {
		t.Errorf("Call gives %v, %v", result, err)
	}
}

func TestOverrides(t *testing.T) {
	client, ctx := start(t, limits), t.Context()
	_, err := client.SetOverride(ctx, "daily", key, 7, headroom.TTL(time.Hour), headroom.Note("ticket 1"))
	check(t, err)
	o, err := client.Override(ctx, "daily", key)
	if err != nil || o.Amount != 7 || o.Note != "ticket 1" || o.State != "active" || o.TTL <= 0 || o.TTL > time.Hour {
		t.Errorf("got %+v, %v", o, err)
	}
	if usage, err := client.Usage(ctx, key); err != nil || usage[0].Limit != 7 || usage[0].Previous != nil {
		t.Errorf("the usage is %+v, %v", usage, err)
	}

	var items []any
	for i := range 1000 {
		items = append(items, map[string]any{"limit": "daily", "attributes": map[string]any{"api_key": i}, "amount": 1})
	}
	_, err = client.Call(ctx, "overrides.set_many", map[string]any{"items": items})
	check(t, err)
	var ids []string
	for o, err := range client.Overrides(ctx, "daily") {
		check(t, err)
		ids = append(ids, o.ID)
	}
	if slices.Sort(ids); len(ids) != 1001 || len(slices.Compact(ids)) != 1001 {
		t.Errorf("two pages list %d overrides, want 1001 different ones", len(ids))
	}

	if deleted, err := client.DeleteOverride(ctx, "daily", key); !deleted {
		t.Errorf("not deleted: %v", err)
	}
	_, err = client.Override(ctx, "daily", key)
	wantError(t, err, headroom.ErrNotFound)
}

func BenchmarkCheck(b *testing.B) {
	client := start(b, `limits: [{name: second, key: api_key, rate: 1G/s}]`)
	ctx := b.Context()
	decide := func() {
		if d, err := client.Check(ctx, key); !d.Allowed {
			b.Error(d, err)
		}
	}
	b.Run("serial", func(b *testing.B) {
		for range b.N {
			decide()
		}
	})
	b.Run("parallel", func(b *testing.B) {
		b.SetParallelism(32)
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				decide()
			}
		})
	})
}

func TestDegradedAnswerMovesToTheNextNode(t *testing.T) {
	node := nodetest.Start(t, limits)
	minority := nodetest.Filter(t, node, func(result map[string]any) { result["degraded"] = true })
	concurrently(16, func(int) { // Each client starts at a random node.
		client := nodetest.Client(t, headroom.Config{DisableDirect: true}, minority, node)
		for i := range 3 {
			if d, err := client.Check(t.Context(), key); err != nil || d.Degraded && i > 0 {
				t.Errorf("call %d gives %+v, %v", i, d, err)
			}
		}
	})
}

func TestDegradedAnswerDoesNotLeadBackToASilentNode(t *testing.T) {
	node := nodetest.Start(t, limits)
	silent := nodetest.NewRelay(t, node)
	silent.Hold.Lock()
	defer silent.Hold.Unlock()
	degraded := nodetest.Filter(t, node, func(result map[string]any) { result["degraded"] = true })
	client := nodetest.Client(t, headroom.Config{Timeout: 2 * time.Second, DisableDirect: true}, silent.Address, degraded)
	for range 4 {
		client.Check(t.Context(), key)
		time.Sleep(100 * time.Millisecond) // The client moves no more often.
	}
	if got := silent.Connections.Load(); got != 1 {
		t.Errorf("tried the silent node %d times, want once", got)
	}
}

func TestLifetimeQuotaHasNoWindow(t *testing.T) {
	d, err := start(t, "limits: [{name: credits, key: api_key, quota: 5/lifetime}]").Check(t.Context(), key)
	check(t, err)
	if len(d.Limits) != 1 || d.Limits[0].Window != 0 {
		t.Errorf("got %+v", d.Limits)
	}
}
