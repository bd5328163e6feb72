// Package headroomecho limits the requests of an echo server. It is package headroomhttp with echo's context, and it
// reports the status that echo answers for an error that a handler has returned.
package headroomecho

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/gate"
)

// Config configures [Middleware]. Its fields are those of [headroomhttp.Config].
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
}

// Middleware returns a middleware for a server, a group or a route, which behaves as [headroomhttp.Middleware]. It fails
// only for a bad configuration. The decision is in the request's context, for [headroomhttp.FromContext].
func Middleware(client *headroom.Client, cfg Config) (echo.MiddlewareFunc, error) {
	plain := headroomhttp.Config{
		Attributes:        cfg.Attributes,
		Limits:            cfg.Limits,
		TrustedProxies:    cfg.TrustedProxies,
		MaxDelay:          cfg.MaxDelay,
		XRateLimitHeaders: cfg.XRateLimitHeaders,
		Report:            cfg.Report,
		Logger:            cfg.Logger,
		Identify:          func(r *http.Request) (headroom.Attributes, bool) { return callOf(r).attrs, true },
		Cost:              func(r *http.Request) int64 { return callOf(r).cost },
	}
	limit, err := headroomhttp.Middleware(client, plain)
	if err != nil {
		return nil, err
	}
	handler := limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { callOf(r).serve(w, r) }))
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			call := &call{context: c, next: next, cost: 1, front: echo.NewResponse(c.Response(), c.Echo())}
			// These run before the request is copied, or the handler would miss a form or body that they have read.
			if cfg.Identify != nil {
				var check bool
				if call.attrs, check = cfg.Identify(c); !check {
					return next(c)
				}
			}
			if cfg.Cost != nil {
				call.cost = cfg.Cost(c)
			}
			handler.ServeHTTP(call.front, c.Request().WithContext(context.WithValue(c.Request().Context(), callKey{}, call)))
			return call.err
		}
	}, nil
}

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
		response.Before(func() { pass.Report(gate.Outcome(ended, response.Status)) })
	}
}
