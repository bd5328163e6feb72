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
// the highest cost that a gate names, and nothing if one refuses it.

// A payment is what a request has paid to a limit.
type payment struct {
	limit    headroom.Limit
	question *question
	lease    *headroom.Lease
	at       time.Time
	replaced atomic.Bool // An inner gate checks the limit again, maybe for another key.
	returned atomic.Bool
}

// add notes a check that has admitted the request.
func (p *Pass) add(q *question, lease *headroom.Lease) {
	p.leases = append(p.leases, lease)
	charged := time.Now().Add(-lease.Decision.Delay)
	for _, l := range lease.Decision.Limits {
		p.payments = append(p.payments, &payment{limit: l, question: q, lease: lease, at: charged})
	}
}

// paymentsThat returns those of the pass and its outer ones that were not given back. A nil pass has none.
func (p *Pass) paymentsThat(match func(*payment) bool) []*payment {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(append(p.Outer.paymentsThat(match), p.payments...), func(m *payment) bool {
		return m.returned.Load() || !match(m)
	})
}

// paid returns the latest payment to each limit.
func (p *Pass) paid() []*payment {
	return p.paymentsThat(func(m *payment) bool { return !m.replaced.Load() })
}

// including returns d with the limits of these payments before its own.
func including(payments []*payment, d headroom.Decision) headroom.Decision {
	if len(payments) == 0 {
		return d
	}
	var limits []headroom.Limit
	for _, m := range payments {
		limits, d.Warning = append(limits, m.limit), d.Warning || d.Allowed && m.lease.Decision.Warning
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

// acquire charges the limits that the outer passes have not paid enough.
func (g *Gate) acquire(ctx context.Context, p *Pass) (*headroom.Lease, error) {
	q, paid := &p.question, p.paid()
	if len(paid) == 0 {
		return g.take(ctx, q, q.limits)
	}
	held, events := bridge.HoldEvents(ctx)
	lease, err := g.acquireRest(held, p, paid)
	if d, ok := denialOf(err); ok && d.Reason == headroom.ReasonRule && !d.Degraded {
		// It may be a require_limit rule, which the limits that are paid satisfy.
		if peek, _ := g.probe(ctx, q, headroom.Limits(namesOf(paid)...)); peek.Allowed && peek.Failure == nil {
			return asPaid(peek), nil
		}
	}
	events.Emit(ctx)
	return lease, err
}

func (g *Gate) take(ctx context.Context, q *question, limits []string) (*headroom.Lease, error) {
	return g.client.Acquire(ctx, q.attributes, q.check(headroom.Limits(limits...), headroom.MaxDelay(g.cfg.MaxDelay))...)
}

func (g *Gate) acquireRest(ctx context.Context, p *Pass, paid []*payment) (*headroom.Lease, error) {
	q := &p.question
	if q.limits != nil && !overlap(q.limits, namesOf(paid)) {
		return g.take(ctx, q, q.limits)
	}
	probe, events := bridge.HoldEvents(ctx)
	peek, err := g.client.Check(probe, q.attributes, q.check(headroom.Limits(q.limits...), headroom.Peek(), headroom.Cost(0))...)
	if err != nil || peek.Failure != nil || peek.Reason != "" {
		if events.Emit(ctx); err == nil && !peek.Allowed {
			err = &headroom.DeniedError{Decision: peek}
		}
		return &headroom.Lease{Decision: peek}, err
	}
	for earlier, payments := range byQuestion(paid, func(m *payment) bool { return hasLimit(peek.Limits, m) }) {
		if err := g.reopen(ctx, p, payments, earlier); err != nil {
			return nil, err
		}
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
	return g.take(ctx, q, due)
}

// reopen marks those payments for an earlier question that do not cover that of p, and gives them back if they are on
// the same counter. Charging the difference instead would make a limit with a cost of its own count twice. The slots that
// share a lease with them are taken again, which may be refused.
func (g *Gate) reopen(ctx context.Context, p *Pass, payments []*payment, earlier *question) error {
	q := &p.question
	same, differs := g.sameCounters(ctx, namesOf(payments), earlier, q)
	mayCostMore := earlier.cost < q.cost || differs && earlier.cost == q.cost
	var back []*payment
	for _, m := range payments {
		if differs && !hasLimit(same, m) {
			m.replaced.Store(true)
		} else if mayCostMore {
			m.replaced.Store(true)
			back = append(back, m)
		}
	}
	others := p.paymentsThat(func(m *payment) bool {
		return m.limit.Lease != "" && !slices.Contains(back, m) &&
			slices.ContainsFunc(back, func(b *payment) bool { return b.limit.Lease == m.limit.Lease })
	})
	g.giveBack(ctx, append(back, others...))
	if len(others) == 0 {
		return nil
	}
	quiet, _ := bridge.HoldEvents(ctx)
	lease, err := g.take(quiet, earlier, namesOf(others))
	if err == nil {
		p.add(earlier, lease)
	}
	return err
}

// undo follows a refusal. An outer gate that names only other limits has made a check of its own, as by address before
// authentication, and that still counts.
func (g *Gate) undo(ctx context.Context, p *Pass) {
	g.giveBack(ctx, p.Outer.paymentsThat(func(m *payment) bool {
		return m.question.limits == nil || overlap(m.question.limits, p.question.limits)
	}))
}

func (g *Gate) giveBack(ctx context.Context, payments []*payment) {
	ctx = context.WithoutCancel(ctx)
	var errs []error
	var released []string
	payments = slices.DeleteFunc(payments, func(m *payment) bool { return m.returned.Swap(true) })
	for _, m := range payments {
		if id := m.limit.Lease; id != "" && !slices.Contains(released, id) {
			_, err := g.client.Release(ctx, id)
			errs, released = append(errs, err), append(released, id)
		}
	}
	for q, spent := range byQuestion(payments, func(m *payment) bool { return m.limit.Lease == "" }) {
		_, err := g.client.Refund(ctx, q.attributes, append(q.adjustment(), headroom.Limits(namesOf(spent)...),
			headroom.Age(time.Since(spent[0].at)),
			headroom.Param("delay_left_ms", 0))...) // A bucket then keeps a turn that another call is booked behind.
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		g.log.Warn("cannot refund the cost of an outer middleware", err)
	}
}

func byQuestion(payments []*payment, match func(*payment) bool) map[*question][]*payment {
	groups := map[*question][]*payment{}
	for _, m := range payments {
		if match(m) {
			groups[m.question] = append(groups[m.question], m)
		}
	}
	return groups
}

func hasLimit(limits []headroom.Limit, m *payment) bool {
	return slices.ContainsFunc(limits, func(l headroom.Limit) bool { return l.Name == m.limit.Name })
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// sameCounters reports whether these limits use an attribute that is new in q or has changed. If so, it returns those
// whose key has none of them. Only a node's answer shows that a counter is the same: without one, they all differ.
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
	if peek, err := g.probe(ctx, &rest, headroom.Limits(limits...)); !errors.Is(err, headroom.ErrInvalidArgument) {
		return nil, err != nil || peek.Failure != nil || peek.Reason == headroom.ReasonFull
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
