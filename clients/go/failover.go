package headroom

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"headroom.example/headroom/internal/warn"
	"headroom.example/headroom/internal/wire"
)

const (
	returnAfter      = 30 * time.Second // Clients go back to their first node, so that load evens out after restarts.
	throttleIDsAfter = 30 * time.Second // Once a throttle's id is refused, throttles have none for so long.
	reportCostsAfter = 30 * time.Second // Likewise for a report's cost of 0, unless a decision is refundable before then.

	avoidEvery  = 100 * time.Millisecond // Answers that were under way must not move the client round the ring.
	passOverFor = 5 * time.Second        // A silent node may be the cause of the others' degraded answers.

	minPause, maxPause   = 10 * time.Millisecond, 200 * time.Millisecond // Between attempts that a node turns down.
	minOutage, maxOutage = 100 * time.Millisecond, time.Second           // Until the first probe.
)

// A region is the configured nodes, and which of them is in use.
type region struct {
	cfg       *Config
	log       *warn.Logger
	nodes     []*node
	first     *node
	decisions atomic.Uint64

	mu            sync.Mutex
	current       *node
	returnAt      time.Time
	avoidAt       time.Time
	outage        *Error // While it is set, calls fail at once, but for a probe now and then.
	probeAt       time.Time
	throttleIDsAt time.Time
	reportCostsAt time.Time
	closed        bool
}

type node struct {
	*endpoint
	placement atomic.Pointer[placement] // Nil unless the node answers, and tells it.

	// The region's mutex guards these.
	conn       *conn
	failure    *Error // That of the last attempt, unless it was answered.
	silentAt   time.Time
	askAt      time.Time
	askBackoff time.Duration
}

func newRegion(cfg *Config, log *warn.Logger) (*region, error) {
	g := &region{cfg: cfg, log: log}
	for text := range strings.SplitSeq(strings.Join(cfg.Nodes, ","), ",") {
		e, err := parseEndpoint(text)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(g.nodes, func(n *node) bool { return n.String() == e.String() }) {
			g.nodes = append(g.nodes, &node{endpoint: e})
		}
	}
	g.first = g.nodes[rand.IntN(len(g.nodes))]
	return g, nil
}

func (g *region) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for _, n := range g.nodes {
		if n.conn != nil {
			n.conn.end(ErrClosed)
		}
	}
}

func (g *region) newRequest(method string, params wire.Params) *request {
	timeout := g.cfg.otherTimeout()
	if methods[method]&decides != 0 {
		timeout = g.cfg.decisionTimeout()
	}
	g.mu.Lock()
	mayGenerateID := method != "throttle" || time.Now().After(g.throttleIDsAt)
	dropsCost := method == "report" && time.Now().Before(g.reportCostsAt)
	g.mu.Unlock()
	r := newRequest(method, params, timeout, mayGenerateID)
	if dropsCost {
		r.dropZeroCost()
	}
	return r
}

func (g *region) sendReportCostsFrom(at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reportCostsAt = at
}

// complete makes attempts until the request is done, its time is over, or all nodes refuse connections.
func (g *region) complete(r *request) {
	started := time.Now()
	n, outage := g.begin(started)
	if outage != nil {
		r.err = outage
		return
	}
	failed := g.tryOwner(n, r)
	// The first refusal may be that of an old connection to a node that is back, so one more is allowed.
	for pause, refusals := minPause, 0; !r.done && refusals <= len(g.nodes); {
		switch err := g.attempt(n, r, g.cfg.patience()); {
		case err == nil:
			refusals = 0
			if !r.done && r.err.isTransient() {
				wait := min(pause/2+rand.N(pause/2), r.timeLeft)
				time.Sleep(wait)
				r.timeLeft -= wait
				n, pause = g.after(n, failed), min(2*pause, maxPause)
			}
		case !errors.Is(err, errLate):
			if !errors.Is(err, errSilent) {
				refusals++
			}
			failed = append(failed, n)
			n = g.leave(n, failed, r.err)
		}
		if r.timeLeft <= 0 {
			break
		}
	}
	if r.costRefused {
		g.sendReportCostsFrom(time.Now().Add(reportCostsAfter))
	}
	if !r.done || r.metOlderNode {
		g.conclude(r, time.Since(started))
	}
}

