package headroomhttp_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

const routeLimits = `
rules:
  - {name: open, when: {path: /open}, action: allow}
limits:
  - {name: daily, key: api_key, rate: 100/d, algorithm: sliding_log}
  - {name: fixed, key: api_key, rate: 100/d, algorithm: sliding_log, cost: 2}
  - {name: full, key: api_key, when: {path: /api/login}, rate: 100/d, algorithm: sliding_log}
  - {name: routed, key: api_key, when: {path: /login}, rate: 100/d, algorithm: sliding_log}
`

var ok = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func wrap(t *testing.T, client *headroom.Client, cfg headroomhttp.Config, next http.Handler) http.Handler {
	t.Helper()
	limit, err := headroomhttp.Middleware(client, cfg)
	nodetest.Check(t, err)
	return limit(next)
}

func costs(units int64) headroomhttp.Config {
	return headroomhttp.Config{Cost: func(*http.Request) int64 { return units }}
}

func serve(handler http.Handler, r *http.Request) *httptest.ResponseRecorder {
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, r)
	return recorder
}

func wantUsed(t *testing.T, client *headroom.Client, want map[string]int64) {
	t.Helper()
	for limit, units := range want {
		attrs := headroom.Attributes{"api_key": "k", "path": map[string]string{"full": "/api/login"}[limit]}
		if attrs["path"] == "" {
			attrs["path"] = "/login"
		}
		if usage, err := client.Usage(context.Background(), attrs, limit); err != nil || usage[0].Used != units {
			t.Errorf("the usage of %s is %+v, %v; want %d", limit, usage, err, units)
		}
	}
}

func TestThreeInstancesAroundAMount(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, routeLimits))
	var seen headroom.Decision
	mux := http.NewServeMux()
	mux.Handle("POST /login", wrap(t, client, costs(3), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		seen, _ = headroomhttp.FromContext(r.Context())
	})))
	handler := wrap(t, client, headroomhttp.Config{}, http.StripPrefix("/api", wrap(t, client, costs(5), mux)))
	r := request(t.Context(), "http://app.example/api/login?a")
	r.Method = http.MethodPost
	got := serve(handler, r).Header().Values("RateLimit")
	wantUsed(t, client, map[string]int64{"daily": 5, "fixed": 2, "full": 5, "routed": 5})
	if len(got) != 1 || strings.Count(got[0], ";r=95;") != 3 || len(seen.Limits) != 4 {
		t.Errorf("the header is %q, and the handler sees %+v", got, seen)
	}
}

func TestInnerDenialHasOneSetOfHeaders(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, routeLimits))
	handler := wrap(t, client, headroomhttp.Config{}, wrap(t, client, costs(101), ok))
	response := serve(handler, request(t.Context(), "/"))
	if got := response.Header().Values("RateLimit"); response.Code != 429 || len(got) != 1 || strings.Count(got[0], `"daily"`) != 1 {
		t.Errorf("got %d and %q", response.Code, got)
	}
}

func TestOtherNodesAndOtherRequestsPayForThemselves(t *testing.T) {
	a, b := nodetest.Start(t, routeLimits), nodetest.Start(t, routeLimits)
	first, second := nodetest.Client(t, headroom.Config{}, a), nodetest.Client(t, headroom.Config{}, b)
	var handler http.Handler
	handler = wrap(t, first, headroomhttp.Config{}, wrap(t, second, headroomhttp.Config{},
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			for i := 0; i < 2 && r.URL.Path == "/batch"; i++ {
				serve(handler, request(r.Context(), "/part"))
			}
		})))
	serve(handler, request(t.Context(), "/batch"))
	wantUsed(t, first, map[string]int64{"daily": 3})
	wantUsed(t, second, map[string]int64{"daily": 3})
}

func TestProbesAreNoEvents(t *testing.T) {
	var got []string
	client := nodetest.Client(t, headroom.Config{OnEvent: func(_ context.Context, e headroom.Event) {
		got = append(got, e.Attributes["path"])
	}}, nodetest.Start(t, routeLimits))
	handler := wrap(t, client, headroomhttp.Config{}, wrap(t, client, headroomhttp.Config{}, ok))
	for _, target := range []string{"/a", "/b//", "/./open"} {
		serve(handler, request(t.Context(), target))
	}
	if want := []string{"/a", "/b/", "/./open"}; !slices.Equal(got, want) {
		t.Errorf("got events for %q, want %q", got, want)
	}
}

func TestMistakesOfTheApplicationAreLogged(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, routeLimits))
	badName := func(*http.Request) (headroom.Attributes, bool) { return headroom.Attributes{"user id": "1"}, true }
	for _, test := range []struct {
		cfg    headroomhttp.Config
		status int
		cause  string
	}{
		{headroomhttp.Config{Identify: badName}, 400, "INVALID_ARGUMENT"},
		{costs(-1), 500, "cost"},
		{headroomhttp.Config{Limits: []string{"misspelt"}}, 500, "misspelt"},
	} {
		var log bytes.Buffer
		test.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		response := serve(wrap(t, client, test.cfg, ok), request(t.Context(), "/"))
		if response.Code != test.status || !strings.Contains(log.String(), test.cause) {
			t.Errorf("got %d and the log %q, want %d and %q", response.Code, &log, test.status, test.cause)
		}
	}
}

func TestOlderNode(t *testing.T) {
	older := nodetest.Filter(t, nodetest.Start(t, routeLimits), nil, "full_path", "other_full_path", "invalid_attributes")
	client := nodetest.Client(t, headroom.Config{}, older)
	cfg := headroomhttp.Config{
		Attributes: map[string][]headroomhttp.Source{"session": {headroomhttp.Cookie("sid")}},
		Logger:     slog.New(slog.NewTextHandler(new(bytes.Buffer), nil)),
	}
	handler := http.StripPrefix("/api", wrap(t, client, cfg, ok))
	r := request(t.Context(), "/api/login")
	serve(handler, r)
	wantUsed(t, client, map[string]int64{"full": 0, "routed": 1})
	r.Header.Set("Cookie", "sid=1; sid=2")
	if response := serve(handler, r); response.Code != 400 || !strings.Contains(response.Body.String(), "a cookie has several values") {
		t.Errorf("got %d %s", response.Code, response.Body)
	}
}
