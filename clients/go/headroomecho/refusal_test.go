package headroomecho_test

import (
	"errors"
	"testing"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/internal/nodetest"
)

func payFor(c echo.Context, d headroom.Decision) error {
	c.Response().Header().Set("Cache-Control", "no-store")
	return c.JSON(402, echo.Map{"error": "no " + d.DecidedBy})
}

// refusing returns a server whose handler must not run. Authentication, if any, comes before the route's declaration.
func refusing(t *testing.T, client *headroom.Client, cfg headroomecho.Config, authentication ...echo.MiddlewareFunc) *echo.Echo {
	limiter, err := headroomecho.New(client, cfg)
	nodetest.Check(t, err)
	e := echo.New()
	limiter.Use(e)
	e.GET("/", func(echo.Context) error {
		t.Error("the handler has run")
		return nil
	}, append(authentication, limiter.Limit(headroomecho.Route{}))...)
	return e
}

func TestOnRefusal(t *testing.T) {
	client := nodetest.WithoutCredits(t)
	for layout, authentication := range map[string]echo.MiddlewareFunc{
		"at the declaration": func(next echo.HandlerFunc) echo.HandlerFunc { return next },
		"for a returned 401": func(echo.HandlerFunc) echo.HandlerFunc {
			return func(echo.Context) error { return echo.ErrUnauthorized }
		},
		"for a written 401": func(echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				for name, value := range map[string]string{"Cache-Control": "no-store", "Retry-After": "1", "Content-Length": "4"} {
					c.Response().Header().Set(name, value)
				}
				return c.String(401, "who?")
			}
		},
	} {
		t.Run(layout, func(t *testing.T) {
			got := get(refusing(t, client, headroomecho.Config{OnRefusal: payFor}, authentication), "/")
			nodetest.WantRefusal(t, got, 402, "application/json", "")
			if got.Body.String() != `{"error":"no credits"}`+"\n" || got.Header().Get("Cache-Control") != "no-store" {
				t.Errorf("got %v and %q", got.Header(), got.Body)
			}

			hook := func(echo.Context, headroom.Decision) error { return echo.NewHTTPError(402, "top up") }
			got = get(refusing(t, client, headroomecho.Config{OnRefusal: hook}, authentication), "/")
			nodetest.WantRefusal(t, got, 402, "application/json", `{"message":"top up"}`)

			for _, one := range []struct {
				hook   func(echo.Context, headroom.Decision) error
				logged []string
			}{
				{func(echo.Context, headroom.Decision) error { return nil }, nil},
				{func(c echo.Context, d headroom.Decision) error { return errors.Join(payFor(c, d), errors.New("a bug")) }, []string{"a bug"}},
				{func(echo.Context, headroom.Decision) error { panic("a bug") }, []string{"a bug"}},
				{func(c echo.Context, _ headroom.Decision) error { return c.Handler()(c) }, []string{"cannot be called"}},
			} {
				var log nodetest.Log
				got = get(refusing(t, client, headroomecho.Config{OnRefusal: one.hook, Logger: log.Logger()}, authentication), "/")
				nodetest.WantRefusal(t, got, 429, "application/problem+json", `"decided_by":"credits"`)
				log.Want(t, one.logged...)
			}
		})
	}
}

func TestErrorHandlerGetsWhatTheHookDeclines(t *testing.T) {
	hook := func(echo.Context, headroom.Decision) error { return nil }
	e := refusing(t, nodetest.WithoutCredits(t), headroomecho.Config{OnRefusal: hook})
	e.HTTPErrorHandler = func(_ error, c echo.Context) { c.JSON(429, "the handler's") }
	nodetest.WantRefusal(t, get(e, "/"), 429, "application/json", "the handler's")
}

func TestOtherLimiterCountsTheUsualStatus(t *testing.T) {
	hook := func(c echo.Context, _ headroom.Decision) error { return c.NoContent(401) }
	for _, checksLater := range []bool{false, true} {
		client := nodetest.WithoutCredits(t)
		credits := headroomecho.Config{Limits: []string{"credits"}, OnRefusal: hook}
		other := headroomecho.Config{Limits: []string{"outer", "guesses"}, Report: true}
		e := refusing(t, client, credits, limit(t, client, other))
		if checksLater {
			e = refusing(t, client, other, limit(t, client, credits))
		}
		if got := get(e, "/"); got.Code != 401 {
			t.Errorf("got %d, want 401", got.Code)
		}
		nodetest.WantUsualOutcome(t, client)
	}
}
