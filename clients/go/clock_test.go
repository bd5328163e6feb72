package headroom_test

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

func TestCallsEndWhereverANodeStalls(t *testing.T) {
	const answerToNobody = "\x94\x01\x00\xc0\xc0"
	for name, test := range map[string]struct {
		tls      *tls.Config
		keyBytes int
		chatter  string
	}{
		"in the handshake":          {tls: &tls.Config{}},
		"before it reads":           {keyBytes: 1_000_000},
		"while it answers the rest": {chatter: answerToNobody},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			check(t, err)
			defer listener.Close()
			go func() {
				for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
					defer conn.Close()
					for err := error(nil); err == nil && test.chatter != ""; time.Sleep(time.Millisecond) {
						_, err = conn.Write([]byte(test.chatter))
					}
				}
			}()
			cfg := headroom.Config{Timeout: 200 * time.Millisecond, Fail: headroom.FailError, TLS: test.tls}
			client := nodetest.Client(t, cfg, listener.Addr().String())
			concurrently(16, func(int) {
				_, err := client.Check(t.Context(), headroom.Attributes{"api_key": strings.Repeat("k", test.keyBytes)})
				wantError(t, err, headroom.ErrUnavailable)
			})
		})
	}
}
