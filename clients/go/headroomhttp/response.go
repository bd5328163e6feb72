package headroomhttp

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"

	"github.com/felixge/httpsnoop"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// A response follows a handler's answer to an admitted request.
//
// It frees the slots just before the last byte. Any later, the end user's next request could find its own slot taken. Any
// earlier, slow readers of large responses would hold no slot.
type response struct {
	pass      *gate.Pass
	request   *http.Request
	header    http.Header
	status    int   // Zero until the head is written.
	bytesLeft int64 // Negative if the length is unknown.
	hijacked  bool
	abandoned bool // The end user had hung up when the head was written.
	delivered bool // The end user was there for the last byte, so leaving after that is no hang-up.
}

// watch serves the request, releases its slots and reports its outcome.
func watch(next http.Handler, w http.ResponseWriter, r *http.Request, pass *gate.Pass) {
	s := &response{pass: pass, request: r, header: w.Header(), bytesLeft: -1}
	panicked := true
	defer func() {
		if panicked || !s.hijacked {
			pass.Release()
		}
		if pass.TakeReport() {
			pass.Report(s.outcome(panicked), !s.delivered && gate.HasHungUp(r.Context().Err()))
		}
	}()
	next.ServeHTTP(s.wrap(w), r)
	panicked = false
}

// outcome returns 0 if there is none. End users must not be able to open a breaker by hanging up, which makes handlers
// fail, nor to escape a penalty.
func (s *response) outcome(panicked bool) int {
	switch err := s.request.Context().Err(); {
	case s.abandoned && s.status >= http.StatusInternalServerError:
		return 0
	case errors.Is(err, context.Canceled):
		return s.status
	case err != nil && (s.status == 0 || s.status >= http.StatusInternalServerError):
		return headroom.StatusTimeout
	case panicked:
		return http.StatusInternalServerError
	default:
		return cmp.Or(s.status, http.StatusOK)
	}
}

// wrap returns a writer that has exactly the optional interfaces of w.
func (s *response) wrap(w http.ResponseWriter) http.ResponseWriter {
	write := writerFunc(func(p []byte) (int, error) {
		isThere := s.request.Context().Err() == nil
		n, err := s.write(w, p)
		s.delivered = s.delivered || isThere && err == nil && s.bytesLeft == 0
		return n, err
	})
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		Write: func(httpsnoop.WriteFunc) httpsnoop.WriteFunc { return httpsnoop.WriteFunc(write) },
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) {
				s.noteHead(status)
				next(status)
			}
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() {
				if s.noteHead(http.StatusOK); s.bytesLeft == 0 {
					s.complete()
				}
				next()
			}
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(source io.Reader) (int64, error) {
				if s.pass.HoldsSlots() {
					return io.Copy(write, source)
				}
				n, err := next(source) // It may use sendfile.
				if n > 0 {
					s.noteHead(http.StatusOK)
					s.delivered = err == nil && n == s.bytesLeft && !s.abandoned
				}
				return n, err
			}
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) {
				conn, buffers, err := next()
				if err == nil {
					conn = s.noteHijack(conn)
				}
				return conn, buffers, err
			}
		},
	})
}

func (s *response) noteHead(status int) {
	if s.status != 0 || status < http.StatusOK && status != http.StatusSwitchingProtocols {
		return
	}
	s.status, s.abandoned = status, errors.Is(s.request.Context().Err(), context.Canceled)
	// Without a length the handler may be streaming, which it does for HEAD too.
	length, err := strconv.ParseInt(s.header.Get("Content-Length"), 10, 64)
	if status == http.StatusNoContent || status == http.StatusNotModified || err == nil && s.request.Method == http.MethodHead {
		s.bytesLeft = 0
	} else if err == nil {
		s.bytesLeft = length
	}
}

func (s *response) write(w io.Writer, p []byte) (int, error) {
	s.noteHead(http.StatusOK)
	if len(p) == 0 || int64(len(p)) != s.bytesLeft || !s.pass.HoldsSlots() {
		n, err := w.Write(p)
		if s.bytesLeft > 0 {
			s.bytesLeft -= int64(n)
		}
		return n, err
	}
	n, err := w.Write(p[:len(p)-1])
	if err != nil {
		return n, err
	}
	s.bytesLeft = 0
	s.complete()
	last, err := w.Write(p[n:])
	return n + last, err
}

// complete frees the slots, unless the end user has hung up. Then they last as long as the handler.
func (s *response) complete() {
	if s.request.Context().Err() == nil {
		s.delivered = true
		s.pass.Release()
	}
}

func (s *response) noteHijack(conn net.Conn) net.Conn {
	s.hijacked, s.status = true, cmp.Or(s.status, http.StatusSwitchingProtocols)
	if !s.pass.HoldsSlots() {
		return conn
	}
	leased := &leasedConn{conn, s.pass}
	// The runtime closes a connection that its handler has dropped, so the slots go then too.
	runtime.SetFinalizer(leased, func(c *leasedConn) { go c.pass.Release() })
	return leased
}

// A leasedConn is a hijacked connection, which may outlive its handler.
type leasedConn struct {
	net.Conn
	pass *gate.Pass
}

func (c *leasedConn) Close() error {
	c.pass.Release()
	return c.Conn.Close()
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
