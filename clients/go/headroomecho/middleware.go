// Package headroomecho limits the requests of an echo server. It is package headroomhttp with echo's context, and it
// reports the status that echo answers for an error that a handler has returned.
//
// If the server has its own HTTPErrorHandler, that answers the refusals that OnRefusal does not. It gets an
// [*echo.HTTPError] with the status and a text, and the RateLimit headers are already set. Otherwise, or if it answers
// 500, the answer is that of package headroomhttp.
package headroomecho

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"reflect"
	"time"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/gate"
)

// Config configures [New] and [Middleware]. Its fields are those of [headroomhttp.Config].
type Config struct {
	Attributes        map[string][]headroomhttp.Source
	Identify          func(echo.Context) (attrs headroom.Attributes, check bool)
	Limits            []string
	Cost              func(echo.Context) int64
	TrustedProxies    []string
	MaxDelay          time.Duration
	XRateLimitHeaders bool
	Report            bool
	Logger            *slog.Logger

	// OnRefusal answers as a handler does, or returns an [*echo.HTTPError]. Any other error is logged, and gives the usual answer.
	OnRefusal func(c echo.Context, d headroom.Decision) error
}

// A Limiter checks each request once, as [headroomhttp.Limiter] does. The decision is in the request's context, for
// [headroomhttp.FromContext].
type Limiter struct {
	cfg   Config
	plain *headroomhttp.Limiter
	gate  *gate.Gate
	all   http.Handler // For requests whose routes name no limits.
}

// New returns a limiter. It fails only for a bad configuration.
func New(client *headroom.Client, cfg Config) (*Limiter, error) {
	plain, err := headroomhttp.New(client, headroomhttp.Config{
		Attributes:        cfg.Attributes,
		Limits:            cfg.Limits,
		TrustedProxies:    cfg.TrustedProxies,
		MaxDelay:          cfg.MaxDelay,
		XRateLimitHeaders: cfg.XRateLimitHeaders,
		Report:            cfg.Report,
		Logger:            cfg.Logger,
		Identify:          func(r *http.Request) (headroom.Attributes, bool) { return callOf(r).attrs, true },
		Cost:              func(r *http.Request) int64 { return callOf(r).cost },
	})
	if err != nil {
		return nil, err
	}
	return &Limiter{cfg, plain, gate.Of(plain), plain.Handler(serveCall)}, nil
}

// Middleware returns a middleware for a server or group that declares no routes. It fails only for a bad configuration.
func Middleware(client *headroom.Client, cfg Config) (echo.MiddlewareFunc, error) {
	l, err := New(client, cfg)
	if err != nil {
		return nil, err
	}
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error { return l.serve(c, c.Response(), Route{}, next) }
	}, nil
}

// serve checks a request. A refusal goes to w.
func (l *Limiter) serve(c echo.Context, w http.ResponseWriter, route Route, next echo.HandlerFunc) error {
	// These run before the request is copied, or the handler would miss a form or body that they have read.
	attrs, check := gate.Identify(c, l.cfg.Identify, route.Identify)
	if !check {
		return next(c)
	}
	if c.Response().Committed { // A refusal must not be appended to an answer.
		w = discard{}
	}
	call := &call{context: c, next: next, attrs: attrs, cost: gate.Cost(c, route.Cost, route.CostOf, l.cfg.Cost), front: echo.NewResponse(w, c.Echo())}
	handler := l.all
	if route.Limits != nil {
		handler = l.plain.Limit(headroomhttp.Route{Limits: route.Limits}, serveCall)
	}
	handler.ServeHTTP(refuser{call.front, c, l, w}, c.Request().WithContext(context.WithValue(c.Request().Context(), callKey{}, call)))
	return call.err
}

// A refuser leaves refusals to OnRefusal, or else to the application's error handler.
type refuser struct {
	*echo.Response
	context echo.Context
	limiter *Limiter
	target  http.ResponseWriter // Where the refusal goes in the end.
}

