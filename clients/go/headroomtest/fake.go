package headroomtest

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"headroom.example/headroom/internal/wire"
)

// A Fake is a server in this process that speaks the nodes' protocol, so that the real client and middleware run against
// it. It counts nothing: each check or throttle takes the next answer of a script, and is admitted if there is none.
//
// Charge, Refund, Reset, Report, Release and Renew succeed. Other methods get UNIMPLEMENTED.
type Fake struct {
	server

	mu     sync.Mutex
	script []step
	calls  []Call
}

// A Call is a request that a [Fake] has received. Params are made of what [headroom.Client.Call] returns.
type Call struct {
	Method string
	Params map[string]any
}

type step struct {
	allowed    bool
	limit      string
	retryAfter time.Duration
	times      int
}

var allow = step{allowed: true, limit: "test"}

// StartFake runs a stand-in for a node until the test ends.
func StartFake(t testing.TB) *Fake {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	f := &Fake{Address: listener.Addr().String(), t: t, stop: func() {
		cancel()
		listener.Close()
	}}
	t.Cleanup(f.Close)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go f.serve(ctx, conn)
		}
	}()
	return f
}

// Allow adds so many admissions to the script.
func (f *Fake) Allow(times int) { f.add(allow, times) }

// Deny adds so many denials by this limit to the script.
func (f *Fake) Deny(limit string, retryAfter time.Duration, times int) {
	f.add(step{limit: limit, retryAfter: retryAfter}, times)
}

// Calls returns the calls so far, but for the client's own "auth" and "placement".
func (f *Fake) Calls() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

func (f *Fake) add(s step, times int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.times = times; times > 0 {
		f.script = append(f.script, s)
	}
}

func (f *Fake) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for requests := wire.NewReader(conn); ; {
		request, err := requests.NextRequest()
		if err != nil || ctx.Err() != nil {
			return
		}
		result, errorText := f.answer(Call{request.Method, request.Params})
		conn.Write(wire.AppendResponse(nil, request.MsgID, errorText, result))
	}
}

var successes = map[string]wire.Params{
	"auth":      {},
	"placement": {},
	"charge":    {"charged": true},
	"refund":    {"refunded": true},
	"reset":     {"reset": true},
	"report":    {"reported": true},
	"release":   {"released": true},
	"renew":     {"renewed": true, "ttl_ms": time.Minute.Milliseconds()},
}

func (f *Fake) answer(c Call) (result any, errorText string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Method != "auth" && c.Method != "placement" {
		f.calls = append(f.calls, c)
	}
	switch {
	case c.Method == "check" || c.Method == "throttle":
		return f.decide(c.Params), ""
	case c.Method == "check_many":
		requests, _ := c.Params["requests"].([]any)
		decisions := make([]any, len(requests))
		for i := range decisions {
			params, _ := requests[i].(map[string]any)
			decisions[i] = f.decide(params)
		}
		return decisions, ""
	case successes[c.Method] != nil:
		return successes[c.Method], ""
	}
	return nil, "UNIMPLEMENTED: the stand-in for a node does not have this method"
}

// next needs f.mu. A peek leaves the script as it is. Middleware asks which limits apply with one of cost 0, which passes.
func (f *Fake) next(params map[string]any) step {
	isPeek, _ := params["peek"].(bool)
	if len(f.script) == 0 || isPeek && params["cost"] == int64(0) {
		return allow
	}
	s := f.script[0]
	if !isPeek {
		if f.script[0].times--; f.script[0].times == 0 {
			f.script = f.script[1:]
		}
	}
	return s
}

// decide needs f.mu. A decision has at least one limit, or a reservation would have nothing to settle.
func (f *Fake) decide(params map[string]any) wire.Params {
	s := f.next(params)
	wait, remaining := s.retryAfter.Milliseconds(), 1
	decision := wire.Params{"allowed": s.allowed, "retry_after_ms": wait, "node": "fake", "region": "fake"}
	if !s.allowed {
		decision["decided_by"], remaining = s.limit, 0
	}
	names, _ := params["limits"].([]any)
	if !s.allowed || len(names) == 0 {
		names = []any{s.limit}
	}
	var limits []any
	for _, name := range names {
		limits = append(limits, wire.Params{
			"name": name, "allowed": s.allowed, "limit": 1, "remaining": remaining,
			"retry_after_ms": wait, "reset_after_ms": max(wait, 0), "window_ms": max(wait, 1000),
		})
	}
	decision["limits"] = limits
	return decision
}
