package headroomecho_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/internal/nodetest"
)

// The conformance suite covers what all middleware shares. These tests cover what is particular to echo.

const limits = `
limits:
  - {name: slots, key: api_key, slots: 1, ttl: 10m, cost: 1}
  - name: daily
    key: api_key
    rate: 10/d
    algorithm: sliding_log
    penalty: {within: 10m, on_status: [401, 502], steps: [{after: 1, do: block, for: 15m}]}
`

var errBadPassword = errors.New("bad password")

func limit(t *testing.T, client *headroom.Client, cfg headroomecho.Config) echo.MiddlewareFunc {
	m, err := headroomecho.Middleware(client, cfg)
	nodetest.Check(t, err)
	return m
}

func get(e *echo.Echo, target string) *httptest.ResponseRecorder {
	r, recorder := httptest.NewRequest(http.MethodGet, target, nil), httptest.NewRecorder()
	r.Header.Set("X-Api-Key", "k")
	e.ServeHTTP(recorder, r)
	return recorder
}

func TestReturnedErrorIsReportedAsItIsAnswered(t *testing.T) {
	for status, err := range map[int]error{401: errBadPassword, 502: echo.ErrBadGateway} {
		client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
		e, handled := echo.New(), 0
		e.HTTPErrorHandler = func(err error, c echo.Context) {
			if handled++; errors.Is(err, errBadPassword) {
				err = echo.ErrUnauthorized
			}
			e.DefaultHTTPErrorHandler(err, c)
		}
		e.Use(middleware.ContextTimeout(time.Hour), limit(t, client, headroomecho.Config{Report: true}))
		e.GET("/", func(echo.Context) error { return err })
		if got := get(e, "/"); got.Code != status || handled != 1 || got.Header().Get("RateLimit") == "" {
			t.Errorf("got %d and %v after %d calls of the error handler, want %d", got.Code, got.Header(), handled, status)
		}
		nodetest.Eventually(t, "the key is blocked", func() bool {
			d, _ := client.Check(t.Context(), headroom.Attributes{"api_key": "k"}, headroom.Peek())
			return d.Reason == headroom.ReasonBlock && nodetest.Used(t, client, "slots") == 0
		})
	}
}

func TestRouteWithItsOwnCost(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
	e, logged := echo.New(), 0
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			defer func() { logged = c.Response().Status }()
			c.Set("cost", int64(6))
			return next(c)
		}
	}, limit(t, client, headroomecho.Config{}))
	e.Group("/api").GET("/export", func(c echo.Context) error { return c.JSON(http.StatusCreated, "done") },
		limit(t, client, headroomecho.Config{Cost: func(c echo.Context) int64 { return c.Get("cost").(int64) }}))
	for _, want := range []int{http.StatusCreated, http.StatusTooManyRequests} {
		if got := get(e, "/api/export"); got.Code != want || logged != want || len(got.Header().Values("RateLimit")) != 1 {
			t.Errorf("got %d and %v, and a logger sees %d; want %d", got.Code, got.Header(), logged, want)
		}
		if daily, slots := nodetest.Used(t, client, "daily"), nodetest.Used(t, client, "slots"); daily != 6 || slots != 0 {
			t.Errorf("used %d and %d slots, want 6 and 0", daily, slots)
		}
	}
}

func TestHandlerGetsTheFormThatAnOptionHasRead(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
	for name, cfg := range map[string]headroomecho.Config{
		"Identify": {Identify: func(c echo.Context) (headroom.Attributes, bool) {
			return headroom.Attributes{"api_key": c.FormValue("user")}, true
		}},
		"a skip": {Identify: func(c echo.Context) (headroom.Attributes, bool) { return nil, c.FormValue("user") == "" }},
		"Cost":   {Cost: func(c echo.Context) int64 { return int64(len(c.FormValue("user"))) }},
	} {
		e := echo.New()
		e.POST("/", func(c echo.Context) error { return c.String(http.StatusOK, c.FormValue("user")) }, limit(t, client, cfg))
		r, got := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("user=ann")), httptest.NewRecorder()
		r.Header.Set(echo.HeaderContentType, echo.MIMEApplicationForm)
		if e.ServeHTTP(got, r); got.Body.String() != "ann" {
			t.Errorf("after %s, the handler has the user %q, want ann", name, got.Body)
		}
	}
}
