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
	"strings"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/warn"
)

const (
	defaultMaxDelay = 5 * time.Second

	// maxReportWait is how long a response waits for its report, so that a penalty holds for the end user's next request.
	maxReportWait = 100 * time.Millisecond
)

// Config is the settings that packages headroomhttp and headroomgrpc document.
type Config struct {
	Attributes        map[string][]Source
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
	Peer         string
	Header       map[string][]string
	More         headroom.Attributes // The application's own, which replace those of the same name.
}

// A Gate admits or refuses requests.
type Gate struct {
	cfg      Config
	client   *headroom.Client
	proxies  proxies
	ipHeader string
	log      warn.Logger
}

// New returns a gate, or what is wrong with cfg.
func New(client *headroom.Client, cfg Config) (*Gate, error) {
	if client == nil || cfg.MaxDelay < 0 {
		return nil, errors.New("headroom: the client must not be nil, nor MaxDelay negative")
	}
	sources := map[string][]Source{"ip": {Header("X-Forwarded-For")}, "api_key": {Header("X-Api-Key")}}
	maps.Copy(sources, cfg.Attributes)
	for name, list := range sources {
		// A bad name would otherwise show only as a 400 for each request.
		if !namePattern.MatchString(name) || slices.ContainsFunc(list, func(s Source) bool { return s.name == "" }) {
			return nil, fmt.Errorf("headroom: the attribute %q has a bad name, or a source without one", name)
		}
		isOneHeader := len(list) == 1 && list[0].kind == header
		if len(list) > 0 && !isOneHeader && slices.Contains([]string{"ip", "method", "path", "host"}, name) {
			return nil, fmt.Errorf("headroom: the attribute %q is read from one header, which a proxy sets", name)
		}
	}
	g := &Gate{cfg: cfg, client: client, log: warn.Logger{To: cfg.Logger}}
	if ip := sources["ip"]; len(ip) > 0 {
		g.ipHeader = ip[0].name
	}
	delete(sources, "ip")
	g.cfg.Attributes, g.cfg.MaxDelay = sources, cmp.Or(cfg.MaxDelay, defaultMaxDelay)
	var err error
	g.proxies, err = parseProxies(cfg.TrustedProxies)
	return g, err
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

// A Pass is an admitted request. Its holder releases the lease.
type Pass struct {
	*headroom.Lease
	Header http.Header // For the response.

	gate       *Gate
	attributes headroom.Attributes
}

// Admit checks a request and waits out its delay. It returns either a pass or a refusal.
func (g *Gate) Admit(ctx context.Context, r *Request) (*Pass, *Refusal) {
	attributes, err := g.attributes(r)
	if err != nil {
		return nil, g.refusal(err)
	}
	lease, err := g.acquire(ctx, r, attributes)
	if err != nil {
		return nil, g.refusal(err)
	}
	return &Pass{lease, Headers(lease.Decision, g.cfg.XRateLimitHeaders), g, attributes}, nil
}

// HoldsSlots reports whether the lease has anything to release.
func (p *Pass) HoldsSlots() bool { return p.Lost() != nil }

// Report reports the request's outcome, if the gate is configured to.
func (p *Pass) Report(status int) {
	if !p.gate.cfg.Report {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := p.gate.client.Report(context.Background(), p.attributes, status); err != nil {
			p.gate.log.Warn("cannot report an outcome", err)
		}
	}()
	select {
	case <-done:
	case <-time.After(maxReportWait):
	}
}

// attributes also replaces r.Path, if a header is configured to give the path.
func (g *Gate) attributes(r *Request) (headroom.Attributes, error) {
	attributes := headroom.Attributes{}
	for name, sources := range g.cfg.Attributes {
		found, err := firstValue(r, name, sources)
		switch {
		case err != nil:
			return nil, err
		case found == "":
		case name == "path":
			r.Path = found[:strings.IndexAny(found+"?", "?#")]
		default:
			attributes[name] = value(found)
		}
	}
	path, err := cleanPath(r.Path, false)
	if err != nil {
		return nil, err
	}
	attributes["path"] = path
	attributes["ip"] = formatAddress(g.proxies.client(r.Peer, r.lines(g.ipHeader)))
	attributes["method"] = strings.Map(upper, cmp.Or(attributes["method"], value(r.Method)))
	attributes["host"] = host(cmp.Or(attributes["host"], r.Host))
	for name, text := range r.More {
		if delete(attributes, name); text != "" {
			attributes[name] = value(text)
		}
	}
	return attributes, nil
}

// acquire makes sure that no other reading of the path escapes a limit.
func (g *Gate) acquire(ctx context.Context, r *Request, attributes headroom.Attributes) (*headroom.Lease, error) {
	maxDelay := headroom.MaxDelay(g.cfg.MaxDelay)
	if _, ok := r.More["path"]; ok {
		return g.client.Acquire(ctx, attributes, maxDelay)
	}
	opts := []headroom.Option{maxDelay}
	if strings.ContainsAny(r.Path, ".%") {
		if other, _ := cleanPath(r.Path, true); other != attributes["path"] {
			opts = append(opts, headroom.OtherPath(other))
		}
	}
	lease, err := g.client.Acquire(ctx, attributes, opts...)
	if err != nil || lease.Decision.Reason != headroom.ReasonRule {
		return lease, err
	}
	// An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
	if literal := literalPath(r.Path); literal != attributes["path"] {
		attributes = maps.Clone(attributes)
		attributes["path"] = literal
		return g.client.Acquire(ctx, attributes, maxDelay)
	}
	return lease, nil
}

type decisionKey struct{}

// NewContext returns a context that carries the decision.
func (p *Pass) NewContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, decisionKey{}, &p.Decision)
}

// FromContext returns the decision of NewContext.
func FromContext(ctx context.Context) (headroom.Decision, bool) {
	if d, ok := ctx.Value(decisionKey{}).(*headroom.Decision); ok {
		return *d, true
	}
	return headroom.Decision{}, false
}
