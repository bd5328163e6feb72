package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
)

type command struct {
	Call             string
	Attributes       headroom.Attributes
	Cost             int64
	Status           int
	ID               string
	AgeMS            int64  `json:"age_ms"`
	TimeoutMS        int64  `json:"timeout_ms"`
	CancelAfterMS    *int64 `json:"cancel_after_ms"`
	Estimate, Actual amounts
	Name, Rate       string
	Calls            int
	WorkMS           int64 `json:"work_ms"`
}

// amounts are a number, or a map of them.
type amounts struct {
	units  int64
	byName map[string]int64
}

func (a *amounts) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		return json.Unmarshal(text, &a.byName)
	}
	return json.Unmarshal(text, &a.units)
}

type output = map[string]any

type agent struct {
	client      *headroom.Client
	lease       *headroom.Lease
	reservation *headroom.Reservation
	waiters     []waiter

	mu     sync.Mutex
	events []output
}

type waiter struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func runAgent(cfg headroom.Config) {
	a := agent{events: []output{}}
	cfg.OnEvent = a.record
	a.client = must(headroom.New(cfg))
	defer a.client.Close()
	for commands := json.NewDecoder(os.Stdin); commands.More(); {
		c := command{Cost: 1}
		if err := commands.Decode(&c); err != nil {
			log.Fatal(err)
		}
		out, err := a.do(context.Background(), c)
		var denied *headroom.DeniedError
		var failed *headroom.Error
		switch {
		case errors.As(err, &denied):
			out = output{"allowed": false}
		case errors.Is(err, context.Canceled):
			out = output{"cancelled": true}
		case err == nil, errors.Is(err, headroom.ErrSettled), errors.Is(err, headroom.ErrUnavailable):
		case errors.As(err, &failed):
			out = output{"error": failed.Code, "message": failed.Message}
		default:
			log.Fatal(err)
		}
		json.NewEncoder(os.Stdout).Encode(out)
	}
}

func (a *agent) do(ctx context.Context, c command) (output, error) {
	switch c.Call {
	case "check":
		d, err := a.client.Check(ctx, c.Attributes, headroom.Cost(c.Cost))
		return describe(d), err
	case "charge":
		done, err := a.client.Charge(ctx, c.Attributes, headroom.Cost(c.Cost))
		return output{"done": done}, err
	case "refund":
		done, err := a.client.Refund(ctx, c.Attributes, headroom.Cost(c.Cost))
		return output{"done": done}, err
	case "report":
		if c.ID != "" {
			return output{}, a.client.ReportWith(ctx, c.Attributes, c.Status, headroom.Cost(c.Cost), headroom.ID(c.ID), headroom.Age(millis(c.AgeMS)))
		}
		return output{}, a.client.Report(ctx, c.Attributes, c.Status)
	case "lease":
		lease, err := a.client.Acquire(ctx, c.Attributes)
		a.lease = cmp.Or(lease, a.lease)
		return output{"allowed": true}, err
	case "lost":
		select {
		case <-a.lease.Lost():
			return output{"lost": true}, nil
		default:
			return output{"lost": false}, nil
		}
	case "release":
		a.lease.Release()
		return output{}, nil
	case "wait":
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if c.CancelAfterMS != nil {
			time.AfterFunc(millis(*c.CancelAfterMS), cancel)
		}
		d, err := a.client.Wait(ctx, c.Attributes, headroom.MaxWait(millis(c.TimeoutMS)))
		return describe(d), err
	case "waiters":
		a.startWaiters(ctx, c)
		return output{}, nil
	case "cancel_waiters":
		a.cancelWaiters(c.Calls)
		return output{}, nil
	case "reserve":
		reservation, err := a.reserve(ctx, c)
		a.reservation = cmp.Or(reservation, a.reservation)
		return output{"allowed": true}, err
	case "settle":
		settle := func() error { return a.reservation.Settle(c.Actual.units) }
		if c.Actual.byName != nil {
			settle = func() error { return a.reservation.SettleAmounts(c.Actual.byName) }
		}
		if err := settle(); err != nil {
			return output{"done": false}, err
		}
		return output{"done": true}, nil
	case "cancel":
		return output{}, a.reservation.Cancel()
	case "reserve_and_fail":
		reservation, err := a.reserve(ctx, c)
		if err == nil {
			reservation.Run(ctx, func(context.Context) error { return errors.New("as asked") })
		}
		return output{}, err
	case "throttle":
		d, err := a.client.Throttle(ctx, c.Name, c.Rate)
		header := http.Header{}
		headroomhttp.AddHeaders(header, d)
		return output{"allowed": d.Allowed, "policy": header.Get("RateLimit-Policy")}, err
	case "flood":
		return a.flood(ctx, c), nil
	case "events":
		a.mu.Lock()
		defer a.mu.Unlock()
		events := a.events
		a.events = []output{}
		return output{"events": events}, nil
	}
	return nil, errors.New("no call " + c.Call)
}

func (a *agent) reserve(ctx context.Context, c command) (*headroom.Reservation, error) {
	if c.Estimate.byName != nil {
		return a.client.ReserveAmounts(ctx, c.Attributes, c.Estimate.byName)
	}
	return a.client.Reserve(ctx, c.Attributes, c.Estimate.units)
}

func (a *agent) startWaiters(ctx context.Context, c command) {
	for range c.Calls {
		ctx, cancel := context.WithCancel(ctx)
		w := waiter{cancel, make(chan struct{})}
		a.waiters = append(a.waiters, w)
		go func() {
			defer close(w.done)
			a.client.Wait(ctx, c.Attributes, headroom.MaxWait(millis(c.TimeoutMS)))
		}()
	}
}

func (a *agent) cancelWaiters(count int) {
	for ; count > 0 && len(a.waiters) > 0; a.waiters = a.waiters[1:] {
		select {
		case <-a.waiters[0].done:
		default:
			a.waiters[0].cancel()
			<-a.waiters[0].done
			count--
		}
	}
}

func (a *agent) flood(ctx context.Context, c command) output {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var allowed, failed atomic.Int64
	var calls sync.WaitGroup
	for range c.Calls {
		calls.Go(func() {
			d, err := a.client.Check(ctx, c.Attributes)
			if err != nil || d.Failure != nil {
				failed.Add(1)
			}
			if d.Allowed {
				allowed.Add(1)
				for start := time.Now(); time.Since(start) < millis(c.WorkMS); {
				}
			}
		})
	}
	calls.Wait()
	return output{"allowed": allowed.Load(), "failed": failed.Load()}
}

func (a *agent) record(_ context.Context, e headroom.Event) {
	event := output{"method": e.Method, "allowed": nil, "error": nil}
	if e.Decision != nil {
		event["allowed"] = e.Decision.Allowed
	}
	if failed, ok := errors.AsType[*headroom.Error](e.Error); ok {
		event["error"] = failed.Code
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, event)
}

func describe(d headroom.Decision) output {
	remaining := map[string]int64{}
	for _, l := range d.Limits {
		remaining[l.Name] = l.Remaining
	}
	return output{
		"allowed": d.Allowed, "failed": d.Failure != nil, "degraded": d.Degraded, "remembered": d.Remembered, "refundable": d.Refundable,
		"node": d.Node, "decided_by": d.DecidedBy, "remaining": remaining,
	}
}
