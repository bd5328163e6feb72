package gate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
)

// maxReportWait is how long a response waits for its report, so that a penalty holds for the end user's next request.
const maxReportWait = 100 * time.Millisecond

// A Pass is an admitted request. Its holder releases it.
type Pass struct {
	Decision headroom.Decision // With the limits of the outer passes.
	Header   http.Header       // For the response.
	Outer    *Pass             // That of the last gate with the same nodes that has admitted this request, if any.

	gate         *Gate
	ctx          context.Context // The request's.
	target       string
	question     question
	leases       []*headroom.Lease
	payments     []*payment // One for each limit of those.
	xRateLimit   bool
	asked        time.Time // When its check began.
	owesReport   atomic.Bool
	tellsOutcome atomic.Bool // To breakers and penalties. Of a request's passes, only one does.
	hasInner     atomic.Bool
	superseded   atomic.Bool
	usualStatus  atomic.Int32 // That of an inner gate's refusal, if OnRefusal may have changed it.
}

// HoldsSlots reports whether the pass has anything to release.
func (p *Pass) HoldsSlots() bool {
	return slices.ContainsFunc(p.leases, func(l *headroom.Lease) bool { return l.Lost() != nil })
}

// Release frees the slots. Further calls do nothing.
func (p *Pass) Release() {
	for _, l := range p.leases {
		l.Release()
	}
}

// IsSuperseded reports whether an inner gate has made headers that take the place of Header.
func (p *Pass) IsSuperseded() bool { return p.superseded.Load() }

func (p *Pass) supersede() *Pass {
	if p != nil {
		p.superseded.Store(true)
	}
	return p
}

// TakeReport reports whether the outcome is still to be reported. If so, that is now up to the caller.
func (p *Pass) TakeReport() bool { return p.owesReport.Swap(false) }

// Report tells the request's outcome to breakers and penalties, and has what the pass has paid refunded by refund_on,
// unless the end user has hung up. Zero is no outcome.
func (p *Pass) Report(status int, hasHungUp bool) {
	if status == 0 {
		return
	}
	status = cmp.Or(int(p.usualStatus.Load()), status)
	ctx, client := context.WithoutCancel(p.ctx), p.gate.client
	var reports sync.WaitGroup
	send := func(call func() error) {
		reports.Go(func() {
			if err := call(); err != nil {
				p.gate.log.Warn("cannot report an outcome", err)
			}
		})
	}
	if p.tellsOutcome.Load() {
		send(func() error { return client.ReportWith(ctx, p.allAttributes(), status, p.outcomeOptions()...) })
	}
	outcome := headroom.Param("status", status)
	if status == headroom.StatusTimeout {
		outcome = headroom.Param("status", "timeout")
	}
	for q, spent := range byQuestion(p.payments, func(m *payment) bool {
		return !hasHungUp && m.lease.Decision.Refundable && m.limit.Lease == "" && !m.returned.Swap(true)
	}) {
		send(func() error {
			_, err := client.Refund(ctx, q.attributes, append(q.adjustment(), outcome, headroom.Limits(namesOf(spent)...),
				headroom.Age(time.Since(p.asked)+time.Millisecond))...)
			return err
		})
	}
	done := make(chan struct{})
	go func() {
		reports.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(maxReportWait):
	}
}

func (p *Pass) outcomeOptions() (opts []headroom.Option) {
	if p.question.paths.full != "" {
		opts = append(opts, headroom.Param("full_path", p.question.paths.full))
	}
	// A plain report could refund a limit that was not charged, or that gets a refund of its own.
	if p.Outer != nil || p.hasInner.Load() || p.question.limits != nil || p.Decision.Degraded || p.Decision.Refundable {
		opts = append(opts, headroom.Cost(0))
	}
	return opts
}

// HasHungUp reports whether the error of an HTTP request's context says that the end user has left.
func HasHungUp(err error) bool { return errors.Is(err, context.Canceled) }

func (p *Pass) allAttributes() map[string]string {
	if p == nil {
		return map[string]string{}
	}
	attributes := p.Outer.allAttributes()
	maps.Copy(attributes, p.question.attributes)
	return attributes
}

// Outcome returns what to report for an HTTP status, given the error of the request's context when the handler ended, or
// 0 for nothing. End users must not be able to open a breaker by hanging up, which makes handlers fail, nor to escape a
// penalty.
func Outcome(err error, status int) int {
	switch {
	case err == nil || status < http.StatusInternalServerError:
		return status
	case HasHungUp(err):
		return 0
	default:
		return headroom.StatusTimeout
	}
}

type (
	lastPass     struct{}
	passForNodes string
)

type passContext struct {
	context.Context
	pass *Pass
}

func (c passContext) Value(key any) any {
	if nodes, ok := key.(passForNodes); key == (lastPass{}) || ok && nodes == c.pass.gate.nodes {
		return c.pass
	}
	return c.Context.Value(key)
}

// NewContext returns a context that carries the pass.
func (p *Pass) NewContext(ctx context.Context) context.Context { return passContext{ctx, p} }

// PassOf returns the last pass of NewContext, or nil.
func PassOf(ctx context.Context) *Pass {
	p, _ := ctx.Value(lastPass{}).(*Pass)
	return p
}

// FromContext returns the decision of that pass.
func FromContext(ctx context.Context) (headroom.Decision, bool) {
	if p := PassOf(ctx); p != nil {
		return p.Decision, true
	}
	return headroom.Decision{}, false
}
