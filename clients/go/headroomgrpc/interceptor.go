// Package headroomgrpc limits the calls of a gRPC server.
//
// A call is checked as Headroom's forward auth would check it at a gateway: its "method" is POST, its "path" the full
// method name, its "host" the authority, and its "api_key" the metadata x-api-key. A refusal is ResourceExhausted for a
// limit, PermissionDenied for a rule, InvalidArgument if the call cannot be checked, and Unavailable if the client fails
// closed. The RateLimit headers and Retry-After are sent as header metadata, or with a refusal as trailer metadata.
package headroomgrpc

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// Config configures a [Limiter]. Its zero value has the defaults of forward auth.
type Config struct {
	// Attributes adds attributes, or gives a default one other sources. The first source that has a value counts.
	Attributes map[string][]Source

	// Identify returns more attributes, or false to leave the call unchecked, as for health checks. An empty value stands
	// for an absent attribute.
	Identify func(ctx context.Context, fullMethod string) (attrs headroom.Attributes, check bool)

	// Limits names the only limits that apply. With nil, all do.
	Limits []string

	// Cost returns the units that a call takes. With nil, it is 1.
	Cost func(ctx context.Context, fullMethod string) int64

	// TrustedProxies are the addresses, networks, "loopback" and "private" whose x-forwarded-for is believed. With nil, a
	// peer on loopback or a private network is believed for the last entry. So set an empty list, []string{}, if clients
	// come from such a network without a proxy, or through a balancer that only rewrites their source address: otherwise
	// they can choose their "ip".
	TrustedProxies []string

	// MaxDelay is the longest wait for a leaky bucket. A call that would wait longer is denied. The default is 5 s.
	MaxDelay time.Duration

	// XRateLimitHeaders also sends x-ratelimit-limit, -remaining and -reset.
	XRateLimitHeaders bool

	// Report tells breakers and penalties how each admitted call ended, as the HTTP status of its code. A panic counts as
	// 500. A caller that cancels, or whose own deadline passes, causes no failure. Limits with refund_on work without it.
	Report bool

	// OnRefusal returns the status error for a denial that is not degraded. What it gives to [grpc.SetTrailer] replaces the
	// usual metadata with the same keys. If it returns nil or another error, or panics, the usual error is sent.
	OnRefusal func(ctx context.Context, fullMethod string, d headroom.Decision) error

	// Logger gets the causes that callers are not told. The default is slog.Default.
	Logger *slog.Logger
}

// A Source is a place in a call that may hold an attribute. A call with two different values in one is refused,
// if a limit or rule uses the attribute.
type Source = gate.Source

// Metadata reads the metadata with this key.
func Metadata(key string) Source { return gate.Header(key) }

// Bearer reads the token of "authorization: Bearer TOKEN".
func Bearer() Source { return gate.Bearer() }

// FromContext returns the decision that has admitted the call with this context.
func FromContext(ctx context.Context) (headroom.Decision, bool) { return gate.FromContext(ctx) }

// A Limiter has the interceptors. They hold and renew a call's concurrency slots until its handler ends.
//
// A call may pass several limiters. If their clients have the same nodes, it pays each counter once, at the highest cost
// that they name, gets one set of headers, and is reported once.
type Limiter struct {
	gate      *gate.Gate
	identify  func(context.Context, string) (headroom.Attributes, bool)
	cost      func(context.Context, string) int64
	onRefusal func(context.Context, string, headroom.Decision) error
}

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
	return &Limiter{g, cfg.Identify, cfg.Cost, cfg.OnRefusal}, nil
}

// Unary is a [grpc.UnaryServerInterceptor].
func (l *Limiter) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	var reply any
	err := l.serve(ctx, info.FullMethod, func(ctx context.Context) (err error) {
		reply, err = next(ctx, req)
		return err
	})
	return reply, err
}

// Stream is a [grpc.StreamServerInterceptor]. It checks a stream once, when it is opened.
func (l *Limiter) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return l.serve(stream.Context(), info.FullMethod, func(ctx context.Context) error {
		return next(srv, streamWithContext{stream, ctx})
	})
}

func (l *Limiter) serve(ctx context.Context, fullMethod string, next func(context.Context) error) error {
	request := requestOf(ctx, fullMethod)
	if l.identify != nil {
		var check bool
		if request.More, check = l.identify(ctx, fullMethod); !check {
			return next(ctx)
		}
	}
	if l.cost != nil {
		request.Cost = l.cost(ctx, fullMethod)
	}
	pass, refusal := l.gate.Admit(ctx, request)
	if refusal != nil {
		if ctx.Err() != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
		return l.refuse(ctx, fullMethod, refusal)
	}
	outcome := http.StatusInternalServerError // Stays after a panic.
	inner := withHeader(ctx, pass)
	defer func() {
		inner.setHeader()
		pass.Release()
		if pass.TakeReport() {
			pass.Report(outcome, callerIsGone(ctx))
		}
	}()
	err := next(inner)
	outcome = outcomeOf(ctx, err)
	return err
}

func requestOf(ctx context.Context, fullMethod string) *gate.Request {
	md, _ := metadata.FromIncomingContext(ctx)
	r := &gate.Request{Method: http.MethodPost, Path: fullMethod, Target: fullMethod, Cost: 1, Header: md}
	if authority := md[":authority"]; len(authority) > 0 {
		r.Host = authority[0]
	}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		r.Peer = p.Addr.String()
	}
	return r
}

func metadataOf(h http.Header) metadata.MD {
	md := metadata.MD{}
	for name, values := range h {
		md.Set(name, values...)
	}
	return md
}

// outcomeOf returns 0 if there is none. Callers choose their deadline, and must not be able to open a breaker with it.
func outcomeOf(ctx context.Context, err error) int {
	s, ok := status.FromError(err)
	if !ok {
		s = status.FromContextError(err)
	}
	outcome := cmp.Or(httpStatuses[s.Code()], http.StatusInternalServerError)
	if callerIsGone(ctx) && (outcome == headroom.StatusTimeout || outcome >= statusCanceled) {
		return 0
	}
	return outcome
}

func callerIsGone(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || hasDeadline && !time.Now().Before(deadline)
}

const statusCanceled = 499

// httpStatuses follows google/rpc/code.proto. The codes that are missing are 500.
var httpStatuses = map[codes.Code]int{
	codes.OK:                 http.StatusOK,
	codes.Canceled:           statusCanceled,
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.DeadlineExceeded:   headroom.StatusTimeout,
	codes.NotFound:           http.StatusNotFound,
	codes.AlreadyExists:      http.StatusConflict,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.ResourceExhausted:  http.StatusTooManyRequests,
	codes.FailedPrecondition: http.StatusBadRequest,
	codes.Aborted:            http.StatusConflict,
	codes.OutOfRange:         http.StatusBadRequest,
	codes.Unimplemented:      http.StatusNotImplemented,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.Unauthenticated:    http.StatusUnauthorized,
}

var refusalCodes = map[int]codes.Code{
	http.StatusTooManyRequests:     codes.ResourceExhausted,
	http.StatusForbidden:           codes.PermissionDenied,
	http.StatusBadRequest:          codes.InvalidArgument,
	http.StatusServiceUnavailable:  codes.Unavailable,
	http.StatusInternalServerError: codes.Internal,
}
