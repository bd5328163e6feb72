package headroom

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"headroom.example/headroom/internal/wire"
)

// The bounds of the protocol.
const (
	maxUnits   = 1<<53 - 1
	maxAmounts = 32
)

// ownCost names the amount that is the request's cost, and no attribute.
const ownCost = ""

// A Reservation is an admitted request that was charged an estimate. Unless it is settled, the estimate stays charged,
// and its slots expire.
type Reservation struct {
	Decision Decision

	ctx        context.Context // For events. It never ends.
	lease      *Lease
	estimates  map[string]int64
	hasAmounts bool        // It is from ReserveAmounts.
	adjustment wire.Params // What a charge or refund repeats of the check.
	settled    atomic.Bool
}

// Reserve charges an estimate of a cost that is known only after the work, such as an LLM's tokens, and waits out the
// delay. It returns a [*DeniedError] if the estimate does not fit. If ctx ends first, it gives the units back.
//
// The estimate is the request's cost, or with [CostFrom] the value of an attribute. The other options are [Limits],
// [MaxWait] and [MaxDelay]. A strict cap cannot go into debt, so estimate an upper bound for it.
func (c *Client) Reserve(ctx context.Context, attrs Attributes, estimate int64, opts ...Option) (*Reservation, error) {
	params := checkParams(attrs, opts...)
	name, isAttribute := params["cost_from"].(string)
	if isAttribute && name == ownCost {
		return nil, invalidArgument("CostFrom needs the name of an attribute")
	}
	delete(params, "cost_from")
	return c.reserve(ctx, params, &Reservation{estimates: map[string]int64{name: estimate}})
}

// ReserveAmounts is [Client.Reserve] with estimates for several attributes, for limits such as
// "cost: {sum: {input: 3, output: 15}}". Settle it with [Reservation.SettleAmounts].
func (c *Client) ReserveAmounts(ctx context.Context, attrs Attributes, estimates map[string]int64, opts ...Option) (*Reservation, error) {
	params := checkParams(attrs, opts...)
	if params["cost_from"] != nil {
		return nil, invalidArgument("ReserveAmounts does not take CostFrom")
	}
	if _, lacksName := estimates[ownCost]; lacksName || len(estimates) == 0 || len(estimates) > maxAmounts {
		return nil, invalidArgument(fmt.Sprintf("the estimates must name 1 to %d attributes", maxAmounts))
	}
	return c.reserve(ctx, params, &Reservation{estimates: maps.Clone(estimates), hasAmounts: true})
}

