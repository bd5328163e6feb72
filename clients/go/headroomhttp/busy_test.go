package headroomhttp_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

func compute(d time.Duration) {
	for start := time.Now(); time.Since(start) < d; {
	}
}

func TestBusyProcessKeepsItsLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, test := range map[string]struct {
		host          string
		before, after time.Duration // The work of a request, around the middleware.
	}{
		"in the handler":            {"127.0.0.1", 0, 2 * time.Millisecond},
		"while the client connects": {"localhost", 500 * time.Microsecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodetest.Start(t, `limits: [{name: daily, key: api_key, rate: 1000/d, algorithm: sliding_window}]`)
			client := nodetest.Client(t, headroom.Config{Timeout: time.Second}, strings.Replace(node, "127.0.0.1", test.host, 1))
			limit, err := headroomhttp.Middleware(client, headroomhttp.Config{})
			nodetest.Check(t, err)
			var admitted atomic.Int64
			handler := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				admitted.Add(1)
				compute(test.after)
			}))
			var requests sync.WaitGroup
			for range 5000 {
				requests.Go(func() {
					ctx, cancel := context.WithCancel(context.Background())
					defer cancel()
					compute(test.before)
					handler.ServeHTTP(httptest.NewRecorder(), request(ctx, "/"))
				})
			}
			if requests.Wait(); admitted.Load() != 1000 {
				t.Errorf("admitted %d, want 1000", admitted.Load())
			}
		})
	}
}
