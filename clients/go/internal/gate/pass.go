package gate

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/bridge"
)

// maxReportWait is how long a response waits for its report, so that a penalty holds for the end user's next request.
const maxReportWait = 100 * time.Millisecond

// A Pass is an admitted request. Its holder releases it.
type Pass struct {
	Decision headroom.Decision // With the limits of the outer passes.
	Header   http.Header       // For the response.
	Outer    *Pass             // That of the last gate with the same nodes that has admitted this request, if any.

	gate       *Gate
	ctx        context.Context // The request's.
	target     string
	question   question
	leases     []*headroom.Lease
	payments   []*payment // One for each limit of those.
	xRateLimit bool
	owesReport atomic.Bool
	superseded atomic.Bool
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

// Report reports the request's outcome, with the attributes of all gates that it has passed. Zero is no outcome.
func (p *Pass) Report(status int) {
	if status == 0 {
		return
	}
	attributes := p.allAttributes()
	if len(attributes) == 0 {
		attributes[bridge.NoAttributes] = "true"
	}
	params := map[string]any{"attributes": attributes, "status": status}
	if status == headroom.StatusTimeout {
		params["status"] = "timeout"
	}
	if p.question.paths.full != "" {
		params["full_path"] = p.question.paths.full
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if _, err := p.gate.client.Call(context.WithoutCancel(p.ctx), "report", params); err != nil {
			p.gate.log.Warn("cannot report an outcome", err)
		}
	}()
	select {
	case <-done:
	case <-time.After(maxReportWait):
	}
}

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
	case errors.Is(err, context.Canceled):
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
