// Package headroom is the client of Headroom, a rate limiter for APIs that run in several regions.
//
// A [Client] talks to the nodes of one region. It moves to another node when one fails, and its retries charge once.
// [Client.Check] decides a request, [Client.Wait] blocks until it may go ahead, [Client.Acquire] holds concurrency
// slots, and [Client.Reserve] is for costs that are known only afterwards. The packages headroomhttp, headroomecho
// and headroomgrpc limit the requests of a server, and headroomtest has nodes for tests.
//
// # Contexts
//
// A call returns the error of its context as soon as that ends. It does not fail open then, since end users can often
// end a context. A request that is under way is completed in the background, so it may still be charged; slots that it
// took are released.
package headroom

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"headroom.example/headroom/internal/bridge"
	"headroom.example/headroom/internal/warn"
	"headroom.example/headroom/internal/wire"
)

// maxTimeout leaves a second of the minute for which nodes remember an id.
const maxTimeout = 59 * time.Second

// A FailMode says what a decision is when no node can answer.
type FailMode int

const (
	FailOpen   FailMode = iota // Admit the request.
	FailClosed                 // Deny the request.
	FailError                  // Return an error that is ErrUnavailable.
)

// Config configures a [Client]. Its zero value is for a node on this machine.
type Config struct {
	// Nodes are the RPC addresses of one region, as HOST or HOST:PORT. List them all. The default is 127.0.0.1:7400.
	Nodes []string

	// Timeout bounds a call with all its retries. The default is 2 s for a decision, and 5 s for the other calls, which
	// may have to wait for a failover. A node that sends nothing for a quarter of a decision's timeout is left.
	// Only waiting for nodes counts: a process that is too busy to send or to read takes longer, and keeps its limits.
	Timeout time.Duration

	// Fail decides when no node can. It does not cover ErrInvalidArgument and ErrUnauthorized, so that neither an
	// oversized value nor a wrong token turns the limits off.
	Fail FailMode

	// Token is the token for nodes that want one, usually of the role "check".
	Token string

	// TLS turns TLS on. A certificate that cannot be verified counts as an outage.
	TLS *tls.Config

	// DisableDirect sends all checks to one node, instead of each to the node that owns its counters.
	DisableDirect bool

	// DisableRememberedDenials always asks a node, instead of repeating a denial for up to 250 ms.
	DisableRememberedDenials bool

	// Resolver looks up host names. The default is net.DefaultResolver.
	Resolver *net.Resolver

	// OnEvent is called for each decision and for each call that fails, also in the background. It runs before the call
	// returns, and gets its context. It must be quick, and safe for concurrent use. A panic in it is logged.
	OnEvent func(context.Context, Event)

	// Logger gets the problems that no call returns, such as failing open. The default is slog.Default.
	Logger *slog.Logger
}

func (cfg *Config) decisionTimeout() time.Duration { return cmp.Or(cfg.Timeout, 2*time.Second) }
func (cfg *Config) otherTimeout() time.Duration    { return cmp.Or(cfg.Timeout, 5*time.Second) }
func (cfg *Config) patience() time.Duration        { return cfg.decisionTimeout() / 4 }

// A Client is safe for concurrent use. Make one and keep it: it has one connection to each node, which all calls share.
type Client struct {
	cfg     Config
	log     warn.Logger
	region  *region
	nodes   string // The addresses, sorted.
	denials atomic.Pointer[denials]

	mu     sync.RWMutex // Orders the closing of closed and the start of calls.
	closed chan struct{}
	calls  sync.WaitGroup
}

func init() { bridge.Nodes = func(client any) string { return client.(*Client).nodes } }

