// Package routes tests the README's layouts with real routers and middleware. It is a module of its own, so that the
// client does not depend on those.
package routes

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"
	"github.com/rs/cors"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

func newLimiters(client *headroom.Client) (byAddress, byCustomer *headroomhttp.Limiter, err error) {
	byAddress, err = headroomhttp.New(client, headroomhttp.Config{Limits: []string{"per-address"}})
	if err != nil {
		return nil, nil, err
	}
	byCustomer, err = headroomhttp.New(client, headroomhttp.Config{
		Limits: []string{"per-customer"},
		Identify: func(r *http.Request) (headroom.Attributes, bool) {
			user := userOf(r) // From your authentication.
			return headroom.Attributes{"customer": user.id, "plan": user.plan}, true
		},
	})
	return byAddress, byCustomer, err
}

func newHandler(byAddress, byCustomer *headroomhttp.Limiter, app application) http.Handler {
	api := chi.NewRouter() // Or any other router.
	api.Handle("POST /export", byCustomer.Limit(headroomhttp.Route{Cost: 10}, app.export))
	api.Handle("GET /billing", app.billing) // Limited only by address.
	api.Mount("/", byCustomer.Handler(app.otherRoutes))

	mux := http.NewServeMux()
	mux.Handle("GET /health", app.health) // Free.
	mux.Handle("/", byAddress.Handler(app.authenticate(http.StripPrefix("/api", api))))
	return mux
}

const limits = `
limits:
  - {name: per-address, key: ip, rate: 30/d, algorithm: sliding_log}
  - {name: per-customer, key: customer, rate: 2/d, algorithm: sliding_log, overrides: [{when: {plan: pro}, rate: 250/d}]}
`

type application struct {
	health, billing, export, otherRoutes http.Handler
	authenticate                         func(http.Handler) http.Handler
}

type (
	user     struct{ id, plan string }
	userKey  struct{}
	statuses = nodetest.Statuses
)

var (
	users = map[string]user{"free": {"ann", "free"}, "pro": {"bob", "pro"}}
	ok    = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
)

func userOf(r *http.Request) user { return r.Context().Value(userKey{}).(user) }

func authenticate(next http.Handler) http.Handler {
	return cors.AllowAll().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, isKnown := users[r.Header.Get("X-Api-Key")]; isKnown {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, u)))
		} else {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
}

func start(t *testing.T, limits string) *headroom.Client {
	return nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, nodetest.Start(t, limits))
}

// wantStatuses repeats a request such as "GET /", which is a preflight if its method is OPTIONS.
func wantStatuses(t *testing.T, server http.Handler, line, token string, want statuses) {
	t.Helper()
	method, target, _ := strings.Cut(line, " ")
	nodetest.WantStatuses(t, want, func() int {
		r, answer := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
		r.Header.Set("X-Api-Key", token)
		if method == http.MethodOptions {
			r.Header.Set("Origin", "https://app.example")
			r.Header.Set("Access-Control-Request-Method", http.MethodPost)
		}
		server.ServeHTTP(answer, r)
		return answer.Code
	})
}

// testLayout has what holds for the README's layout in any framework.
func testLayout(t *testing.T, wrongMethod int, newServer func(*testing.T, *headroom.Client) http.Handler) {
	for _, test := range []struct {
		name, line, token string
		want              statuses
	}{
		{"a paying customer gets all credits", "POST /api/export", "pro", statuses{200: 25, 429: 2}},
		{"the plan holds on other routes", "GET /api/items", "pro", statuses{200: 25}},
		{"the default plan holds", "GET /api/items", "free", statuses{200: 2, 429: 18}},
		{"a missing route counts", "GET /api/missing", "free", statuses{404: 2, 429: 3}},
		{"another method counts", "GET /api/export", "free", statuses{wrongMethod: 2, 429: 3}},
		{"wrong tokens count on a declared route", "POST /api/export", "wrong", statuses{401: 30, 429: 5}},
		{"wrong tokens count on other routes", "GET /api/items", "wrong", statuses{401: 30, 429: 5}},
		{"preflights count by address", "OPTIONS /api/export", "", statuses{204: 30, 429: 5}},
		{"paying counts only by address", "GET /api/billing", "free", statuses{200: 30, 429: 5}},
		{"a free route is free", "GET /health", "", statuses{200: 35}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var log nodetest.Log
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(log.Logger())
			wantStatuses(t, newServer(t, start(t, limits)), test.line, test.token, test.want)
			log.Want(t)
		})
	}
}

func TestLayout(t *testing.T) {
	testLayout(t, http.StatusMethodNotAllowed, func(t *testing.T, client *headroom.Client) http.Handler {
		byAddress, byCustomer, err := newLimiters(client)
		nodetest.Check(t, err)
		others := chi.NewRouter()
		others.Get("/items", ok)
		return traced(newHandler(byAddress, byCustomer, application{ok, ok, traced(ok), traced(others), authenticate}))
	})
}

