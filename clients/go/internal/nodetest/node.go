// Package nodetest runs real nodes for tests.
package nodetest

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomtest"
)

// Patience is how long a test waits for what must happen, also on a loaded machine.
const Patience = 30 * time.Second

// Start runs a node with these limits until the test ends, and returns its RPC address.
func Start(t testing.TB, limits string) string {
	t.Helper()
	return headroomtest.StartNode(t, limits).Address
}

// Client returns a patient client that is closed when the test ends.
func Client(t testing.TB, cfg headroom.Config, nodes ...string) *headroom.Client {
	t.Helper()
	cfg.Nodes, cfg.Timeout, cfg.Logger = nodes, cmp.Or(cfg.Timeout, Patience), slog.New(slog.NewTextHandler(io.Discard, nil))
	client, err := headroom.New(cfg)
	Check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// Context returns a context that ends with the test. Go 1.23 lacks t.Context.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	return ctx
}

// Used returns what the API key "k" has used of a limit.
func Used(t testing.TB, client *headroom.Client, limit string) int64 {
	t.Helper()
	usage, err := client.Usage(context.Background(), headroom.Attributes{"api_key": "k"}, limit)
	Check(t, err)
	return usage[0].Used
}

// Check ends the test after an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Eventually waits until the condition holds.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Patience); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain until " + what)
		}
	}
}

// A Relay stands between a client and a node.
type Relay struct {
	Address     string
	Connections atomic.Int64
	Reads       atomic.Int64 // Of the client's bytes.
	Hold        sync.Mutex   // While it is locked, the node gets nothing.

	open sync.Map
}

// NewRelay returns a relay to the node.
func NewRelay(t testing.TB, node string) *Relay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Check(t, err)
	r := &Relay{Address: listener.Addr().String()}
	t.Cleanup(func() {
		listener.Close()
		r.Disconnect()
	})
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			r.Connections.Add(1)
			r.open.Store(client, nil)
			go r.forward(client, node)
		}
	}()
	return r
}

// Disconnect closes the connections that are open.
func (r *Relay) Disconnect() {
	for client := range r.open.Range {
		client.(net.Conn).Close()
	}
}

func (r *Relay) forward(client net.Conn, address string) {
	defer client.Close()
	node, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer node.Close()
	go io.Copy(client, node)
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		n, err = client.Read(buffer)
		r.Reads.Add(1)
		r.Hold.Lock()
		node.Write(buffer[:n])
		r.Hold.Unlock()
	}
}