// begin returns the node to start at, or the outage that fails the call at once.
func (g *region) begin(now time.Time) (*node, *Error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.outage != nil {
		if now.Before(g.probeAt) {
			return nil, g.outage
		}
		g.probeAt = now.Add(g.cfg.patience()) // This call is the probe.
	}
	if now.After(g.returnAt) {
		g.current = g.first
	}
	return g.current, nil
}

// conclude opens the breaker if no node answers, so that an outage does not cost each call the whole timeout.
func (g *region) conclude(r *request, took time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.metOlderNode {
		g.throttleIDsAt = time.Now().Add(throttleIDsAfter)
	}
	var causes []string
	for _, n := range g.nodes {
		if r.done || n.failure == nil {
			return
		}
		causes = append(causes, n.failure.Message)
	}
	g.outage, g.probeAt = unavailable(strings.Join(causes, "; ")), time.Now().Add(min(max(took, minOutage), maxOutage))
	r.err = g.outage
}

// attempt sends the request to one node, and records the outcome in it. The error says why the node did not answer.
func (g *region) attempt(n *node, r *request, patience time.Duration) error {
	body, err := wire.Body(r.method, r.params)
	if err != nil {
		r.err, r.done = invalidArgument(err.Error()), true
		return nil
	}
	conn := g.connTo(n)
	if conn == nil {
		r.fail(unavailable(ErrClosed.Error()), false)
		return ErrClosed
	}
	if r.resendsToken {
		conn.authenticate(g.cfg)
	}
	if !r.repeatable {
		patience *= 2 // What cannot be sent again gains nothing from giving up early.
	}
	r.node = n
	x := conn.roundTrip(body, patience, r.timeLeft)
	if r.timeLeft = x.timeLeft; x.err == nil {
		r.answer(x.response.Result, x.response.Error)
	} else {
		r.fail(unavailable(n.String()+": "+x.err.Error()), x.isSent())
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if x.err == nil {
		n.failure, g.outage = nil, nil
	} else if !errors.Is(x.err, errLate) {
		n.failure = r.err
	}
	if errors.Is(x.err, errSilent) {
		n.silentAt = time.Now()
	}
	return x.err
}

// connTo returns nil once the client is closed.
func (g *region) connTo(n *node) *conn {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	if n.conn == nil || n.conn.hasEnded() {
		n.conn = newConn(n.endpoint, g.cfg)
	}
	return n.conn
}

// after returns the next node of the ring, but one that has failed only if all have.
func (g *region) after(n *node, failed []*node) *node {
	place := slices.Index(g.nodes, n) + 1
	for i := range g.nodes {
		if next := g.nodes[(place+i)%len(g.nodes)]; !slices.Contains(failed, next) {
			return next
		}
	}
	return g.nodes[place%len(g.nodes)]
}

// avoid lets later calls start at the next node, if they would have started at n, which has given a degraded answer.
// It may be cut off from the majority. Its connection stays open.
func (g *region) avoid(n *node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := time.Now(); g.current == n && !now.Before(g.avoidAt) {
		silent := slices.DeleteFunc(slices.Clone(g.nodes), func(m *node) bool { return m == n || now.Sub(m.silentAt) > passOverFor })
		g.current, g.returnAt, g.avoidAt = g.after(n, silent), now.Add(returnAfter), now.Add(avoidEvery)
	}
}

// leave returns the node to try after n has failed. Later calls start there, if they would have started at n.
func (g *region) leave(n *node, failed []*node, cause error) *node {
	g.forget(n)
	next := g.after(n, failed)
	g.mu.Lock()
	moves := g.current == n && next != n
	if moves {
		g.current, g.returnAt = next, time.Now().Add(returnAfter)
	}
	g.mu.Unlock()
	if moves {
		g.log.Warn("moving to another node", cause)
	}
	return next
}
