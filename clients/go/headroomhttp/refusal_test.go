package headroomhttp_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

type onRefusal = func(http.ResponseWriter, *http.Request, headroom.Decision)

func pay(w http.ResponseWriter, _ *http.Request, d headroom.Decision) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusPaymentRequired)
	fmt.Fprintf(w, `{"error":"no %s"}`, d.DecidedBy)
}

// refusing returns a chain of limiters, the innermost first, whose handler must not run.
func refusing(t *testing.T, client *headroom.Client, configs ...headroomhttp.Config) http.Handler {
	var handler http.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the handler has run") })
	for _, cfg := range configs {
		limit, err := headroomhttp.Middleware(client, cfg)
		nodetest.Check(t, err)
		handler = limit(handler)
	}
	return handler
}

func record(t *testing.T, handler http.Handler) *httptest.ResponseRecorder {
	recorder := httptest.NewRecorder()
	recorder.Header().Set("Content-Type", "text/stale")
	recorder.Header().Set("Content-Length", "1")
	handler.ServeHTTP(recorder, request(t.Context(), "/"))
	return recorder
}

func TestEmptyCreditsGetThe402(t *testing.T) {
	handler := refusing(t, nodetest.WithoutCredits(t), headroomhttp.Config{OnRefusal: pay})
	response := get(t, handler)
	if body, _ := io.ReadAll(response.Body); response.StatusCode != 402 || string(body) != `{"error":"no credits"}` {
		t.Errorf("got %d and %q", response.StatusCode, body)
	}
	nodetest.WantRefusal(t, record(t, handler), 402, "application/json", "no credits")
}

func TestHookSetsItsOwnHeaders(t *testing.T) {
	got := record(t, refusing(t, nodetest.WithoutCredits(t), headroomhttp.Config{
		OnRefusal: func(w http.ResponseWriter, _ *http.Request, _ headroom.Decision) {
			w.Header().Set("Retry-After", "7")
			w.Header().Set("Content-Type", "text/csv")
			io.WriteString(w, "slow,down") // Without a status, it has the usual one.
		},
	}))
	if nodetest.WantRefusal(t, got, 429, "text/csv", "slow,down"); got.Header().Get("Retry-After") != "7" {
		t.Errorf("got %v", got.Header())
	}
}

func TestHookThatDeclinesOrFailsGivesTheUsualAnswer(t *testing.T) {
	client := nodetest.WithoutCredits(t)
	for _, one := range []struct {
		hook   onRefusal
		logged []string
	}{
		{func(w http.ResponseWriter, _ *http.Request, _ headroom.Decision) { w.Header().Del("Retry-After") }, nil},
		{func(w http.ResponseWriter, r *http.Request, d headroom.Decision) { pay(w, r, d); panic("a bug") }, []string{"a bug"}},
		{func(w http.ResponseWriter, _ *http.Request, _ headroom.Decision) { w.WriteHeader(200) }, []string{"not 200"}},
	} {
		var log nodetest.Log
		got := record(t, refusing(t, client, headroomhttp.Config{OnRefusal: one.hook, Logger: log.Logger()}))
		nodetest.WantRefusal(t, got, 429, "application/problem+json", `"decided_by":"credits"`)
		log.Want(t, one.logged...)
	}
}

func TestBadRequestsAndOutagesKeepTheUsualAnswer(t *testing.T) {
	client, log := nodetest.WithoutCredits(t), new(nodetest.Log)
	identify := func(*http.Request) (headroom.Attributes, bool) { return headroom.Attributes{"a bad name": "x"}, true }
	cfg := headroomhttp.Config{OnRefusal: pay, Identify: identify, Logger: log.Logger()}
	if got := record(t, refusing(t, client, cfg)); got.Code != 400 {
		t.Errorf("got %d, want 400", got.Code)
	}
	cfg.Identify = nil
	relay := nodetest.NewRelay(t, "")
	closed := nodetest.Client(t, headroom.Config{Fail: headroom.FailClosed, Timeout: nodetest.Patience / 300}, relay.Address)
	if got := record(t, refusing(t, closed, cfg)); got.Code != 503 {
		t.Errorf("got %d, want 503", got.Code)
	}
}

func TestOuterLimiterCountsTheUsualStatus(t *testing.T) {
	client := nodetest.WithoutCredits(t)
	hook := func(w http.ResponseWriter, _ *http.Request, _ headroom.Decision) { w.WriteHeader(401) }
	got := record(t, refusing(t, client, headroomhttp.Config{Limits: []string{"credits"}, OnRefusal: hook},
		headroomhttp.Config{Limits: []string{"outer", "guesses"}, Report: true}))
	nodetest.WantRefusal(t, got, 401, "", "")
	nodetest.WantUsualOutcome(t, client)
}
