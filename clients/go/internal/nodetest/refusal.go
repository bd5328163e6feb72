package nodetest

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"headroom.example/headroom"
)

// WithoutCredits starts a node at which the API key "k" has spent the limit "credits". The limit "outer" refunds a 429,
// and "guesses" blocks after a 401.
func WithoutCredits(t testing.TB) *headroom.Client {
	t.Helper()
	client := Client(t, headroom.Config{}, Start(t, `
limits:
  - {name: credits, key: api_key, quota: 1/year}
  - {name: outer, key: api_key, quota: 100/year, refund_on: [429]}
  - {name: guesses, key: api_key, rate: 100/d, penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}}
`))
	_, err := client.Check(context.Background(), headroom.Attributes{"api_key": "k"}, headroom.Limits("credits"))
	Check(t, err)
	return client
}

// WantUsualOutcome fails the test unless the limits "outer" and "guesses" of WithoutCredits get a 429 as the outcome.
func WantUsualOutcome(t testing.TB, client *headroom.Client) {
	t.Helper()
	Eventually(t, "the 429 is refunded", func() bool { return Used(t, client, "outer") == 0 })
	if d, err := client.Check(context.Background(), headroom.Attributes{"api_key": "k"}, headroom.Limits("guesses")); !d.Allowed {
		t.Errorf("the hook's status was a strike: %+v, %v", d, err)
	}
}

// WantRefusal fails the test unless the response has these parts, and the headers of the spent limit "credits".
func WantRefusal(t testing.TB, got *httptest.ResponseRecorder, status int, contentType, inBody string) {
	t.Helper()
	h := got.Result().Header
	if got.Code != status || h.Get("Content-Type") != contentType || !strings.Contains(got.Body.String(), inBody) ||
		!strings.HasPrefix(h.Get("RateLimit"), `"credits";r=0`) || len(h["Retry-After"]) != 1 || h.Get("Content-Length") != "" {
		t.Errorf("got %d, %v and %q, want %d, %s and %q", got.Code, h, got.Body, status, contentType, inBody)
	}
}
