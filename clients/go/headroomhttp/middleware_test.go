package headroomhttp_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

// The conformance suite covers attributes, headers and answers. These tests cover what is particular to net/http.

const limits = `
limits:
  - {name: slots, key: api_key, slots: 1, ttl: 10m}
  - name: daily
    key: api_key
    rate: 100/d
    algorithm: sliding_log
    penalty: {within: 10m, on_status: [401, 500, 502], steps: [{after: 1, do: block, for: 15m}]}
`

func limited(t *testing.T, cfg headroomhttp.Config, handler http.HandlerFunc) (*headroom.Client, http.Handler) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
	limit, err := headroomhttp.Middleware(client, cfg)
	nodetest.Check(t, err)
	return client, limit(handler)
}

func get(t *testing.T, handler http.Handler) *http.Response {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	r, _ := http.NewRequest(http.MethodGet, server.URL, nil)
	r.Header.Set("X-Api-Key", "k")
	response, err := server.Client().Do(r)
	nodetest.Check(t, err)
	t.Cleanup(func() { response.Body.Close() })
	return response
}

func request(ctx context.Context, target string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	r.Header.Set("X-Api-Key", "k")
	return r
}

func TestBadConfig(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{})
	for _, cfg := range []headroomhttp.Config{
		{TrustedProxies: []string{"proxy.example"}},
		{MaxDelay: -time.Second},
		{Limits: []string{}},
		{Limits: []string{"per-key, per-ip"}},
		{Attributes: map[string][]headroomhttp.Source{"ip": {headroomhttp.Query("ip")}}},
		{Attributes: map[string][]headroomhttp.Source{"api key": {headroomhttp.Bearer()}}},
		{Attributes: map[string][]headroomhttp.Source{"user": {{}}}},
	} {
		if _, err := headroomhttp.Middleware(client, cfg); err == nil {
			t.Errorf("%+v is accepted", cfg)
		}
	}
}

func TestWriterKeepsItsInterfaces(t *testing.T) {
	_, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
		_, flushes := w.(http.Flusher)
		_, hijacks := w.(http.Hijacker)
		setsDeadlines := http.NewResponseController(w).SetWriteDeadline(time.Time{}) == nil
		w.Header().Set("X-Can", fmt.Sprint(flushes, hijacks, setsDeadlines))
	})
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request(t.Context(), "/"))
	if got := recorder.Header().Get("X-Can"); got != "true false false" {
		t.Errorf("a recorder can: %s", got)
	}
	if got := get(t, handler).Header.Get("X-Can"); got != "true true true" {
		t.Errorf("the server's writer can: %s", got)
	}
}

func TestSlotIsFreeWhenTheResponseIsComplete(t *testing.T) {
	body := strings.Repeat("x", 1<<20)
	ended := make(chan struct{})
	defer close(ended) // Before the cleanups, since closing the server waits for the handler.
	client, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		io.CopyN(w, strings.NewReader(body), int64(len(body)))
		w.(http.Flusher).Flush()
		<-ended
	})
	_, err := io.Copy(io.Discard, get(t, handler).Body)
	nodetest.Check(t, err)
	if nodetest.Used(t, client, "slots") != 0 {
		t.Error("the next request would find its own slot taken")
	}
}

func TestHijackedConnectionHoldsItsSlot(t *testing.T) {
	for name, end := range map[string]func(net.Conn){"closed": func(c net.Conn) { c.Close() }, "dropped": func(net.Conn) {}} {
		t.Run(name, func(t *testing.T) {
			conns, returned := make(chan net.Conn, 1), make(chan struct{})
			client, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
				conn, _, _ := w.(http.Hijacker).Hijack()
				io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
				conns <- conn
			})
			get(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				handler.ServeHTTP(w, r)
				close(returned)
			}))
			if <-returned; nodetest.Used(t, client, "slots") != 1 {
				t.Error("the slot has ended with the handler")
			}
			end(<-conns)
			nodetest.Eventually(t, "the slot is free", func() bool {
				if name == "dropped" {
					runtime.GC()
				}
				return nodetest.Used(t, client, "slots") == 0
			})
		})
	}
}

func TestOutcomes(t *testing.T) {
	for name, test := range map[string]struct {
		hangsUp bool
		status  int // 0 panics.
		counts  bool
	}{
		"a panic is a failure":          {false, 0, true},
		"a bad gateway is a failure":    {false, 502, true},
		"hanging up causes no panic":    {true, 0, false},
		"hanging up causes no failure":  {true, 502, false},
		"hanging up escapes no penalty": {true, 401, true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			client, handler := limited(t, headroomhttp.Config{Report: true}, func(w http.ResponseWriter, r *http.Request) {
				if test.hangsUp {
					hangUp()
				}
				if test.status == 0 {
					panic("broken")
				}
				w.WriteHeader(http.StatusEarlyHints)
				w.WriteHeader(test.status)
			})
			func() {
				defer func() {
					if got := recover(); (got != nil) != (test.status == 0) {
						t.Errorf("recovered %v", got)
					}
				}()
				handler.ServeHTTP(httptest.NewRecorder(), request(ctx, "/"))
			}()
			nodetest.Eventually(t, "the slot is free and the penalty right", func() bool {
				d, _ := client.Check(t.Context(), headroom.Attributes{"api_key": "k"}, headroom.Peek())
				return nodetest.Used(t, client, "slots") == 0 && (d.Reason == headroom.ReasonBlock) == test.counts
			})
		})
	}
}

func TestRequestsThatMustNotPassUnchecked(t *testing.T) {
	_, handler := limited(t, headroomhttp.Config{}, func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s has passed", r.URL)
	})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for r, want := range map[*http.Request]int{
		request(ended, "/"):                    http.StatusServiceUnavailable,
		request(t.Context(), "/?#&apikey=k"):   http.StatusBadRequest,
		request(t.Context(), "/a#/../login"):   http.StatusBadRequest,
		request(t.Context(), `/é/a%2F..%2F..`): http.StatusBadRequest,
	} {
		recorder := httptest.NewRecorder()
		if handler.ServeHTTP(recorder, r); recorder.Code != want {
			t.Errorf("%s gets %d, want %d", r.URL, recorder.Code, want)
		}
	}
}

func TestIdentify(t *testing.T) {
	cfg := headroomhttp.Config{Identify: func(r *http.Request) (headroom.Attributes, bool) {
		return headroom.Attributes{"api_key": r.URL.RawQuery}, r.URL.Path != "/healthz"
	}}
	client, handler := limited(t, cfg, func(w http.ResponseWriter, r *http.Request) {
		d, checked := headroomhttp.FromContext(r.Context())
		fmt.Fprint(w, checked, len(d.Limits))
	})
	for target, want := range map[string]string{"/healthz?k": "false 0", "/": "true 0", "/?other": "true 2"} {
		recorder := httptest.NewRecorder()
		if handler.ServeHTTP(recorder, request(t.Context(), target)); recorder.Body.String() != want {
			t.Errorf("%s: got %q, want %q", target, recorder.Body, want)
		}
	}
	if nodetest.Used(t, client, "daily") != 0 {
		t.Error("the header's key was charged")
	}
}

func TestHeadersOfAThrottle(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, limits))
	d, err := client.Throttle(t.Context(), "k", "5/h")
	nodetest.Check(t, err)
	h := http.Header{}
	if headroomhttp.AddHeaders(h, d); h.Get("RateLimit-Policy") != `"throttle";q=5` {
		t.Errorf("got %v", h)
	}
}
