package headroom

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"headroom.example/headroom/internal/wire"
)

const (
	minRenewalInterval = 10 * time.Millisecond

	// A limit resets when its last lease expires. That is the new one, unless the ttl was lowered just now. So the first
	// renewal comes early, and learns the ttl.
	maxFirstTTL = 3 * time.Second
)

// A Lease is an admitted request, with the concurrency slots that it holds, if any.
type Lease struct {
	Decision Decision

	client   *Client
	granted  time.Time
	slots    []Limit // One for each lease of the decision.
	lost     chan struct{}
	released chan struct{}

	lose, release sync.Once
}

// Acquire checks a request and waits out its delay, or returns a [*DeniedError]. It renews the request's slots until
// [Lease.Release]; ctx bounds only Acquire itself. Its options are those of [Client.Check].
func (c *Client) Acquire(ctx context.Context, attrs Attributes, opts ...Option) (*Lease, error) {
	d, err := c.Check(ctx, attrs, opts...)
	if err != nil {
		return nil, err
	}
	if !d.Allowed {
		return nil, &DeniedError{d}
	}
	l := c.newLease(d)
	l.startRenewing()
	if err := c.sleep(ctx, d.Delay); err != nil {
		l.Release()
		return nil, err
	}
	return l, nil
}

func (c *Client) newLease(d Decision) *Lease {
	l := &Lease{Decision: d, client: c, granted: time.Now(), slots: d.slots()}
	if len(l.slots) > 0 {
		l.lost, l.released = make(chan struct{}), make(chan struct{})
	}
	return l
}

// Lost returns a channel that is closed if slots expire or are taken away before the release, so that others may have
// them. It is nil if the lease holds no slots.
func (l *Lease) Lost() <-chan struct{} { return l.lost }

// Release frees the slots. Further calls do nothing. If it fails, it logs why, and the slots expire.
func (l *Lease) Release() {
	if len(l.slots) > 0 {
		l.release.Do(func() {
			close(l.released)
			if l.client.enter() == nil {
				defer l.client.calls.Done()
				l.client.cleanUp(func() { l.client.releaseSlots(Decision{Limits: l.slots}) })
			}
		})
	}
}

func (l *Lease) startRenewing() {
	for _, slot := range l.slots {
		go l.renew(slot)
	}
}

func (l *Lease) renew(slot Limit) {
	expiry := time.AfterFunc(slot.ResetAfter-time.Since(l.granted), l.markLost)
	defer expiry.Stop()
	ttl, asked := min(slot.ResetAfter, maxFirstTTL), l.granted
	for {
		select {
		case <-l.released:
			return
		case <-time.After(max(time.Until(asked.Add(ttl/3)), minRenewalInterval)):
		}
		asked = time.Now()
		switch left, err := l.client.Renew(context.Background(), slot.Lease); {
		case err == nil && left > 0:
			ttl = left
			expiry.Reset(time.Until(asked.Add(ttl)))
		case err == nil || errors.Is(err, ErrClosed):
			l.markLost()
			return
		default:
			l.client.log.Warn("cannot renew a lease", err)
		}
	}
}

func (l *Lease) markLost() {
	select {
	case <-l.released:
	default:
		l.lose.Do(func() { close(l.lost) })
	}
}

// releaseSlots runs within run or cleanUp.
func (c *Client) releaseSlots(d Decision) {
	for _, slot := range d.slots() {
		c.undo("release", wire.Params{"lease": slot.Lease}, "cannot release a lease")
	}
}

// slots returns one limit for each lease. Of limits that share a lease, it is the one that resets first.
func (d Decision) slots() (slots []Limit) {
	for _, l := range d.Limits {
		if i := slices.IndexFunc(slots, func(s Limit) bool { return s.Lease == l.Lease }); i >= 0 {
			slots[i].ResetAfter = min(slots[i].ResetAfter, l.ResetAfter)
		} else if l.Lease != "" {
			slots = append(slots, l)
		}
	}
	return slots
}
