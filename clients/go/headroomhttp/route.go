package headroomhttp

import (
	"net/http"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// A Route is what a route declares of its requests.
type Route struct {
	// Cost, unless it is 0, or CostOf takes the place of the limiter's cost.
	Cost   int64
	CostOf func(*http.Request) int64

	// Limits names the only limits that apply, beside those that the limiter names.
	Limits []string

	// Identify adds to the attributes of [Config.Identify].
	Identify func(*http.Request) (attrs headroom.Attributes, check bool)
}

// Handler checks each request. If next is a [http.ServeMux], it leaves the check to a handler that is registered there
// just as [Limiter.Limit] or [Limiter.Exempt] has returned it.
func (l *Limiter) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.hasRoutes.Load() && l.isDeclared(next, r) {
			next.ServeHTTP(w, r)
		} else {
			l.serve(w, r, &Route{}, next)
		}
	})
}

// Limit returns a handler that checks its requests as the route declares. It panics if the route has a bad name.
func (l *Limiter) Limit(route Route, next http.Handler) http.Handler {
	if err := gate.CheckLimits(route.Limits); err != nil {
		panic(err)
	}
	return l.Exempt(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.serve(w, r, &route, next) }))
}

// Exempt returns a handler whose requests [Limiter.Handler] does not check.
func (l *Limiter) Exempt(next http.Handler) http.Handler {
	l.hasRoutes.Store(true)
	return &declared{next, l}
}

type declared struct {
	http.Handler
	limiter *Limiter
}

func (l *Limiter) isDeclared(h http.Handler, r *http.Request) bool {
	if mux, ok := h.(*http.ServeMux); ok {
		h, _ = mux.Handler(r)
		return l.isDeclared(h, r)
	}
	d, ok := h.(*declared)
	return ok && d.limiter == l
}