func traced(next http.Handler) http.Handler { return otelhttp.NewHandler(next, "test") }

func muxWith(pattern string, handler http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(pattern, handler)
	return mux
}

func TestHiddenDeclarationWarnsOnce(t *testing.T) {
	for name, hide := range map[string]func(http.Handler) http.Handler{
		"chi": func(h http.Handler) http.Handler {
			router := chi.NewRouter()
			router.Handle("/api/export", h)
			return router
		},
		"StripPrefix":             func(h http.Handler) http.Handler { return http.StripPrefix("/api", muxWith("/export", h)) },
		"a tracer around the mux": func(h http.Handler) http.Handler { return traced(muxWith("/api/export", h)) },
		"a tracer on the route":   func(h http.Handler) http.Handler { return muxWith("/api/export", traced(h)) },
		"authentication":          func(h http.Handler) http.Handler { return muxWith("/api/export", authenticate(h)) },
	} {
		for kind, declare := range map[string]func(*headroomhttp.Limiter) http.Handler{
			"Limit":  func(l *headroomhttp.Limiter) http.Handler { return l.Limit(headroomhttp.Route{Cost: 10}, ok) },
			"Exempt": func(l *headroomhttp.Limiter) http.Handler { return l.Exempt(ok) },
		} {
			t.Run(kind+" behind "+name, func(t *testing.T) {
				var log nodetest.Log
				limiter, err := headroomhttp.New(start(t, limits), headroomhttp.Config{Logger: log.Logger()})
				nodetest.Check(t, err)
				want := map[string]statuses{"Limit": {200: 3, 429: 2}, "Exempt": {200: 30, 429: 2}}[kind]
				wantStatuses(t, limiter.Handler(hide(declare(limiter))), "POST /api/export", "pro", want)
				log.Want(t, `path=/api/export cure="put Limit on each declared route`)
			})
		}
	}
}

func TestDeclarationsThatAreFoundDoNotWarn(t *testing.T) {
	var log nodetest.Log
	limiter, err := headroomhttp.New(start(t, limits), headroomhttp.Config{Logger: log.Logger()})
	nodetest.Check(t, err)
	only := func(limit string, next http.Handler) http.Handler {
		return limiter.Limit(headroomhttp.Route{Limits: []string{limit}}, next)
	}
	mux := http.NewServeMux()
	mux.Handle("/", limiter.Exempt(ok))
	mux.Handle("/declared", limiter.Limit(headroomhttp.Route{Cost: 10}, ok))
	mux.Handle("/signed-in", limiter.Exempt(authenticate(limiter.Limit(headroomhttp.Route{}, ok))))
	mux.Handle("/other-limits", only("per-address", only("per-customer", ok)))
	mux.Handle("/graphql", ok)
	server := http.StripPrefix("/api", limiter.Handler(mux))
	for _, path := range []string{"/declared", "/signed-in", "/other-limits"} {
		wantStatuses(t, server, "GET /api"+path, "pro", statuses{200: 1})
	}
	wantStatuses(t, server, "GET /api/graphql", "pro", statuses{200: 18, 429: 2})
	wantStatuses(t, server, "GET /api/index.html", "pro", statuses{200: 5})
	log.Want(t)
}

func TestPreflightBeforeADeclarationDoesNotPayItsCost(t *testing.T) {
	limiter, err := headroomhttp.New(start(t, limits), headroomhttp.Config{})
	nodetest.Check(t, err)
	server := limiter.Handler(muxWith("/export", authenticate(limiter.Limit(headroomhttp.Route{Cost: 10}, ok))))
	wantStatuses(t, server, "OPTIONS /export", "", statuses{204: 30, 429: 2})
}

// testKeyFromPath has a server that answers 200 below /api/customers/.
func testKeyFromPath(t *testing.T, newServer func(*headroom.Client) http.Handler) {
	client := start(t, `
attributes: {customer: {of: path, match: "/api/customers/{}/*"}}
limits: [{name: per-customer, key: customer, rate: 2/d, algorithm: sliding_log}]
`)
	key := headroom.Attributes{"customer": "cus_AbC"}
	_, err := client.SetOverride(t.Context(), "per-customer", key, 10)
	nodetest.Check(t, err)
	wantStatuses(t, newServer(client), "GET /api/customers/cus_AbC/items", "", statuses{200: 10, 429: 2})
	if usage, err := client.Usage(t.Context(), key, "per-customer"); err != nil || usage[0].Used != 10 {
		t.Errorf("the usage is %+v, %v; want 10", usage, err)
	}
}

func TestKeyFromPathKeepsItsCase(t *testing.T) {
	testKeyFromPath(t, func(client *headroom.Client) http.Handler {
		limiter, err := headroomhttp.New(client, headroomhttp.Config{})
		nodetest.Check(t, err)
		return http.StripPrefix("/api", limiter.Handler(ok))
	})
}
