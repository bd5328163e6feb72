package headroomecho

import (
	"cmp"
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

const cureOfEarlyCheck = "call Use before you add the routes, and give routes and groups the declarations just as Limit " +
	"and Exempt have returned them; or leave Use out, and give each route one declaration"

// Limit returns a middleware that checks the requests of a route or group. Put it after authentication. After
// [Limiter.Use], only a request's last declaration checks it, with all of them joined. Limit panics if the route has a bad name.
func (l *Limiter) Limit(route Route) echo.MiddlewareFunc {
	if err := gate.CheckLimits(route.Limits); err != nil {
		panic(err)
	}
	return (&declaration{limiter: l, route: route}).middleware
}

// Exempt returns a middleware that leaves the requests of a route or group unchecked. A request that earlier middleware
// refuses is still checked. So is one that it answers for a route that matches any path, such as "/*".
func (l *Limiter) Exempt() echo.MiddlewareFunc {
	return (&declaration{limiter: l, isExempt: true}).middleware
}

// Use makes the limiter check each request of e. Call it before you add the routes.
//
// A route without a declaration is checked at this place among the middleware of e, so before any later authentication.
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
		if v.isRefused { // Middleware has passed on a request that it had answered.
			return nil
		}
		if v.last != nil {
			return next(c)
		}
		if d.isExempt {
			d.limiter.gate.WarnIfChecked(c.Request(), nil, cureOfEarlyCheck)
			return next(c)
		}
		d.limiter.gate.WarnIfChecked(c.Request(), v.route.Limits, cureOfEarlyCheck)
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
