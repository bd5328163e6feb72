package headroomecho

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom/internal/gate"
)

// A visit is a request on its way to the declaration that will check it.
type visit struct {
	last      *declaration
	route     Route // Of those that it has passed.
	isRefused bool  // By a check on the way.
}

func (l *Limiter) visitKey() string { return fmt.Sprintf("headroom %p", l) }

// await leaves the check to last. A request that ends before it gets there, as in authentication, is checked then.
func (l *Limiter) await(c echo.Context, last *declaration, next echo.HandlerFunc) error {
	v := &visit{last: last}
	c.Set(l.visitKey(), v)
	response, lifetime := c.Response(), c.Request().Context()
	kept := slices.Collect(maps.Keys(response.Header()))
	response.Before(func() {
		if l.takeCheck(c, v, response.Status >= http.StatusBadRequest) {
			defer setLifetime(c, lifetime)()
			v.isRefused = l.checkAnswer(c, response, kept)
		}
	})
	err := next(c)
	if l.takeCheck(c, v, err != nil || c.Response().Status >= http.StatusBadRequest) {
		defer setLifetime(c, lifetime)()
		l.checkEnded(c, err)
	}
	return err // Also after a refusal, or outer middleware would take the request for a success.
}

// setLifetime makes the request's context end with ctx, and keeps its values. Middleware such as ContextTimeout leaves a
// cancelled context behind, with which no check could be made.
func setLifetime(c echo.Context, ctx context.Context) (restore func()) {
	r := c.Request()
	c.SetRequest(r.WithContext(withValues{ctx, context.WithoutCancel(r.Context())}))
	return func() { c.SetRequest(r) }
}

type withValues struct {
	context.Context
	values context.Context
}

func (c withValues) Value(key any) any { return c.values.Value(key) }

// takeCheck is for a request that has got its answer. It reports whether the request is still to be checked. If so, that is
// now up to the caller.
func (l *Limiter) takeCheck(c echo.Context, v *visit, hasFailed bool) bool {
	last := v.last
	if v.last = nil; last == nil {
		return false
	}
	if hasFailed || c.Request().Method == http.MethodOptions {
		return true
	}
	if last.isExempt && !matchesAnyPath(c.Path()) {
		return false
	}
	if c.Response().Status < http.StatusMultipleChoices {
		l.gate.WarnOnce(c.Request(), "middleware has served a request before its route's declaration, so the check came after the work",
			"make that middleware a route with its own declaration, or install it before Use if its requests are free")
	}
	return true
}

// matchesAnyPath reports whether a route also gets the paths that middleware serves without a route.
func matchesAnyPath(route string) bool {
	return strings.HasPrefix(route, "/*") || strings.HasPrefix(route, "/:")
}

// checkEnded checks a request whose middleware has returned err, and has written nothing to the response that await saw.
func (l *Limiter) checkEnded(c echo.Context, err error) {
	response := c.Response()
	wasCommitted := response.Committed // Other middleware has replaced the response.
	_ = l.serve(c, response, Route{}, func(c echo.Context) error {
		if wasCommitted {
			report(c, response.Status)
		}
		return err
	})
	if response.Committed && !wasCommitted { // The error handler must not append its answer to the refusal.
		response.Writer = discard{}
	}
}

// checkAnswer checks a request whose answer is about to be written. A refusal takes the place of that answer, and of its
// headers except the kept ones. The check is synchronous, so the writer finds its answer committed either way.
func (l *Limiter) checkAnswer(c echo.Context, answer *echo.Response, kept []string) (isRefused bool) {
	own := slices.DeleteFunc(slices.Collect(maps.Keys(answer.Header())), func(name string) bool { return slices.Contains(kept, name) })
	refusal := replacement{echo.NewResponse(answer.Writer, c.Echo()), own}
	_ = l.serve(c, refusal, Route{}, func(c echo.Context) error {
		report(c, answer.Status)
		return nil
	})
	if refusal.Committed {
		answer.Status, answer.Writer = refusal.Status, discard{}
	}
	return refusal.Committed
}

// A replacement is the response for a refusal that would take the place of an answer.
type replacement struct {
	*echo.Response
	staleHeaders []string
}

func report(c echo.Context, status int) {
	if usual, ok := c.Get(usualStatusKey).(int); ok {
		status = usual
	}
	if pass := gate.PassOf(c.Request().Context()); pass != nil && pass.TakeReport() {
		pass.Report(status, gate.HasHungUp(c.Request().Context().Err()))
	}
}

type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) WriteHeader(int)             {}
func (discard) Flush()                      {}
