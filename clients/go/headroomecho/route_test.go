package headroomecho_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/internal/nodetest"
)

func newEcho(client *headroom.Client, export echo.HandlerFunc, authenticate echo.MiddlewareFunc) (*echo.Echo, error) {
	limiter, err := headroomecho.New(client, headroomecho.Config{})
	if err != nil {
		return nil, err
	}
	e := echo.New()
	limiter.Use(e) // Before the routes.
	e.POST("/export", export, authenticate, limiter.Limit(headroomecho.Route{Cost: 10}))
	return e, nil
}

func TestDeclaredRoutes(t *testing.T) {
	var checks, used int64
	node := nodetest.Start(t, "limits: [{name: daily, key: ip, rate: 1/d, burst: 100}]")
	client := nodetest.Client(t, headroom.Config{OnEvent: func(_ context.Context, e headroom.Event) {
		checks, used = checks+1, 100-e.Decision.Limits[0].Remaining
	}}, node)
	ok := func(c echo.Context) error { return c.String(http.StatusOK, "ok") }
	example, err := newEcho(client, ok, func(next echo.HandlerFunc) echo.HandlerFunc { return next })
	nodetest.Check(t, err)

	limiter, err := headroomecho.New(client, headroomecho.Config{})
	nodetest.Check(t, err)
	e := echo.New()
	limiter.Use(e)
	api := e.Group("/api", limiter.Limit(headroomecho.Route{Cost: 3}))
	api.POST("/plain", ok)
	api.POST("/own/:id", ok, limiter.Limit(headroomecho.Route{Cost: 5}))
	api.POST("/exempt", ok, limiter.Exempt())
	api.POST("/answered", ok, func(echo.HandlerFunc) echo.HandlerFunc { return ok }, limiter.Limit(headroomecho.Route{}))
	e.Host("other.example").POST("/api/exempt", ok)

	for _, test := range []struct {
		server *echo.Echo
		target string
		cost   int64
	}{
		{example, "/export", 10}, {e, "/api/plain", 3}, {e, "/api/own/1", 5}, {e, "/api/exempt", 0}, {e, "/api/missing", 3},
		{e, "/api/answered", 1}, {e, "http://other.example/api/exempt", 1},
	} {
		before := used
		checks = 0
		test.server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, test.target, nil))
		if used-before != test.cost || checks != min(test.cost, 1) {
			t.Errorf("%s costs %d in %d checks, want %d", test.target, used-before, checks, test.cost)
		}
	}
}

func TestRefusalReplacesAnAnswerThatAuthenticationWrites(t *testing.T) {
	node := nodetest.Start(t, "limits: [{name: daily, key: ip, rate: 1/d, burst: 1}]")
	e, err := newEcho(nodetest.Client(t, headroom.Config{}, node), echo.NotFoundHandler, func(echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Response().Header().Set("Content-Length", "14")
			defer c.Response().Flush()
			return c.String(http.StatusUnauthorized, "wrong password")
		}
	})
	nodetest.Check(t, err)
	for _, want := range []int{http.StatusUnauthorized, http.StatusTooManyRequests} {
		recorder := httptest.NewRecorder()
		e.ServeHTTP(recorder, httptest.NewRequest(http.MethodPost, "/export", nil))
		header, isOwn := recorder.Result().Header, want == http.StatusUnauthorized
		if recorder.Code != want || header.Get("RateLimit") == "" || (header.Get("Content-Length") == "14") != isOwn ||
			strings.Contains(recorder.Body.String(), "wrong password") != isOwn {
			t.Errorf("got %d %v %q, want %d", recorder.Code, header, recorder.Body, want)
		}
	}
}