func (c *Client) reserve(ctx context.Context, params wire.Params, r *Reservation) (*Reservation, error) {
	if params["id"] != nil || params["peek"] != nil || params["cost"] != nil {
		return nil, invalidArgument("Reserve takes none of ID, Peek and Cost")
	}
	for name, estimate := range r.estimates {
		if err := checkUnits("the estimate", estimate); err != nil {
			return nil, err
		}
		if name == ownCost {
			params["cost"] = estimate
		} else {
			params["attributes"].(map[string]string)[name] = strconv.FormatInt(estimate, 10)
		}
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
	r.Decision, r.ctx, r.lease = d, context.WithoutCancel(ctx), c.newLease(d)
	r.adjustment = pick(params, "attributes", "full_path", "limits")
	if _, err := c.awaitTurn(ctx, params, d, math.MaxInt64); err != nil {
		return nil, err
	}
	return r, nil
}

// Settle charges or refunds the difference between the actual cost and the estimate, and releases the slots. Only the
// first call does so; later ones return [ErrSettled]. It takes no context, because work that was cancelled must be
// paid for too. If the reservation has failed open, nothing is booked, and Settle returns the decision's Failure.
// Log the error rather than return it, or work that has succeeded fails whenever the nodes are down.
func (r *Reservation) Settle(actual int64) error {
	if r.hasAmounts {
		return invalidArgument("a reservation of ReserveAmounts is settled by SettleAmounts")
	}
	return r.settle(r.allAt(actual))
}

// SettleAmounts is [Reservation.Settle] for [Client.ReserveAmounts]. Attributes that it leaves out keep their estimates.
func (r *Reservation) SettleAmounts(actual map[string]int64) error {
	if !r.hasAmounts {
		return invalidArgument("a reservation of Reserve is settled by Settle")
	}
	return r.settle(actual)
}

// Cancel settles with nothing, for work that has cost nothing. Limits that count requests still count this one.
func (r *Reservation) Cancel() error { return r.settle(r.allAt(0)) }

// Run calls work, renews the slots meanwhile, and releases them afterwards. It returns the error of work.
//
// Unless work has settled or cancelled, the estimate stands, also after an error or a panic: a stream that its reader
// closes near the end has failed, and has cost almost all.
func (r *Reservation) Run(ctx context.Context, work func(context.Context) error) error {
	r.lease.startRenewing()
	defer r.settle(nil)
	return work(ctx)
}

func (r *Reservation) allAt(units int64) map[string]int64 {
	amounts := map[string]int64{}
	for name := range r.estimates {
		amounts[name] = units
	}
	return amounts
}

func (r *Reservation) settle(actual map[string]int64) error {
	var rose, fell bool
	var difference []Option
	changed := wire.Params{}
	for name, units := range actual {
		estimate, ok := r.estimates[name]
		if !ok {
			return invalidArgument(fmt.Sprintf("the reservation has no estimate for %q", name))
		}
		if err := checkUnits("the actual cost", units); err != nil {
			return err
		}
		if units != estimate {
			changed[name], rose, fell = units, rose || units > estimate, fell || units < estimate
			difference = []Option{Param("settle", true), Cost(max(units-estimate, estimate-units))}
			if name != ownCost {
				difference = append(difference, CostFrom(name))
			}
		}
	}
	if len(changed) > 1 { // Older nodes take only the form for one amount.
		difference = []Option{{"actual", changed}}
	}
	if r.settled.Swap(true) {
		return ErrSettled
	}
	defer r.lease.Release()
	if r.Decision.Failure != nil && !maps.Equal(actual, r.allAt(0)) {
		return r.Decision.Failure
	}
	if len(r.Decision.Limits) == 0 || len(changed) == 0 {
		return nil
	}
	// The node adjusts each limit in one of the two calls. Attributes can change a price, so they need both.
	send := func(hasMoved bool, call func(wire.Params) error) error {
		if hasMoved {
			return call(with(maps.Clone(r.adjustment), difference...))
		}
		if changed[ownCost] != nil {
			return nil
		}
		err := call(with(maps.Clone(r.adjustment), Option{"actual", changed}))
		if failed, ok := errors.AsType[*Error](err); ok && failed.unknownKey == "actual" {
			return nil
		}
		return err
	}
	return join(send(rose, r.charge), send(fell, r.refund))
}

func (r *Reservation) refund(params wire.Params) error {
	return r.adjust("refund", params, Age(time.Since(r.lease.granted)))
}

func (r *Reservation) charge(params wire.Params) error {
	err := r.adjust("charge", params)
	// A strict cap refuses the charge. The other limits still get it.
	others := r.Decision.limitNames(func(l Limit) bool { return !l.Strict })
	if errors.Is(err, ErrInvalidArgument) && 0 < len(others) && len(others) < len(r.Decision.Limits) {
		return errors.Join(err, r.adjust("charge", params, Limits(others...)))
	}
	return err
}

func (r *Reservation) adjust(method string, params wire.Params, opts ...Option) error {
	_, err := call(r.ctx, r.lease.client, method, with(maps.Clone(params), opts...), (*wire.Value).Raw)
	return err
}

// join is errors.Join, but returns a single error as it is.
func join(a, b error) error {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return errors.Join(a, b)
}

func checkUnits(what string, units int64) error {
	if units < 0 || units > maxUnits {
		return invalidArgument(what + " must be from 0 to 2^53 - 1, not " + strconv.FormatInt(units, 10))
	}
	return nil
}
