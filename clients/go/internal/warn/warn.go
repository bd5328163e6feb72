// Package warn logs problems that may come with every request.
package warn

import (
	"cmp"
	"log/slog"
	"sync"
	"time"
)

const interval = 5 * time.Second

// A Logger logs each message at most once in five seconds.
type Logger struct {
	To *slog.Logger // Nil stands for slog.Default.

	mu   sync.Mutex
	last map[string]time.Time
	told sync.Map // The messages of Once.
}

// Once logs a constant message the first time only. The arguments are those of [slog.Warn].
func (l *Logger) Once(message string, args ...any) {
	if _, isTold := l.told.LoadOrStore(message, nil); !isTold {
		cmp.Or(l.To, slog.Default()).Warn("headroom: "+message, args...)
	}
}

// Warn logs a constant message with its cause.
func (l *Logger) Warn(message string, err error) {
	if l.isDue(message) {
		cmp.Or(l.To, slog.Default()).Warn("headroom: "+message, "error", err)
	}
}

func (l *Logger) isDue(message string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last[message]) < interval {
		return false
	}
	if l.last == nil {
		l.last = map[string]time.Time{}
	}
	l.last[message] = time.Now()
	return true
}
