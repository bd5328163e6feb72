package headroomhttp_test

import (
	"context"
	"net/http"
	"testing"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

func newHandler(client *headroom.Client, export, health http.Handler) (http.Handler, error) {
	limiter, err := headroomhttp.New(client, headroomhttp.Config{})
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /export", limiter.Limit(headroomhttp.Route{Cost: 10}, export))
	mux.Handle("GET /health", limiter.Exempt(health))
	return limiter.Handler(mux), nil
}

func TestDeclaredRoutes(t *testing.T) {
	checks := 0
	count := func(context.Context, headroom.Event) { checks++ }
	client := nodetest.Client(t, headroom.Config{OnEvent: count}, nodetest.Start(t, routeLimits))
	handler, err := newHandler(client, ok, ok)
	nodetest.Check(t, err)
	for _, line := range [][2]string{{"POST", "/export"}, {"GET", "/export"}, {"GET", "/health"}, {"GET", "/missing"}} {
		r := request(t.Context(), line[1])
		r.Method = line[0]
		serve(handler, r)
	}
	if wantUsed(t, client, map[string]int64{"daily": 12}); checks != 3 {
		t.Errorf("%d checks", checks)
	}
}

func TestDeclarationsBehindOtherHandlers(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, routeLimits))
	limiter, err := headroomhttp.New(client, headroomhttp.Config{})
	nodetest.Check(t, err)
	hidden := http.HandlerFunc(limiter.Limit(headroomhttp.Route{Cost: 10, Limits: []string{"daily"}}, ok).ServeHTTP)
	inner, mux := http.NewServeMux(), http.NewServeMux()
	inner.Handle("/a/exempt", limiter.Exempt(hidden))
	inner.Handle("/a/hidden", hidden)
	mux.Handle("/a/", inner)
	serve(limiter.Handler(mux), request(t.Context(), "/a/exempt"))
	wantUsed(t, client, map[string]int64{"daily": 10, "fixed": 0})
	serve(limiter.Handler(mux), request(t.Context(), "/a/hidden"))
	wantUsed(t, client, map[string]int64{"daily": 20, "fixed": 2})
}