// usualStatusKey is where echo's context keeps the usual status of a refusal that OnRefusal has got.
const usualStatusKey = "headroom usual status"

func (w refuser) Reset() {
	if r, ok := w.target.(replacement); ok {
		for _, name := range r.staleHeaders {
			r.Header().Del(name)
		}
	}
}

func (w refuser) Refuse(refusal *gate.Refusal) bool {
	return w.answerByHook(refusal) || w.answerByErrorHandler(refusal)
}

func (w refuser) answerByHook(refusal *gate.Refusal) bool {
	c, hook := w.context, w.limiter.cfg.OnRefusal
	return hook != nil && w.limiter.gate.AnswerByHook(w.Response, refusal, func(buffer http.ResponseWriter, d headroom.Decision) error {
		defer c.SetResponse(c.Response())
		defer c.SetHandler(c.Handler())
		response := echo.NewResponse(buffer, c.Echo())
		response.Status = refusal.Status
		c.SetResponse(response)
		c.SetHandler(func(echo.Context) error { return errors.New("the handler of a refused request cannot be called") })
		c.Set(usualStatusKey, refusal.Status)
		err := hook(c, d)
		if errors.As(err, new(*echo.HTTPError)) {
			c.Error(err)
			return nil
		}
		return err
	})
}

func (w refuser) answerByErrorHandler(refusal *gate.Refusal) bool {
	c, e := w.context, w.context.Echo()
	if reflect.ValueOf(e.HTTPErrorHandler).Pointer() == reflect.ValueOf(e.DefaultHTTPErrorHandler).Pointer() {
		return false
	}
	defer c.SetResponse(c.Response())
	c.SetResponse(echo.NewResponse(&unlessCrash{Response: w.Response}, e))
	w.Header().Del(echo.HeaderContentType) // It may be that of an answer that this one replaces.
	// A handler that passes the error on to echo's default one gets the internal error's message as its body.
	c.Error(echo.NewHTTPError(refusal.Status, refusal.Detail).SetInternal(echo.NewHTTPError(refusal.Status, refusal)))
	if !w.Committed {
		w.Header().Del(echo.HeaderContentLength)
	}
	return w.Committed
}

// An unlessCrash drops an answer with the status 500, which an error handler gives for an error that it does not know.
type unlessCrash struct {
	*echo.Response
	isDropped bool
}

func (w *unlessCrash) WriteHeader(status int) {
	if w.isDropped = status == http.StatusInternalServerError; !w.isDropped {
		w.Response.WriteHeader(status)
	}
}

func (w *unlessCrash) Write(p []byte) (int, error) {
	if w.isDropped {
		return len(p), nil
	}
	return w.Response.Write(p)
}

func (w *unlessCrash) Flush() {
	if !w.isDropped {
		w.Response.Flush()
	}
}

var serveCall = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { callOf(r).serve(w, r) })

// A call is one request's way through the middleware.
type call struct {
	context echo.Context
	next    echo.HandlerFunc
	attrs   headroom.Attributes
	cost    int64
	err     error

	// The middleware writes here. A refusal goes on to echo's response, so that loggers see it. For an admitted request
	// the order is reversed, so that the handler keeps that response, with its hooks.
	front *echo.Response
}

type callKey struct{}

func callOf(r *http.Request) *call { return r.Context().Value(callKey{}).(*call) }

func (c *call) serve(w http.ResponseWriter, r *http.Request) {
	response := c.context.Response()
	c.front.Writer, response.Writer = response.Writer, w
	defer func() { response.Writer = c.front.Writer }()
	c.context.SetRequest(r)
	if c.err = c.next(c.context); c.err == nil || response.Committed {
		return
	}
	// Outer middleware and the server's error handler have yet to choose the status.
	if pass := gate.PassOf(r.Context()); pass != nil && pass.TakeReport() {
		ended := r.Context().Err()
		response.Before(func() { pass.Report(gate.Outcome(ended, response.Status), gate.HasHungUp(ended)) })
	}
}
