package gate

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/bridge"
)

// A request may pass several gates, such as one for the server and one for its route. It pays each limit once, at the
// highest cost that a gate names.

// A payment is what a request has paid to a limit.
type payment struct {
	limit    headroom.Limit
	pass     *Pass
	at       time.Time
	refunded atomic.Bool
}

// paid returns the payments that stand. A nil pass has none.
func (p *Pass) paid() []*payment {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.payments), func(m *payment) bool { return m.refunded.Load() })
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
	limits, maxDelay := headroom.Limits(g.cfg.Limits...), headroom.MaxDelay(g.cfg.MaxDelay)
	paid := outer.paid()
	if len(paid) == 0 {
		return g.client.Acquire(ctx, q.attributes, q.check(limits, maxDelay)...)
	}
	probe, events := bridge.HoldEvents(ctx)
	peek, err := g.client.Check(probe, q.attributes, q.check(limits, headroom.Peek(), headroom.Cost(0))...)
	if err != nil || peek.Failure != nil || peek.Reason != "" {
		if events.Emit(ctx); err == nil && !peek.Allowed {
			err = &headroom.DeniedError{Decision: peek}
		}
		return &headroom.Lease{Decision: peek}, err
	}
	var due []string
	underpaid := map[*Pass][]string{}
	for _, l := range peek.Limits {
		m := find(paid, l.Name)
		if m != nil && (m.pass.question.cost >= q.cost || m.limit.Lease != "") {
			continue
		}
		if due = append(due, l.Name); m != nil && !m.refunded.Swap(true) {
			underpaid[m.pass] = append(underpaid[m.pass], l.Name)
		}
	}
	// Charging the difference instead would make a limit with a cost of its own count twice.
	for pass, names := range underpaid {
		opts := append(pass.question.adjustment(), headroom.Limits(names...), headroom.Age(time.Since(find(paid, names[0]).at)))
		if _, err := g.client.Refund(ctx, pass.question.attributes, opts...); err != nil && !errors.Is(err, context.Canceled) {
			g.log.Warn("cannot refund the cost of an outer middleware", err)
		}
	}
	if len(due) == 0 {
		return &headroom.Lease{Decision: headroom.Decision{Allowed: true, Node: peek.Node, Region: peek.Region}}, nil
	}
	return g.client.Acquire(ctx, q.attributes, q.check(headroom.Limits(due...), maxDelay)...)
}
