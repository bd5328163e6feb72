package headroom

import (
	"context"
	"errors"
	"maps"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"headroom.example/headroom/internal/wire"
)

// maxUnits is the highest cost that the protocol carries.
const maxUnits = 1<<53 - 1

// A Reservation is an admitted request that was charged an estimate. Unless it is settled, the estimate stays charged,
// and its slots expire.
type Reservation struct {
	Decision Decision

	lease      *Lease
	estimate   int64
	adjustment wire.Params // The charge or refund, but for its cost.
	settled    atomic.Bool
}

// Reserve charges an estimate of a cost that is known only after the work, such as an LLM's tokens, and waits out the
// delay. It returns a [*DeniedError] if the estimate does not fit. If ctx ends first, it gives the units back.
//
// The estimate is the request's cost, or with [CostFrom] the value of an attribute. The other options are [Limits],
// [MaxWait] and [MaxDelay]. A strict cap cannot go into debt, so estimate an upper bound for it.
func (c *Client) Reserve(ctx context.Context, attrs Attributes, estimate int64, opts ...Option) (*Reservation, error) {
	params := checkParams(attrs, opts...)
	if params["id"] != nil || params["peek"] != nil || params["cost"] != nil {
		return nil, invalidArgument("Reserve takes none of ID, Peek and Cost")
	}
	if err := checkUnits("the estimate", estimate); err != nil {
		return nil, err
	}
	adjustment := wire.Params{"attributes": params["attributes"], "limits": params["limits"], "settle": true}
	if name, ok := params["cost_from"].(string); ok {
		params["attributes"].(map[string]string)[name] = strconv.FormatInt(estimate, 10)
		adjustment["cost_from"] = name
		delete(params, "cost_from")
	} else {
		params["cost"] = estimate
	}

	if err := c.enter(); err != nil {
		return nil, err
	}
	defer c.calls.Done()
	d, err := c.decide(ctx, "check", params, func(d Decision) { c.giveBack(params, d, time.Now()) })
	if err != nil {
		return nil, err
	}
	if !d.Allowed {
		return nil, &DeniedError{d}
	}
	r := &Reservation{Decision: d, lease: c.newLease(d), estimate: estimate, adjustment: adjustment}
	if _, err := c.awaitTurn(ctx, params, d, math.MaxInt64); err != nil {
		return nil, err
	}
	return r, nil
}

// Settle charges or refunds the difference between the actual cost and the estimate, and releases the slots. Only the
// first call does so; later ones return [ErrSettled]. It takes no context, because work that was cancelled must be
// paid for too.
func (r *Reservation) Settle(actual int64) error {
	if err := checkUnits("the actual cost", actual); err != nil {
		return err
	}
	if r.settled.Swap(true) {
		return ErrSettled
	}
	defer r.lease.Release()
	switch {
	case actual == r.estimate || len(r.Decision.Limits) == 0:
		return nil
	case actual < r.estimate:
		return r.adjust("refund", Cost(r.estimate-actual), Age(time.Since(r.lease.granted)))
	}
	err := r.adjust("charge", Cost(actual-r.estimate))
	// A strict cap refuses the charge. The other limits still get it.
	others := r.Decision.limitNames(func(l Limit) bool { return !l.Strict })
	if errors.Is(err, ErrInvalidArgument) && 0 < len(others) && len(others) < len(r.Decision.Limits) {
		return errors.Join(err, r.adjust("charge", Cost(actual-r.estimate), Limits(others...)))
	}
	return err
}

// Run calls work, and renews the slots meanwhile. Unless work has called [Reservation.Settle], Run then settles: with 0
// if work returned an error or panicked, and with the estimate if it succeeded or ctx has ended, so that an end user
// who hangs up does not get the work for free. It returns the error of work.
func (r *Reservation) Run(ctx context.Context, work func(context.Context) error) error {
	r.lease.startRenewing()
	succeeded := false
	defer func() {
		var actual int64
		if succeeded || ctx.Err() != nil {
			actual = r.estimate
		}
		if err := r.Settle(actual); err != nil && !errors.Is(err, ErrSettled) {
			r.lease.client.log.Warn("cannot settle a reservation", err)
		}
	}()
	err := work(ctx)
	succeeded = err == nil
	return err
}

func (r *Reservation) adjust(method string, opts ...Option) error {
	_, err := call(context.Background(), r.lease.client, method, with(maps.Clone(r.adjustment), opts...), (*wire.Value).Raw)
	return err
}

func checkUnits(what string, units int64) error {
	if units < 0 || units > maxUnits {
		return invalidArgument(what + " must be from 0 to 2^53 - 1, not " + strconv.FormatInt(units, 10))
	}
	return nil
}
