package headroom

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"time"

	"headroom.example/headroom/internal/wire"
)

const (
	minWaitPause = 10 * time.Millisecond
	maxSlotPause = 100 * time.Millisecond // A slot may be freed at any moment.
)

// Wait blocks until a request may go ahead, and returns the decision that admits it. Callers take turns at a bucket,
// and ask other limits again when they have room.
//
// It returns a [*DeniedError] as soon as it is clear that the turn would come after the deadline of ctx, or after
// [MaxWait]. If ctx ends first, it gives the request's units back, but for a turn that others are behind. Its other options are [Cost] and [Limits]. The
// caller releases the decision's leases.
func (c *Client) Wait(ctx context.Context, attrs Attributes, opts ...Option) (Decision, error) {
	params := checkParams(attrs, opts...)
	if params["id"] != nil || params["peek"] != nil {
		return Decision{}, invalidArgument("Wait takes neither ID nor Peek")
	}
	if err := c.enter(); err != nil {
		return Decision{}, err
	}
	defer c.calls.Done()
	timeLeft := waitBudget(ctx, params["max_wait_ms"])
	delete(params, "max_wait_ms")
	giveBack := func(d Decision) { c.giveBack(params, d, time.Now()) }

	for bound := MaxWait; ; {
		left, asked := timeLeft(), time.Now()
		check := with(maps.Clone(params), bound(left))
		a, err := c.ask(ctx, "check", check, giveBack)
		if errors.Is(err, ErrInvalidArgument) && check["max_wait_ms"] != nil {
			bound = MaxDelay // A bucket that is a strict cap cannot book turns.
			continue
		}
		if c.emitDecision(ctx, "check", check, asked, a, err); err != nil {
			return Decision{}, err
		}
		if a.Allowed {
			return c.awaitTurn(ctx, params, a.Decision, left)
		}
		d := c.withTimeUntilTokens(ctx, params, a.Decision)
		pause := d.pause()
		if d.RetryAfter < 0 || pause > timeLeft() {
			return Decision{}, &DeniedError{d}
		}
		if err := c.sleep(ctx, pause); err != nil {
			return Decision{}, err
		}
	}
}

// waitBudget returns a function that tells how much longer Wait may take.
func waitBudget(ctx context.Context, maxWaitMillis any) func() time.Duration {
	started, budget := time.Now(), time.Duration(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok {
		budget = deadline.Sub(started)
	}
	if ms, ok := maxWaitMillis.(int64); ok {
		budget = min(budget, time.Duration(ms)*time.Millisecond)
	}
	return func() time.Duration { return budget - time.Since(started) }
}

// awaitTurn waits out the delay of an admitted request, or gives its units back. Only an older node exceeds the bound.
func (c *Client) awaitTurn(ctx context.Context, params wire.Params, d Decision, bound time.Duration) (Decision, error) {
	var err error
	admitted := time.Now()
	if d.Delay > max(bound, 0) {
		err = &DeniedError{Decision{RetryAfter: d.Delay, DecidedBy: d.DecidedBy, Node: d.Node, Region: d.Region}}
	} else if err = c.sleep(ctx, d.Delay); err == nil {
		return d, nil
	}
	c.cleanUp(func() { c.giveBack(params, d, admitted) })
	return Decision{}, err
}

// withTimeUntilTokens replaces the denial of a bucket, which tells only when the delay will be short enough.
func (c *Client) withTimeUntilTokens(ctx context.Context, params wire.Params, d Decision) Decision {
	if d.limitNames(func(l Limit) bool { return l.denies() && l.Refills }) == nil {
		return d
	}
	peek, err := c.ask(ctx, "check", with(maps.Clone(params), Peek(), MaxDelay(0)), nil)
	if err != nil || peek.Allowed || peek.Failure != nil {
		return d
	}
	return peek.Decision
}

// pause returns the time to wait before a denied request is sent again.
func (d Decision) pause() time.Duration {
	denying := d.limitNames(Limit.denies)
	slots := d.limitNames(func(l Limit) bool { return l.denies() && l.Window == 0 && l.ResetAfter >= 0 })
	if len(denying) > 0 && len(slots) == len(denying) {
		return max(min(d.RetryAfter, maxSlotPause), minWaitPause)
	}
	return max(d.RetryAfter, minWaitPause)
}

func (l Limit) denies() bool { return !l.Allowed && !l.Shadow }

// giveBack undoes the check with these params. It runs within run or cleanUp.
func (c *Client) giveBack(params wire.Params, d Decision, admitted time.Time) {
	if !d.Allowed {
		return
	}
	c.releaseSlots(d)
	refund := func(limits []string, opt Option) {
		if len(limits) > 0 {
			p := with(pick(params, "attributes", "full_path"), Option{"cost", cmp.Or(params["cost"], any(1))}, Limits(limits...), opt)
			c.undo("refund", p, "cannot give units back")
		}
	}
	// A bucket gives a turn back only if nobody is behind it. With an age, its refill would swallow the refund.
	delayLeft := millis(d.Delay - time.Since(admitted) + time.Millisecond - 1)
	refund(d.limitNames(func(l Limit) bool { return l.Refills }), Param("delay_left_ms", delayLeft))
	refund(d.limitNames(func(l Limit) bool { return !l.Refills && l.Lease == "" }), Age(time.Since(admitted)))
}
