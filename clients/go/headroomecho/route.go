package headroomecho

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// A Route is what a route or group declares of its requests. Its fields are those of [headroomhttp.Route].
type Route struct {
	Cost     int64
	CostOf   func(echo.Context) int64
	Limits   []string
	Identify func(echo.Context) (attrs headroom.Attributes, check bool)
}

// Limit returns a middleware that declares a route or group. The check is made at a request's last declaration, so it
// sees the authentication before that. Limit panics if the route has a bad name.
func (l *Limiter) Limit(route Route) echo.MiddlewareFunc {
	if err := gate.CheckLimits(route.Limits); err != nil {
		panic(err)
	}
	return (&declaration{limiter: l, route: route}).middleware
}

// Exempt returns a middleware that leaves the requests of a route or group unchecked.
func (l *Limiter) Exempt() echo.MiddlewareFunc {
	return (&declaration{limiter: l, isExempt: true}).middleware
}

// Use makes the limiter check each request of e. Call it before you add the routes.
func (l *Limiter) Use(e *echo.Echo) {
	type key struct{ host, method, path string }
	lasts, earlier := map[key]*declaration{}, e.OnAddRouteHandler
	e.OnAddRouteHandler = func(host string, route echo.Route, handler echo.HandlerFunc, chain []echo.MiddlewareFunc) {
		if lasts[key{host, route.Method, route.Path}] = l.lastOf(chain); earlier != nil {
			earlier(host, route, handler, chain)
		}
	}
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			k := key{c.Request().Host, c.Request().Method, c.Path()}
			if e.Routers()[k.host] == nil {
				k.host = ""
			}
			last, ok := lasts[k]
			if !ok {
				last = lasts[key{k.host, echo.RouteNotFound, k.path}]
			}
			if last == nil {
				return l.serve(c, c.Response(), Route{}, next)
			}
			return l.await(c, last, next)
		}
	})
}

// A visit is a request on its way to the declaration that will check it.
type visit struct {
	last  *declaration
	route Route // Of those that it has passed.
}

func (l *Limiter) visitKey() string { return fmt.Sprintf("headroom %p", l) }

// await leaves the check to last. A request that ends before it gets there, as in authentication, is checked then.
func (l *Limiter) await(c echo.Context, last *declaration, next echo.HandlerFunc) error {
	v := &visit{last: last}
	c.Set(l.visitKey(), v)
	if last.isExempt {
		return next(c)
	}
	response := c.Response()
	kept := slices.Collect(maps.Keys(response.Header()))
	response.Before(func() {
		if v.take() {
			l.checkAnswer(c, response, kept)
		}
	})
	err := next(c)
	if !v.take() {
		return err
	}
	var w http.ResponseWriter = c.Response()
	if c.Response().Committed { // Other middleware has replaced the response.
		w = discard{}
	}
	return l.serve(c, w, Route{}, func(c echo.Context) error {
		if c.Response().Committed {
			report(c, c.Response().Status)
		}
		return err
	})
}

// take reports whether the request is still to be checked. If so, that is now up to the caller.
func (v *visit) take() bool {
	isDue := v.last != nil
	v.last = nil
	return isDue
}

// checkAnswer checks a request whose answer is about to be written. A refusal takes the place of that answer, and of its
// headers except the kept ones.
func (l *Limiter) checkAnswer(c echo.Context, answer *echo.Response, kept []string) {
	own := slices.Collect(maps.Keys(answer.Header()))
	refusal := echo.NewResponse(answer.Writer, c.Echo())
	refusal.Before(func() {
		for _, name := range own {
			if name != echo.HeaderContentType && !slices.Contains(kept, name) {
				refusal.Header().Del(name)
			}
		}
	})
	_ = l.serve(c, refusal, Route{}, func(c echo.Context) error {
		report(c, answer.Status)
		return nil
	})
	if refusal.Committed {
		answer.Status, answer.Writer = refusal.Status, discard{}
	}
}

func report(c echo.Context, status int) {
	if pass := gate.PassOf(c.Request().Context()); pass != nil && pass.TakeReport() {
		pass.Report(status, gate.HasHungUp(c.Request().Context().Err()))
	}
}

type declaration struct {
	limiter  *Limiter
	route    Route
	isExempt bool
}

// middleware makes a check of its own if the declaration was not foreseen, as a second instance does.
func (d *declaration) middleware(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if p, ok := c.(*probe); ok {
			p.found = d
			return nil
		}
		v, _ := c.Get(d.limiter.visitKey()).(*visit)
		v = cmp.Or(v, &visit{})
		if v.route = join(v.route, d.route); v.last == d {
			v.last = nil
		}
		if v.last != nil || d.isExempt {
			return next(c)
		}
		return d.limiter.serve(c, c.Response(), v.route, next)
	}
}

// A probe asks a middleware for its declaration. Functions have no other identity than their code.
type probe struct {
	echo.Context
	found *declaration
}

func (l *Limiter) lastOf(chain []echo.MiddlewareFunc) *declaration {
	for _, m := range slices.Backward(chain) {
		var p probe
		if reflect.ValueOf(m).Pointer() == reflect.ValueOf(l.Exempt()).Pointer() && m(nil)(&p) == nil && p.found.limiter == l {
			return p.found
		}
	}
	return nil
}

func join(outer, inner Route) Route {
	all := inner
	if inner.Cost == 0 && inner.CostOf == nil {
		all.Cost, all.CostOf = outer.Cost, outer.CostOf
	}
	all.Limits = slices.Concat(outer.Limits, inner.Limits)
	all.Identify = func(c echo.Context) (headroom.Attributes, bool) {
		return gate.Identify(c, outer.Identify, inner.Identify)
	}
	return all
}

type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) WriteHeader(int)             {}
func (discard) Flush()                      {}
