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

const cureOfEarlyCheck = "put Limit on each declared route, and this limiter's Handler only around the other routes, or " +
	"directly around the ServeMux that has the declarations; in front of them, use a second limiter that names other Limits"

// Handler checks each request. If next is a [http.ServeMux], it leaves the check to a handler that is registered there
// just as [Limiter.Limit] or [Limiter.Exempt] has returned it.
//
// It cannot see declarations behind anything else, such as another router, [http.StripPrefix], authentication or a tracer.
// It checks their requests as if nothing were declared, and the limiter logs a warning once.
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
	return l.declare(route.Limits, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.serve(w, r, &route, next) }))
}

// Exempt returns a handler whose requests [Limiter.Handler] does not check.
func (l *Limiter) Exempt(next http.Handler) http.Handler { return l.declare(nil, next) }

func (l *Limiter) declare(limits []string, next http.Handler) http.Handler {
	l.hasRoutes.Store(true)
	return &declared{l, limits, next}
}

type declared struct {
	limiter *Limiter
	limits  []string
	next    http.Handler
}

func (d *declared) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.limiter.gate.WarnIfChecked(r, d.limits, cureOfEarlyCheck)
	d.next.ServeHTTP(w, r)
}

func (l *Limiter) isDeclared(h http.Handler, r *http.Request) bool {
	if mux, ok := h.(*http.ServeMux); ok {
		h, _ = mux.Handler(r)
		return l.isDeclared(h, r)
	}
	d, ok := h.(*declared)
	return ok && d.limiter == l
}
