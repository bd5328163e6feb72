package headroom_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

// answerWithLoopback serves one DNS query in the framing of TCP: 127.0.0.1 for the type A, and no record otherwise.
func answerWithLoopback(conn net.Conn) {
	defer conn.Close()
	var length uint16
	binary.Read(conn, binary.BigEndian, &length)
	query := make([]byte, length)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}
	const headerBytes, typeAndClassBytes = 12, 4
	end := headerBytes + strings.IndexByte(string(query[headerBytes:]), 0) + 1 + typeAndClassBytes
	answer := append([]byte{query[0], query[1], 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerBytes:end]...)
	if isTypeA := query[end-3] == 1; isTypeA {
		answer[7] = 1
		answer = append(answer, 0xc0, headerBytes, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1)
	}
	conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...))
}

func TestLastAddressesServeWhileDNSFails(t *testing.T) {
	for name, fail := range map[string]func(context.Context){
		"down": func(context.Context) {},
		"slow": func(context.Context) { <-t.Context().Done() },
	} {
		t.Run(name, func(t *testing.T) {
			var broken atomic.Bool
			resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
				if broken.Load() {
					fail(ctx)
					return nil, errors.New("DNS is broken")
				}
				client, server := net.Pipe()
				go answerWithLoopback(server)
				return client, nil
			}}
			relay := nodetest.NewRelay(t, nodetest.Start(t, limits))
			cfg := headroom.Config{Resolver: resolver, Fail: headroom.FailError, Timeout: 16 * time.Second}
			client := nodetest.Client(t, cfg, strings.Replace(relay.Address, "127.0.0.1", "node.test.", 1))
			_, err := client.Check(t.Context(), key)
			check(t, err)

			broken.Store(true)
			relay.Disconnect()
			_, err = client.Check(t.Context(), key)
			check(t, err)
			wantUsed(t, client, "daily", 2)
		})
	}
}

func TestNumericHostNeedsNoDNS(t *testing.T) {
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		t.Error("an address was looked up")
		return nil, errors.New("no DNS")
	}}
	wantUsed(t, nodetest.Client(t, headroom.Config{Resolver: resolver}, nodetest.Start(t, limits)), "daily", 0)
}
