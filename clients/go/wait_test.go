package headroom_test

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

func TestWaitKnowsTheDeadlineOfItsContext(t *testing.T) {
	client := start(t, `limits: [{name: hourly, key: api_key, rate: 1/h}]`)
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Minute)
	defer cancel()
	_, err := client.Wait(ctx, key)
	check(t, err)
	_, err = client.Wait(ctx, key)
	if denied, ok := errors.AsType[*headroom.DeniedError](err); !ok || denied.Decision.RetryAfter < 50*time.Minute {
		t.Errorf("got %v, want a denial with the time until the next token", err)
	}
	wantUsed(t, client, "hourly", 1)
}

func TestCloseGivesBackTheUnitsOfAWait(t *testing.T) {
	for want, cancels := range map[error]bool{context.Canceled: true, headroom.ErrClosed: false} {
		node := nodetest.Start(t, `limits: [{name: daily, key: api_key, rate: 1/d}]`)
		client, observer := nodetest.Client(t, headroom.Config{}, node), nodetest.Client(t, headroom.Config{}, node)
		_, err := client.Check(t.Context(), key)
		check(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		errs := make(chan error, 1)
		go func() {
			_, err := client.Wait(ctx, key)
			errs <- err
		}()
		nodetest.Eventually(t, "Wait has its turn", func() bool { return nodetest.Used(t, observer, "daily") == 2 })
		if cancels {
			cancel()
		}
		client.Close()
		wantUsed(t, observer, "daily", 1)
		nodetest.Eventually(t, "Wait returns", func() bool { return len(errs) > 0 })
		wantError(t, <-errs, want)
	}
}

func TestWaitGetsASlotThatIsFreed(t *testing.T) {
	relay := nodetest.NewRelay(t, nodetest.Start(t, limits))
	client := nodetest.Client(t, headroom.Config{}, relay.Address)
	lease, err := client.Acquire(t.Context(), slot)
	check(t, err)
	errs := make(chan error)
	go func() {
		_, err := client.Wait(t.Context(), slot, headroom.MaxWait(nodetest.Patience))
		errs <- err
	}()
	nodetest.Eventually(t, "Wait has asked again", func() bool { return relay.Reads.Load() >= 3 })
	lease.Release()
	check(t, <-errs)
	wantUsed(t, client, "slots", 1)
}

func TestSettleCountsOnce(t *testing.T) {
	client := start(t, limits)
	r, err := client.Reserve(t.Context(), slot, 10)
	check(t, err)
	wantError(t, r.Settle(-1), headroom.ErrInvalidArgument)
	var settled atomic.Int64
	concurrently(8, func(int) {
		if err := r.Settle(25); err == nil {
			settled.Add(1)
		} else {
			wantError(t, err, headroom.ErrSettled)
		}
	})
	if settled.Load() != 1 {
		t.Errorf("settled %d times", settled.Load())
	}
	wantUsed(t, client, "daily", 25)
	wantUsed(t, client, "slots", 0)
}

func TestSettleOfAnAttributeLeavesOtherLimitsAlone(t *testing.T) {
	client := start(t, `
limits:
  - {name: requests, key: api_key, rate: 100/d, algorithm: sliding_log}
  - {name: tokens, key: api_key, rate: 100/d, algorithm: sliding_log, cost: {from: tokens}}
`)
	r, err := client.Reserve(t.Context(), key, 10, headroom.CostFrom("tokens"))
	check(t, err)
	check(t, r.Settle(4))
	wantUsed(t, client, "requests", 1)
	wantUsed(t, client, "tokens", 4)
	if len(key) != 1 {
		t.Errorf("the caller's attributes have become %v", key)
	}
}

func TestRunSettles(t *testing.T) {
	for name, test := range map[string]struct {
		work func(r *headroom.Reservation, cancel func()) error
		want int64
	}{
		"success":          {func(*headroom.Reservation, func()) error { return nil }, 10},
		"error":            {func(*headroom.Reservation, func()) error { return io.EOF }, 10},
		"panic":            {func(*headroom.Reservation, func()) error { panic(io.EOF) }, 10},
		"cancelled":        {func(_ *headroom.Reservation, cancel func()) error { cancel(); return io.EOF }, 10},
		"Cancel":           {func(r *headroom.Reservation, _ func()) error { r.Cancel(); return io.EOF }, 0},
		"settled and fail": {func(r *headroom.Reservation, _ func()) error { r.Settle(3); return io.EOF }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			client := start(t, limits)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r, err := client.Reserve(ctx, slot, 10)
			check(t, err)
			defer func() {
				if panicked := recover() != nil; panicked != (name == "panic") {
					t.Errorf("panicked: %v", panicked)
				}
				wantUsed(t, client, "daily", test.want)
				wantUsed(t, client, "slots", 0)
			}()
			if err := r.Run(ctx, func(context.Context) error { return test.work(r, cancel) }); name != "success" {
				wantError(t, err, io.EOF)
			}
		})
	}
}

const pricedLimits = `
limits:
  - {name: requests, key: api_key, rate: 100/d, algorithm: sliding_log}
  - {name: input, key: api_key, rate: 1000/d, algorithm: sliding_log, cost: {from: input}}
  - {name: money, key: api_key, rate: 10000/d, algorithm: sliding_log, cost: {sum: {input: 3, output: 15}}}
`

type amounts = map[string]int64

func TestSettleAmounts(t *testing.T) {
	for name, test := range map[string]struct {
		actual       amounts // Nil cancels.
		input, money int64
	}{
		"both rise":           {amounts{"input": 20, "output": 60}, 20, 960},
		"one rises one falls": {amounts{"input": 20, "output": 5}, 20, 135},
		"one is left out":     {amounts{"output": 5}, 10, 105},
		"cancelled":           {nil, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			client := start(t, pricedLimits)
			r, err := client.ReserveAmounts(t.Context(), key, amounts{"input": 10, "output": 50})
			check(t, err)
			wantUsed(t, client, "money", 780)
			for _, err := range []error{r.Settle(1), r.SettleAmounts(amounts{"other": 1}), r.SettleAmounts(amounts{"input": -1})} {
				wantError(t, err, headroom.ErrInvalidArgument)
			}
			if test.actual == nil {
				check(t, r.Cancel())
			} else {
				check(t, r.SettleAmounts(test.actual))
			}
			wantError(t, r.Cancel(), headroom.ErrSettled)
			wantUsed(t, client, "requests", 1)
			wantUsed(t, client, "input", test.input)
			wantUsed(t, client, "money", test.money)
		})
	}
}

func TestOlderNodeSettlesOneAmountOnly(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Filter(t, nodetest.Start(t, pricedLimits), nil, "actual"))
	settle := func(actual amounts) error {
		r, err := client.ReserveAmounts(t.Context(), key, amounts{"input": 10, "output": 50})
		check(t, err)
		return r.SettleAmounts(actual)
	}
	check(t, settle(amounts{"input": 4, "output": 50}))
	wantError(t, settle(amounts{"input": 4, "output": 5}), headroom.ErrInvalidArgument)
	wantUsed(t, client, "input", 14)
}
