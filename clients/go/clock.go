package headroom

import (
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"time"
)

// Timeouts count only the time for which the client has waited for a node. In a busy process a goroutine may stand in the
// run queue for seconds, while timers fire on time. A timer would take that for the node's silence, and fail open just
// when the limits are needed.
//
// So time is counted in ticks, by the goroutine that would have seen the answer, and a late tick counts little.

const (
	minTick, maxTick = time.Millisecond, 10 * time.Millisecond
	minTicks         = 8 // No timeout ends in fewer, however late they come.
)

// tickFor returns the time between the ticks that measure a timeout.
func tickFor(timeout time.Duration) time.Duration {
	return min(max(timeout/minTicks/2, minTick), maxTick)
}

// A stopwatch measures waiting.
type stopwatch struct {
	last    time.Time
	maxStep time.Duration
}

func startStopwatch(timeout time.Duration) stopwatch {
	return stopwatch{time.Now(), max(timeout/minTicks, 2*minTick)}
}

// step returns the time that counts since the last step.
func (s *stopwatch) step(now time.Time) time.Duration {
	elapsed := min(max(now.Sub(s.last), 0), s.maxStep)
	s.last = now
	return elapsed
}

// withTimeout is for work that other goroutines do, such as dialing. Each tick lets those that are runnable go first.
// It calls onTick, unless that is nil.
func withTimeout(ctx context.Context, timeout time.Duration, onTick func()) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		watch := startStopwatch(timeout)
		for left := timeout; left > 0; left -= watch.step(time.Now()) {
			time.Sleep(tickFor(timeout))
			if runtime.Gosched(); ctx.Err() != nil {
				return
			}
			if onTick != nil {
				onTick()
			}
		}
	}()
	return ctx, cancel
}

// A socket notes when a write waits for the node to read. It lies below TLS, which cannot go on after a write's timeout.
type socket struct {
	*net.TCPConn
	wasFull atomic.Bool
}

func (s *socket) Write(p []byte) (written int, err error) {
	for {
		s.SetWriteDeadline(time.Now().Add(maxTick / 2))
		n, err := s.TCPConn.Write(p[written:])
		if written += n; !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		s.wasFull.Store(true)
	}
}
