// Package headroomhttp limits the requests of a net/http server.
//
// Each request is checked with the attributes "ip", "method", "path", "host" and "api_key". Their values, the RateLimit
// headers and the answers 429, 403, 400 and 503 are those of Headroom's forward auth, so one limits file serves both.
package headroomhttp

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// Config configures [New] and [Middleware]. Its zero value has the defaults of forward auth.
type Config struct {
	// Attributes adds attributes, or gives a default one other sources. The first source that has a value counts, so list
	// only those that the application reads, in its order. An empty list reads nothing.
	Attributes map[string][]Source

	// Identify returns more attributes, such as the plan of the signed-in user, or false to leave the request unchecked.
	// An empty value stands for an absent attribute.
	Identify func(*http.Request) (attrs headroom.Attributes, check bool)

	// Limits names the only limits that apply. With nil, all do.
	Limits []string

	// Cost returns the units that a request takes. With nil, it is 1.
	Cost func(*http.Request) int64

	// TrustedProxies are the addresses, networks, "loopback" and "private" whose X-Forwarded-For is believed. With nil, a
	// peer on loopback or a private network is believed for the last entry. So set an empty list, []string{}, if clients
	// come from such a network without a proxy, or through a balancer that only rewrites their source address: otherwise
	// they can choose their "ip".
	TrustedProxies []string

	// MaxDelay is the longest wait for a leaky bucket. A request that would wait longer is denied. The default is 5 s.
	MaxDelay time.Duration

	// XRateLimitHeaders also sends X-RateLimit-Limit, -Remaining and -Reset.
	XRateLimitHeaders bool

	// Report tells breakers and penalties the status of each admitted request. A panic counts as 500, and a handler that
	// has not answered by the deadline of its context as a timeout. An end user who hangs up causes no failure.
	// Limits with refund_on work without it.
	Report bool

	// OnRefusal answers a denial that is not degraded, with a status from 300 to 599. The RateLimit headers and Retry-After
	// are already set. If it writes nothing or panics, the usual answer is sent.
	OnRefusal func(w http.ResponseWriter, r *http.Request, d headroom.Decision)

	// Logger gets the causes that end users are not told, and warnings about the layout of routes. The default is slog.Default.
	Logger *slog.Logger
}

// A Source is a place in a request that may hold an attribute. Two different values in one source get 400, if a
// limit or rule uses the attribute.
type Source = gate.Source

// Header reads the header of this name.
func Header(name string) Source { return gate.Header(name) }

// Query reads the query parameter of this name.
func Query(name string) Source { return gate.Query(name) }

// Cookie reads the cookie of this name.
func Cookie(name string) Source { return gate.Cookie(name) }

// Bearer reads the token of "Authorization: Bearer TOKEN".
func Bearer() Source { return gate.Bearer() }

// A Limiter checks each request once, and passes only admitted ones on.
//
// Inside [http.StripPrefix], limits apply on both the path that the end user has sent and the rest that the next handler
// routes on. Concurrency slots are held and renewed until the response is complete, the handler ends, or a connection that
// it has hijacked is closed.
//
// A request may pass several limiters. If their clients have the same nodes, it pays each counter once, at the highest cost
// that they name, gets one set of headers, and is reported once.
type Limiter struct {
	cfg       Config
	gate      *gate.Gate
	hasRoutes atomic.Bool
}

func init() { gate.Of = func(l any) *gate.Gate { return l.(*Limiter).gate } }

