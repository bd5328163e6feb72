package gate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"

	"headroom.example/headroom"
)

// isForHook reports whether OnRefusal may answer a denial. An outage or a full node must not tell a customer to pay.
func isForHook(d headroom.Decision) bool { return !d.Degraded && d.Reason != headroom.ReasonFull }

// passesOf returns the passes that a request has got so far, whatever their nodes.
func passesOf(ctx context.Context, target string) (passes []*Pass) {
	for p := PassOf(ctx); p != nil && p.target == target; p = PassOf(p.ctx) {
		passes = append(passes, p)
	}
	return passes
}

// CallHook calls the application's OnRefusal, if the refusal is one for it. It reports whether the hook has run and has
// not failed. Outer gates then report the usual status, since the hook's is not the application's outcome.
func (g *Gate) CallHook(r *Refusal, hook func(headroom.Decision) error) (ok bool) {
	if r.decision == nil {
		return false
	}
	for _, p := range r.passes {
		p.usualStatus.Store(int32(r.Status))
	}
	defer func() {
		if cause := recover(); cause != nil {
			g.log.Warn("OnRefusal has failed", fmt.Errorf("panic: %v", cause))
		}
	}()
	err := hook(*r.decision)
	if err != nil {
		g.log.Warn("OnRefusal has failed", err)
	}
	return err == nil
}

// AnswerByHook is CallHook for HTTP, and reports whether it has answered. The refusal's headers are already set in w.
// The hook writes to a buffer, so that the usual answer can follow any failure.
func (g *Gate) AnswerByHook(w http.ResponseWriter, r *Refusal, hook func(http.ResponseWriter, headroom.Decision) error) bool {
	b := &buffer{header: http.Header{}, usualStatus: r.Status}
	maps.Copy(b.header, w.Header().Clone())
	b.header.Del("Content-Type")
	ok := g.CallHook(r, func(d headroom.Decision) error {
		if err := hook(b, d); err != nil {
			return err
		}
		if b.status != 0 && (b.status < 300 || b.status > 599) {
			return fmt.Errorf("the status must be from 300 to 599, not %d", b.status)
		}
		return nil
	})
	if !ok || b.status == 0 {
		return false
	}
	b.header.Del("Content-Length")
	clear(w.Header())
	maps.Copy(w.Header(), b.header)
	w.WriteHeader(b.status)
	w.Write(b.body.Bytes())
	return true
}

// A buffer is a response writer that sends nothing.
type buffer struct {
	header      http.Header
	usualStatus int
	status      int // Zero until something is written.
	body        bytes.Buffer
}

func (b *buffer) Header() http.Header    { return b.header }
func (b *buffer) WriteHeader(status int) { b.status = cmp.Or(b.status, status) }
func (b *buffer) Flush()                 {}

func (b *buffer) Write(p []byte) (int, error) {
	b.WriteHeader(b.usualStatus)
	return b.body.Write(p)
}