// New returns a client that connects on first use. It fails only for a bad configuration.
func New(cfg Config) (*Client, error) {
	if cfg.Timeout != 0 && (cfg.Timeout < time.Millisecond || cfg.Timeout > maxTimeout) {
		return nil, fmt.Errorf("headroom: Timeout must be from 1ms to %v, not %v", maxTimeout, cfg.Timeout)
	}
	if cfg.Fail < FailOpen || cfg.Fail > FailError {
		return nil, fmt.Errorf("headroom: Fail must be FailOpen, FailClosed or FailError, not %d", cfg.Fail)
	}
	if len(cfg.Nodes) == 0 {
		cfg.Nodes = []string{"127.0.0.1"}
	}
	cfg.Token = strings.TrimSpace(cfg.Token)
	c := &Client{cfg: cfg, log: warn.Logger{To: cfg.Logger}, closed: make(chan struct{})}
	c.denials.Store(new(denials))
	var err error
	if c.region, err = newRegion(&c.cfg, &c.log); err != nil {
		return nil, err
	}
	var addresses []string
	for _, n := range c.region.nodes {
		addresses = append(addresses, n.String())
	}
	slices.Sort(addresses)
	c.nodes = strings.Join(addresses, ",")
	return c, nil
}

// Close waits for the calls that are under way, also in the background, and closes the connections. Later calls return
// [ErrClosed], and so do those that are waiting for their turn; [Client.Wait] and [Client.Reserve] give their units
// back first. Leases that are still held expire.
func (c *Client) Close() error {
	c.mu.Lock()
	if !c.isClosed() {
		close(c.closed)
	}
	c.mu.Unlock()
	c.calls.Wait()
	c.region.close()
	return nil
}

func (c *Client) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// enter registers a call that Close must wait for.
func (c *Client) enter() error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.isClosed() {
		return ErrClosed
	}
	c.calls.Add(1)
	return nil
}

// run returns what work returns, or the error of ctx if that ends first. The work goes on then, and undo, unless nil,
// gets its result, which is zero after an error. Failover thus finds a silent node even if every caller gives up early.
func run[T any](ctx context.Context, c *Client, work func() (T, error), undo func(T)) (result T, err error) {
	if err := ctx.Err(); err != nil {
		return result, err
	}
	if err := c.enter(); err != nil {
		return result, err
	}
	if ctx.Done() == nil {
		defer c.calls.Done()
		return work()
	}
	type outcome struct {
		result T
		err    error
	}
	handover := make(chan outcome)
	go func() {
		defer c.calls.Done()
		result, err := work()
		select {
		case handover <- outcome{result, err}:
		case <-ctx.Done():
			if undo != nil {
				undo(result)
			}
		}
	}()
	select {
	case o := <-handover:
		return o.result, o.err
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

// cleanUp runs work, but waits for it no longer than for one node. During a failover it goes on in the background.
// Its caller has called enter.
func (c *Client) cleanUp(work func()) {
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.patience())
	defer cancel()
	c.calls.Go(func() {
		defer cancel()
		work()
	})
	<-ctx.Done()
}

// call makes a call that is no decision.
func call[T any](ctx context.Context, c *Client, method string, params wire.Params, read func(*wire.Value) T) (T, error) {
	started := time.Now()
	result, err := run(ctx, c, func() (T, error) { return complete(c, method, params, read) }, nil)
	if isAbsent := method == "overrides.get" && errors.Is(err, ErrNotFound); !isAbsent {
		c.emitFailure(ctx, method, params, started, err)
	}
	return result, err
}

// undo makes a call that no caller waits for, from within run or cleanUp.
func (c *Client) undo(method string, params wire.Params, warning string) {
	started := time.Now()
	if _, err := complete(c, method, params, (*wire.Value).Raw); err != nil {
		c.log.Warn(warning, err)
		c.emitFailure(context.Background(), method, params, started, err)
	}
}

// complete makes a call from within run or cleanUp.
func complete[T any](c *Client, method string, params wire.Params, read func(*wire.Value) T) (T, error) {
	r := c.region.newRequest(method, params)
	c.region.complete(r)
	if methods[method]&keepsDenials == 0 {
		c.denials.Store(new(denials))
	}
	return outcomeOf(r, read)
}

func (c *Client) sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.closed:
		return cmp.Or(ctx.Err(), ErrClosed)
	}
}
