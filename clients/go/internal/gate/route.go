package gate

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"headroom.example/headroom"
)

// Of returns the gate of a *headroomhttp.Limiter. That package sets it.
var Of func(limiter any) *Gate

// WarnOnce logs a mistake in the application's layout, with the first request that shows it.
func (g *Gate) WarnOnce(r *http.Request, mistake, cure string) {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	g.log.Once(mistake, "method", r.Method, "path", path, "cure", cure)
}

// WarnIfChecked is for a request that reaches a declaration of these limits, or of all if they are nil. It warns if the
// gate has already applied one of them to the request.
func (g *Gate) WarnIfChecked(r *http.Request, limits []string, cure string) {
	p, _ := r.Context().Value(g.nodes).(*Pass)
	for ; p != nil && p.target == r.RequestURI; p = p.Outer {
		if earlier := p.question.limits; p.gate == g && (earlier == nil || limits == nil || overlap(earlier, g.limitsWith(limits))) {
			g.WarnOnce(r, "a request was checked before it reached its route's declaration, so the default plan can deny a "+
				"paying customer, and an exempt route is limited", cure)
			return
		}
	}
}

// limitsWith returns the limits that apply to a route that names these. With nil, all do.
func (g *Gate) limitsWith(limits []string) []string {
	if limits == nil {
		return g.cfg.Limits
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.cfg.Limits, limits))))
}

// Identify joins the attributes that two functions give, either of which may be nil. The inner one's count last.
func Identify[R any](r R, outer, inner func(R) (headroom.Attributes, bool)) (attrs headroom.Attributes, check bool) {
	if check = true; outer != nil {
		attrs, check = outer(r)
	}
	if inner == nil || !check {
		return attrs, check
	}
	more, check := inner(r)
	all := headroom.Attributes{}
	maps.Copy(all, attrs)
	maps.Copy(all, more)
	return all, check
}

// Cost returns the cost that a route declares, or else the limiter's.
func Cost[R any](r R, fixed int64, ofRoute, ofLimiter func(R) int64) int64 {
	switch {
	case ofRoute != nil:
		return ofRoute(r)
	case fixed != 0:
		return fixed
	case ofLimiter != nil:
		return ofLimiter(r)
	}
	return 1
}
