// Package nodetest runs real nodes for tests.
package nodetest

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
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
	cfg.Nodes, cfg.Timeout, cfg.Logger = nodes, cmp.Or(cfg.Timeout, Patience), slog.New(slog.DiscardHandler)
	client, err := headroom.New(cfg)
	Check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// Used returns what the API key "k" has used of a limit.
func Used(t testing.TB, client *headroom.Client, limit string) int64 {
	t.Helper()
	usage, err := client.Usage(context.Background(), headroom.Attributes{"api_key": "k"}, limit)
	Check(t, err)
	return usage[0].Used
}

// A Log keeps what its Logger is given.
type Log struct{ strings.Builder }

// Logger returns a logger that writes here.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Want fails the test unless there is exactly one line for each of these texts.
func (l *Log) Want(t testing.TB, texts ...string) {
	t.Helper()
	isMissing := func(text string) bool { return !strings.Contains(l.String(), text) }
	if strings.Count(l.String(), "\n") != len(texts) || slices.ContainsFunc(texts, isMissing) {
		t.Errorf("the log is %q, want lines with %q", l.String(), texts)
	}
}

// Statuses says how often each status comes.
type Statuses map[int]int

// WantStatuses sends as many requests as want has, and compares.
func WantStatuses(t testing.TB, want Statuses, send func() (status int)) {
	t.Helper()
	got := Statuses{}
	for _, times := range want {
		for range times {
			got[send()]++
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got the statuses %v, want %v", got, want)
	}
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
