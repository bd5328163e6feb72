package gate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/bridge"
)

// A request may pass several gates, such as one for the server and one for its route. It pays each counter once, at
// the highest cost that a gate names.

// A payment is what a request has paid to a limit.
type payment struct {
	limit    headroom.Limit
	pass     *Pass
	at       time.Time
	replaced atomic.Bool // An inner gate checks the limit again.
}

// paid returns the payments that stand. A nil pass has none.
func (p *Pass) paid() []*payment {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.payments), func(m *payment) bool { return m.replaced.Load() })
}

// including returns d with the limits of these payments before its own.
func including(payments []*payment, d headroom.Decision) headroom.Decision {
	if len(payments) == 0 {
		return d
	}
	var limits []headroom.Limit
	for _, m := range payments {
		limits, d.Warning = append(limits, m.limit), d.Warning || d.Allowed && m.pass.Lease.Decision.Warning
	}
	d.Limits = append(limits, slices.DeleteFunc(slices.Clone(d.Limits), func(l headroom.Limit) bool {
		return find(payments, l.Name) != nil
	})...)
	return d
}

func find(payments []*payment, limit string) *payment {
	if i := slices.IndexFunc(payments, func(m *payment) bool { return m.limit.Name == limit }); i >= 0 {
		return payments[i]
	}
	return nil
}

// acquire charges the limits that the outer pass has not paid enough.
func (g *Gate) acquire(ctx context.Context, q *question, outer *Pass) (*headroom.Lease, error) {
	paid := outer.paid()
	if len(paid) == 0 {
		return g.client.Acquire(ctx, q.attributes, q.check(headroom.Limits(g.cfg.Limits...), headroom.MaxDelay(g.cfg.MaxDelay))...)
	}
	held, events := bridge.HoldEvents(ctx)
	lease, err := g.acquireRest(held, q, paid)
	if d, ok := denialOf(err); ok && d.Reason == headroom.ReasonRule && !d.Degraded {
		// It may be a require_limit rule, which the limits that are paid satisfy.
		if peek, _ := g.probe(ctx, q, headroom.Limits(namesOf(paid)...)); peek.Allowed && peek.Failure == nil {
			return asPaid(peek), nil
		}
	}
	events.Emit(ctx)
	return lease, err
}

func (g *Gate) acquireRest(ctx context.Context, q *question, paid []*payment) (*headroom.Lease, error) {
	probe, events := bridge.HoldEvents(ctx)
	peek, err := g.client.Check(probe, q.attributes, q.check(headroom.Limits(g.cfg.Limits...), headroom.Peek(), headroom.Cost(0))...)
	if err != nil || peek.Failure != nil || peek.Reason != "" {
		if events.Emit(ctx); err == nil && !peek.Allowed {
			err = &headroom.DeniedError{Decision: peek}
		}
		return &headroom.Lease{Decision: peek}, err
	}
	byPass := map[*Pass][]*payment{}
	for _, l := range peek.Limits {
		if m := find(paid, l.Name); m != nil {
			byPass[m.pass] = append(byPass[m.pass], m)
		}
	}
	for pass, payments := range byPass {
		g.reopen(ctx, payments, &pass.question, q)
	}
	var due []string
	for _, l := range peek.Limits {
		if m := find(paid, l.Name); m == nil || m.replaced.Load() {
			due = append(due, l.Name)
		}
	}
	if len(due) == 0 {
		return asPaid(peek), nil
	}
	return g.client.Acquire(ctx, q.attributes, q.check(headroom.Limits(due...), headroom.MaxDelay(g.cfg.MaxDelay))...)
}

// reopen marks those payments for an earlier question that do not cover q, and refunds them if they are on the same
// counter. Charging the difference instead would make a limit with a cost of its own count twice.
func (g *Gate) reopen(ctx context.Context, payments []*payment, earlier, q *question) {
	same, differs := g.sameCounters(ctx, namesOf(payments), earlier, q)
	mayCostMore := earlier.cost < q.cost || differs && earlier.cost == q.cost
	var refunds []string
	for _, m := range payments {
		if differs && !slices.ContainsFunc(same, func(l headroom.Limit) bool { return l.Name == m.limit.Name }) {
			m.replaced.Store(true)
		} else if mayCostMore && m.limit.Allowed && m.limit.Lease == "" && !m.replaced.Swap(true) {
			refunds = append(refunds, m.limit.Name)
		}
	}
	if len(refunds) == 0 {
		return
	}
	opts := append(earlier.adjustment(), headroom.Limits(refunds...), headroom.Age(time.Since(payments[0].at)),
		headroom.Param("delay_left_ms", 0)) // A bucket then keeps a turn that another call is booked behind.
	if _, err := g.client.Refund(ctx, earlier.attributes, opts...); err != nil && !errors.Is(err, context.Canceled) {
		g.log.Warn("cannot refund the cost of an outer middleware", err)
	}
}

// sameCounters reports whether these limits use an attribute that is new in q or has changed. If so, it returns those
// whose key has none of them.
func (g *Gate) sameCounters(ctx context.Context, limits []string, earlier, q *question) (same []headroom.Limit, differs bool) {
	rest := question{attributes: maps.Clone(earlier.attributes), invalid: map[string]string{}, paths: earlier.paths}
	for name := range q.attributes {
		if q.value(name) != earlier.value(name) {
			rest.invalid[name] = "it has changed"
			delete(rest.attributes, name)
		}
	}
	if len(rest.invalid) == 0 {
		return nil, false
	}
	if rest.invalid["path"] != "" {
		rest.paths = paths{}
	}
	if _, err := g.probe(ctx, &rest, headroom.Limits(limits...)); !errors.Is(err, headroom.ErrInvalidArgument) {
		return nil, false
	}
	rest.invalid = nil
	peek, _ := g.probe(ctx, &rest, headroom.Limits(limits...))
	return peek.Limits, true
}

// value returns that of an attribute. The path is the same on both sides of a mount.
func (q *question) value(name string) string {
	if name == "path" {
		return cmp.Or(q.paths.full, q.attributes[name])
	}
	return q.attributes[name]
}

// probe peeks, and does not tell the hook.
func (g *Gate) probe(ctx context.Context, q *question, limits headroom.Option) (headroom.Decision, error) {
	ctx, _ = bridge.HoldEvents(ctx)
	return g.client.Check(ctx, q.attributes, q.check(limits, headroom.Peek(), headroom.Cost(0))...)
}

func asPaid(peek headroom.Decision) *headroom.Lease {
	return &headroom.Lease{Decision: headroom.Decision{Allowed: true, Node: peek.Node, Region: peek.Region}}
}

func namesOf(payments []*payment) (names []string) {
	for _, m := range payments {
		names = append(names, m.limit.Name)
	}
	return names
}
