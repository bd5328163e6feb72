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
	started := time.Now()
	results, err := run(ctx, c, func() ([]result, error) { return c.decideMany(params) }, func(results []result) {
		for i, r := range results {
			c.releaseUnwanted(params[i], r.Decision)
		}
	})
	if err != nil {
		for _, p := range params {
			c.emitFailure(ctx, "check", p, started, err)
		}
		return nil, err
	}
	decisions, errs := make([]Decision, len(results)), make([]error, len(results))
	for i, r := range results {
		c.emitDecision(ctx, "check", params[i], started, r.answer, r.err)
		decisions[i], errs[i] = r.Decision, r.err
	}
	return decisions, errors.Join(errs...)
}

// A result is that of one check of a batch.
type result struct {
	answer
	err error
}

// decide calls undo with a decision that comes after ctx has ended.
func (c *Client) decide(ctx context.Context, method string, params wire.Params, undo func(Decision)) (Decision, error) {
	started := time.Now()
	a, err := c.ask(ctx, method, params, undo)
	c.emitDecision(ctx, method, params, started, a, err)
	return a.Decision, err
}

// ask is decide without an event.
func (c *Client) ask(ctx context.Context, method string, params wire.Params, undo func(Decision)) (answer, error) {
	// A peek asks how things are now, and a caller's id may have an answer already.
	remembers := !c.cfg.DisableRememberedDenials && params["peek"] == nil && params["id"] == nil
	denials, asked := c.denials.Load(), time.Now()
	if remembers {
		if d, ok := denials.find(method, params, asked); ok {
			return answer{Decision: d}, nil
		}
	}
	return run(ctx, c, func() (answer, error) {
		r := c.region.newRequest(method, params)
		c.region.complete(r)
		a, err := c.answerTo(r)
		if remembers {
			denials.add(method, params, a, asked, time.Now())
		}
		return a, err
	}, func(a answer) {
		if undo != nil {
			undo(a.Decision)
		}
	})
}

// answerTo returns the decision for a request that is complete.
func (c *Client) answerTo(r *request) (answer, error) {
	a, err := outcomeOf(r, readAnswer)
	if err != nil {
		return c.applyFailMode(err)
	}
	if a.Refundable {
		c.region.sendReportCostsFrom(time.Time{})
	}
	if a.Degraded {
		c.region.avoid(r.node)
	}
	return a, nil
}

func (c *Client) decideMany(params []wire.Params) ([]result, error) {
	checks, items := make([]*request, len(params)), make([]any, len(params))
	for i := range params {
		checks[i] = c.region.newRequest("check", params[i])
		items[i] = checks[i].params
	}
	batch := c.region.newRequest("check_many", wire.Params{"requests": items})
	batch.repeatable = true // Each of its checks is.
	c.region.complete(batch)
	encoded, err := outcomeOf(batch, func(v *wire.Value) [][]byte {
		results := list((*wire.Value).Raw)(v)
		v.Require(len(results) == len(checks), "it has another number of decisions")
		return results
	})
	if err != nil {
		a, err := c.applyFailMode(err)
		if err != nil {
			return nil, err
		}
		return slices.Repeat([]result{{answer: a}}, len(checks)), nil
	}
	var retries sync.WaitGroup
	for i, r := range checks {
		r.inDoubt, r.node, r.result = batch.inDoubt, batch.node, encoded[i]
		errorText, _ := outcomeOf(r, field("error", (*wire.Value).Text))
		if r.answer(encoded[i], errorText); !r.done {
			retries.Go(func() {
				c.region.complete(r)
			})
		}
	}
	retries.Wait()
	results := make([]result, len(checks))
	for i, r := range checks {
		results[i].answer, results[i].err = c.answerTo(r)
	}
	return results, nil
}

// applyFailMode turns an outage into a decision. A full node is no outage, because end users can fill it.
func (c *Client) applyFailMode(err error) (answer, error) {
	if !errors.Is(err, ErrUnavailable) || c.cfg.Fail == FailError {
		return answer{}, err
	}
	var e *Error
	a := answer{cause: err}
	switch {
	case errors.As(err, &e) && e.Code == CodeResourceExhausted:
		c.log.Warn("denying, because a node is full", err)
		a.Decision = Decision{Reason: ReasonFull, RetryAfter: retryAfterFull}
	case c.cfg.Fail == FailClosed:
		c.log.Warn("failing closed", err)
		a.Decision = Decision{RetryAfter: retryAfterOutage, Degraded: true, Failure: err}
	default:
		c.log.Warn("failing open", err)
		a.Decision = Decision{Allowed: true, Degraded: true, Failure: err}
	}
	return a, nil
}

// releaseUnwanted frees the slots of a decision that nobody has received, unless its caller can ask for it again.
func (c *Client) releaseUnwanted(params wire.Params, d Decision) {
	if params["id"] == nil {
		c.releaseSlots(d)
	}
}
