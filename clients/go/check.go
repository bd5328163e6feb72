package headroom

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"headroom.example/headroom/internal/wire"
)

// The waits that forward auth gives in the same cases.
const (
	retryAfterOutage = time.Second
	retryAfterFull   = 5 * time.Second
)

// Check decides a request, and charges it if it is admitted. The caller waits out the decision's Delay and releases its
// leases; [Client.Acquire] does both. Its options are [Cost], [Limits], [Peek], [ID], [MaxWait] and [MaxDelay].
func (c *Client) Check(ctx context.Context, attrs Attributes, opts ...Option) (Decision, error) {
	params := checkParams(attrs, opts...)
	return c.decide(ctx, "check", params, func(d Decision) { c.releaseUnwanted(params, d) })
}

// Throttle decides by a rate such as "10/m" that needs no configured limit. Its options are [Cost], [Burst], [Peek],
// [ID] and [MaxWait].
func (c *Client) Throttle(ctx context.Context, key, rate string, opts ...Option) (Decision, error) {
	return c.decide(ctx, "throttle", with(wire.Params{"key": key, "rate": rate}, opts...), nil)
}

// A Request is the arguments of one [Client.Check].
type Request struct {
	Attributes Attributes
	Options    []Option
}

// CheckMany decides up to 1,000 requests in one round trip, each on its own. If one is malformed, none is charged.
// If only some fail, it returns their errors joined, with a zero Decision in the place of each.
func (c *Client) CheckMany(ctx context.Context, requests []Request) ([]Decision, error) {
	if len(requests) == 0 {
		return nil, nil
	}
	params := make([]wire.Params, len(requests))
	for i, r := range requests {
		params[i] = checkParams(r.Attributes, r.Options...)
	}
	return run(ctx, c, func() ([]Decision, error) { return c.decideMany(params) }, func(decisions []Decision) {
		for i, d := range decisions {
			c.releaseUnwanted(params[i], d)
		}
	})
}

// decide calls undo with a decision that comes after ctx has ended.
func (c *Client) decide(ctx context.Context, method string, params wire.Params, undo func(Decision)) (Decision, error) {
	// A peek asks how things are now, and a caller's id may have an answer already.
	remembers := !c.cfg.DisableRememberedDenials && params["peek"] == nil && params["id"] == nil
	denials, asked := c.denials.Load(), time.Now()
	if remembers {
		if d, ok := denials.find(method, params, asked); ok {
			return d, nil
		}
	}
	return run(ctx, c, func() (Decision, error) {
		a, err := complete(c, method, params, readAnswer)
		if remembers {
			denials.add(method, params, a, asked, time.Now())
		}
		return c.applyFailMode(a.Decision, err)
	}, undo)
}

func (c *Client) decideMany(params []wire.Params) ([]Decision, error) {
	checks, items := make([]*request, len(params)), make([]any, len(params))
	for i := range params {
		checks[i] = c.region.newRequest("check", params[i])
		items[i] = checks[i].params
	}
	batch := c.region.newRequest("check_many", wire.Params{"requests": items})
	batch.repeatable = true // Each of its checks is.
	c.region.complete(batch)
	results, err := outcomeOf(batch, func(v *wire.Value) [][]byte {
		results := list((*wire.Value).Raw)(v)
		v.Require(len(results) == len(checks), "it has another number of decisions")
		return results
	})
	if err != nil {
		d, err := c.applyFailMode(Decision{}, err)
		if err != nil {
			return nil, err
		}
		return slices.Repeat([]Decision{d}, len(checks)), nil
	}
	var retries sync.WaitGroup
	for i, r := range checks {
		r.inDoubt, r.result = batch.inDoubt, results[i]
		errorText, _ := outcomeOf(r, field("error", (*wire.Value).Text))
		if r.answer(results[i], errorText); !r.done {
			retries.Add(1)
			go func() {
				defer retries.Done()
				c.region.complete(r)
			}()
		}
	}
	retries.Wait()
	decisions, errs := make([]Decision, len(checks)), make([]error, len(checks))
	for i, r := range checks {
		a, err := outcomeOf(r, readAnswer)
		decisions[i], errs[i] = c.applyFailMode(a.Decision, err)
	}
	return decisions, errors.Join(errs...)
}

// applyFailMode turns an outage into a decision. A full node is no outage, because end users can fill it.
func (c *Client) applyFailMode(d Decision, err error) (Decision, error) {
	if !errors.Is(err, ErrUnavailable) || c.cfg.Fail == FailError {
		return d, err
	}
	var e *Error
	switch {
	case errors.As(err, &e) && e.Code == CodeResourceExhausted:
		c.log.Warn("denying, because a node is full", err)
		return Decision{Reason: ReasonFull, RetryAfter: retryAfterFull}, nil
	case c.cfg.Fail == FailClosed:
		c.log.Warn("failing closed", err)
		return Decision{RetryAfter: retryAfterOutage, Degraded: true, Failure: err}, nil
	default:
		c.log.Warn("failing open", err)
		return Decision{Allowed: true, Degraded: true, Failure: err}, nil
	}
}

// releaseUnwanted frees the slots of a decision that nobody has received, unless its caller can ask for it again.
func (c *Client) releaseUnwanted(params wire.Params, d Decision) {
	if params["id"] == nil {
		c.releaseSlots(d)
	}
}
