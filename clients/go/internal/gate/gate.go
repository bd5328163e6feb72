// Package gate does what the HTTP middleware and the gRPC interceptors have in common: it reads a request's attributes
// and answers as forward auth does.
package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/bridge"
	"headroom.example/headroom/internal/warn"
)

const (
	defaultMaxDelay = 5 * time.Second
	maxCost         = 1<<53 - 1
	maxLimits       = 32
)

// Config is the settings that packages headroomhttp and headroomgrpc document.
type Config struct {
	Attributes        map[string][]Source
	Limits            []string
	TrustedProxies    []string
	MaxDelay          time.Duration
	XRateLimitHeaders bool
	Report            bool
	Logger            *slog.Logger
}

// A Request is what a gate reads of an HTTP request or a gRPC call.
type Request struct {
	Method, Host string
	Path, Query  string // Escaped.
	FullPath     string // With the prefix that a mount has removed from Path. Escaped, and optional.
	Target       string // As it was received. It tells this request from those that its handler makes with its context.
	Cost         int64
	Limits       []string // The route's, which are added to the gate's.
	Peer         string
	Header       map[string][]string
	More         headroom.Attributes // The application's own, which replace those of the same name.

	invalid map[string]string
}

// A Gate admits or refuses requests.
type Gate struct {
	cfg      Config
	client   *headroom.Client
	nodes    passForNodes
	proxies  proxies
	ipHeader string
	log      warn.Logger
}

// New returns a gate, or what is wrong with cfg.
func New(client *headroom.Client, cfg Config) (*Gate, error) {
	if client == nil || cfg.MaxDelay < 0 {
		return nil, errors.New("headroom: the client must not be nil, nor MaxDelay negative")
	}
	if err := CheckLimits(cfg.Limits); err != nil {
		return nil, err
	}
	sources := map[string][]Source{"ip": {Header("X-Forwarded-For")}, "api_key": {Header("X-Api-Key")}}
	maps.Copy(sources, cfg.Attributes)
	for name, list := range sources {
		// A bad name would otherwise show only as a 400 for each request.
		if isBad(name) || slices.ContainsFunc(list, func(s Source) bool { return s.name == "" }) {
			return nil, fmt.Errorf("headroom: the attribute %q has a bad name, or a source without one", name)
		}
		isOneHeader := len(list) == 1 && list[0].kind == header
		if len(list) > 0 && !isOneHeader && slices.Contains(requestLine, name) {
			return nil, fmt.Errorf("headroom: the attribute %q is read from one header, which a proxy sets", name)
		}
	}
	g := &Gate{cfg: cfg, client: client, nodes: passForNodes(bridge.Nodes(client)), log: warn.Logger{To: cfg.Logger}}
	if ip := sources["ip"]; len(ip) > 0 {
		g.ipHeader = ip[0].name
	}
	delete(sources, "ip")
	g.cfg.Attributes, g.cfg.Limits, g.cfg.MaxDelay = sources, slices.Clone(cfg.Limits), cmp.Or(cfg.MaxDelay, defaultMaxDelay)
	var err error
	g.proxies, err = parseProxies(cfg.TrustedProxies)
	return g, err
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

func isBad(name string) bool { return !namePattern.MatchString(name) }

// CheckLimits returns what is wrong with the names of limits.
func CheckLimits(limits []string) error {
	if limits != nil && len(limits) == 0 || len(limits) > maxLimits || slices.ContainsFunc(limits, isBad) {
		return fmt.Errorf("headroom: Limits must have 1 to %d names, or be nil for all limits, not %q", maxLimits, limits)
	}
	return nil
}

// Admit checks a request and waits out its delay. It returns either a pass or a refusal.
func (g *Gate) Admit(ctx context.Context, r *Request) (*Pass, *Refusal) {
	p := &Pass{gate: g, ctx: ctx, target: r.Target, xRateLimit: g.cfg.XRateLimitHeaders}
	if outer, ok := ctx.Value(g.nodes).(*Pass); ok && outer.target == r.Target {
		p.Outer, p.xRateLimit = outer, p.xRateLimit || outer.xRateLimit
	}
	if refusal := g.check(ctx, r, p); refusal != nil {
		if p.Release(); refusal.Status < http.StatusInternalServerError {
			g.undo(ctx, p)
		}
		return nil, refusal
	}
	p.Outer.supersede()
	p.Header = Headers(p.Decision, p.xRateLimit)
	p.tellsOutcome.Store(g.cfg.Report)
	p.owesReport.Store(g.cfg.Report || p.Decision.Refundable)
	for outer := p.Outer; outer != nil; outer = outer.Outer {
		outer.hasInner.Store(true)
		if g.cfg.Report {
			outer.tellsOutcome.Store(false)
		}
	}
	return p, nil
}

func (g *Gate) check(ctx context.Context, r *Request, p *Pass) *Refusal {
	if r.Cost < 0 || r.Cost > maxCost { // The application's mistake, which must not look like its caller's.
		g.log.Warn("cannot check a request", fmt.Errorf("the cost must be from 0 to 2^53 - 1, not %d", r.Cost))
		return misconfigured()
	}
	var err error
	if p.question, err = g.question(r); err != nil {
		return g.refusal(err)
	}
	p.asked = time.Now()
	lease, err := g.ask(ctx, p)
	if d, ok := denialOf(err); ok {
		d = including(p.paid(), d)
		refusal := denial(d, p.xRateLimit)
		refusal.Outer = p.Outer.supersede()
		if isForHook(d) {
			refusal.decision, refusal.passes = &d, passesOf(ctx, r.Target)
		}
		return refusal
	} else if err != nil {
		return g.refusalOfCheck(&p.question, err)
	}
	p.Decision = including(p.paid(), lease.Decision)
	p.add(&p.question, lease)
	return nil
}

// ask makes sure that no other reading of the path escapes a limit.
func (g *Gate) ask(ctx context.Context, p *Pass) (*headroom.Lease, error) {
	if p.question.literal == p.question.paths {
		return g.acquire(ctx, p)
	}
	probe, events := bridge.HoldEvents(ctx)
	lease, err := g.acquire(probe, p)
	if err != nil || lease.Decision.Reason != headroom.ReasonRule {
		events.Emit(ctx)
		return lease, err
	}
	// An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
	p.question = p.question.literally()
	return g.acquire(ctx, p)
}