// New returns a limiter. It fails only for a bad configuration.
func New(client *headroom.Client, cfg Config) (*Limiter, error) {
	g, err := gate.New(client, gate.Config{
		Attributes:        cfg.Attributes,
		Limits:            cfg.Limits,
		TrustedProxies:    cfg.TrustedProxies,
		MaxDelay:          cfg.MaxDelay,
		XRateLimitHeaders: cfg.XRateLimitHeaders,
		Report:            cfg.Report,
		Logger:            cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	return &Limiter{cfg: cfg, gate: g}, nil
}

// Middleware returns [Limiter.Handler] of a new limiter, for a server that declares no routes.
func Middleware(client *headroom.Client, cfg Config) (func(http.Handler) http.Handler, error) {
	l, err := New(client, cfg)
	if err != nil {
		return nil, err
	}
	return l.Handler, nil
}

// FromContext returns the decision that has admitted the request with this context.
func FromContext(ctx context.Context) (headroom.Decision, bool) { return gate.FromContext(ctx) }

// AddHeaders adds RateLimit, RateLimit-Policy and Retry-After to h, for a handler that makes its own check.
func AddHeaders(h http.Header, d headroom.Decision) { addAll(h, gate.Headers(d, false)) }

func (l *Limiter) serve(w http.ResponseWriter, r *http.Request, route *Route, next http.Handler) {
	request := gate.Request{
		Method: r.Method, Host: r.Host, Path: writtenPath(r.URL), Query: r.URL.RawQuery, Peer: r.RemoteAddr, Header: r.Header,
		Target: r.RequestURI, Limits: route.Limits,
	}
	var check bool
	if request.More, check = gate.Identify(r, l.cfg.Identify, route.Identify); !check {
		next.ServeHTTP(w, r)
		return
	}
	if sent, _, _ := strings.Cut(r.RequestURI, "?"); sent != request.Path {
		if u, err := url.ParseRequestURI(sent); err == nil {
			request.FullPath = writtenPath(u)
		}
	}
	if strings.Contains(request.Path, "#") || strings.Contains(request.FullPath, "#") || strings.Contains(request.Query, "#") {
		// HTTP forbids it. Package http takes it for a letter and forward auth for the end, so no reading is safe.
		http.Error(w, "400 Bad Request: the target has a fragment", http.StatusBadRequest)
		return
	}
	request.Cost = gate.Cost(r, route.Cost, route.CostOf, l.cfg.Cost)
	pass, refusal := l.gate.Admit(r.Context(), &request)
	if refusal != nil {
		l.refuse(w, r, refusal)
		return
	}
	removeHeaders(w.Header(), pass.Outer)
	addAll(w.Header(), pass.Header)
	r = r.WithContext(pass.NewContext(r.Context()))
	if pass.HoldsSlots() || l.cfg.Report || pass.Decision.Refundable {
		watch(next, w, r, pass)
	} else {
		next.ServeHTTP(w, r)
	}
}

func (l *Limiter) refuse(w http.ResponseWriter, r *http.Request, refusal *gate.Refusal) {
	framework, hasFramework := w.(gate.Refuser)
	if hasFramework {
		framework.Reset()
	}
	removeHeaders(w.Header(), refusal.Outer)
	addAll(w.Header(), refusal.Header)
	if hasFramework && framework.Refuse(refusal) {
		return
	}
	hook := func(w http.ResponseWriter, d headroom.Decision) error {
		l.cfg.OnRefusal(w, r, d)
		return nil
	}
	if l.cfg.OnRefusal != nil && l.gate.AnswerByHook(w, refusal, hook) {
		return
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Del("Content-Length")
	w.WriteHeader(refusal.Status)
	json.NewEncoder(w).Encode(refusal)
}

// writtenPath returns the path as the end user has escaped it. EscapedPath alone decodes a %2F if the path also has a
// byte that should have been escaped.
func writtenPath(u *url.URL) string {
	if u.RawPath != "" {
		if path, err := url.PathUnescape(u.RawPath); err == nil && path == u.Path {
			return u.RawPath
		}
	}
	return u.EscapedPath()
}

// removeHeaders removes what was added for a pass, unless that is nil.
func removeHeaders(h http.Header, pass *gate.Pass) {
	if pass == nil {
		return
	}
	for name, added := range pass.Header {
		if h[name] = slices.DeleteFunc(h[name], func(v string) bool { return slices.Contains(added, v) }); len(h[name]) == 0 {
			delete(h, name)
		}
	}
}

func addAll(to, from http.Header) {
	for name, values := range from {
		to[name] = append(to[name], values...)
	}
}
