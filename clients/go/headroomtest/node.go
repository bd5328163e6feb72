// Package headroomtest has nodes for the tests of an application: a real one, and a scripted stand-in for machines
// without the program headroomd.
//
// A client that fails open lets a test pass with no limiter at all. The clients of this package return the error instead.
package headroomtest

import (
	"bufio"
	"cmp"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"headroom.example/headroom"
)

const patience = 30 * time.Second

// A server is what both kinds of nodes have.
type server struct {
	Address string // That of its RPC port, on loopback.

	t    testing.TB
	stop func()
}

// Client returns a new client, which is closed when the test ends. It has [headroom.FailError] and a timeout of 30 s,
// and remembers no denials.
func (s *server) Client() *headroom.Client {
	s.t.Helper()
	client, err := headroom.New(headroom.Config{
		Nodes: []string{s.Address}, Timeout: patience, Fail: headroom.FailError, DisableRememberedDenials: true,
	})
	check(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	return client
}

// Close stops the node, which its clients see as an outage. The end of the test does so too.
func (s *server) Close() { s.stop() }

// A Node is a running "headroomd --dev".
type Node struct{ server }

// An Option configures [StartNode].
type Option struct{ program string }

// Program gives the path of headroomd. The default is $HEADROOMD, or else headroomd on the PATH.
func Program(path string) Option { return Option{path} }

var (
	readyPattern = regexp.MustCompile(`event=ready .*rpc=(\S+)`)
	pathPattern  = regexp.MustCompile(`^.*\.(ya?ml|json)$`)
)

// StartNode runs a node until the test ends. The limits are the text of a limits file, or its path, which ends in .yaml,
// .yml or .json. If the program is missing or refuses the limits, the test fails with the cause.
func StartNode(t testing.TB, limits string, opts ...Option) *Node {
	t.Helper()
	program := cmp.Or(os.Getenv("HEADROOMD"), "headroomd")
	for _, o := range opts {
		program = cmp.Or(o.program, program)
	}
	dir, file := t.TempDir(), limits
	if !pathPattern.MatchString(limits) {
		file = filepath.Join(dir, "limits.yaml")
		check(t, os.WriteFile(file, []byte(limits), 0o600))
	}
	process := exec.Command(program, "--dev", "--rpc", "127.0.0.1:0", "--limits", file, "--data", filepath.Join(dir, "data"))
	output, err := process.StderrPipe()
	check(t, err)
	if err := process.Start(); err != nil {
		t.Fatalf("headroomtest: %v; install headroomd, set HEADROOMD to its path, or use StartFake", err)
	}
	n := &Node{server{t: t, stop: sync.OnceFunc(func() {
		process.Process.Kill()
		process.Wait()
	})}}
	t.Cleanup(n.Close)
	defer time.AfterFunc(patience, n.Close).Stop()
	var log []string
	for lines := bufio.NewScanner(output); lines.Scan(); log = append(log, lines.Text()) {
		if found := readyPattern.FindStringSubmatch(lines.Text()); found != nil {
			go io.Copy(io.Discard, output)
			n.Address = found[1]
			return n
		}
	}
	t.Fatalf("headroomtest: %s has not become ready:\n%s", program, strings.Join(log, "\n"))
	return nil
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("headroomtest: %v", err)
	}
}
