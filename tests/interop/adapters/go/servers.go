package main

import (
	"context"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/headroomgrpc"
	"headroom.example/headroom/headroomhttp"
)

func httpServer(o options) *http.Server {
	var handler http.Handler = http.HandlerFunc(application)
	for _, i := range slices.Backward(o.instances()) {
		cfg := headroomhttp.Config{
			Attributes:        i.attributes(),
			Limits:            i.Limits,
			TrustedProxies:    o.TrustedProxies,
			MaxDelay:          millis(o.MaxDelayMS),
			XRateLimitHeaders: o.XRateLimitHeaders,
			Report:            i.Report,
		}
		if i.Cost != nil {
			cfg.Cost = func(*http.Request) int64 { return *i.Cost }
		}
		limiter := must(headroomhttp.New(must(headroom.New(o.config())), cfg))
		if o.Route != nil {
			handler = routes(limiter, o.Route, handler)
		}
		handler = limiter.Handler(handler)
	}
	return &http.Server{Handler: authenticate(http.StripPrefix(o.Mount, handler))}
}

func routes(limiter *headroomhttp.Limiter, route *instance, handler http.Handler) http.Handler {
	identify := func(r *http.Request) (headroom.Attributes, bool) {
		return headroom.Attributes{"account": r.Header.Get("X-Api-Key")}, true
	}
	mux := http.NewServeMux()
	mux.Handle("GET /declared", limiter.Limit(headroomhttp.Route{Cost: *route.Cost, Limits: route.Limits, Identify: identify}, handler))
	mux.Handle("/exempt", limiter.Exempt(handler))
	mux.Handle("/{$}", handler)
	return mux
}

func echoServer(o options) *http.Server {
	e := echo.New()
	var limiter *headroomecho.Limiter
	for _, i := range o.instances() {
		cfg := headroomecho.Config{
			Attributes:        i.attributes(),
			Limits:            i.Limits,
			TrustedProxies:    o.TrustedProxies,
			MaxDelay:          millis(o.MaxDelayMS),
			XRateLimitHeaders: o.XRateLimitHeaders,
			Report:            i.Report,
		}
		if i.Cost != nil {
			cfg.Cost = func(echo.Context) int64 { return *i.Cost }
		}
		limiter = must(headroomecho.New(must(headroom.New(o.config())), cfg))
		limiter.Use(e)
	}
	handler := func(c echo.Context) error {
		test := c.Request().Header.Get("X-Test")
		if code, _ := strconv.Atoi(test); code >= http.StatusBadRequest {
			return echo.NewHTTPError(code)
		} else if test == "crash" {
			return errors.New("as asked")
		}
		application(c.Response(), c.Request())
		return nil
	}
	if o.Route == nil {
		e.RouteNotFound("/*", handler) // It takes any method.
	} else {
		identify := func(c echo.Context) (headroom.Attributes, bool) {
			return headroom.Attributes{"account": c.Get("user").(string)}, true
		}
		e.GET("/declared", handler, signIn, limiter.Limit(headroomecho.Route{Cost: *o.Route.Cost, Limits: o.Route.Limits, Identify: identify}))
		e.GET("/exempt", handler, limiter.Exempt())
		e.GET("/", handler)
	}
	return &http.Server{Handler: authenticate(http.StripPrefix(o.Mount, e))}
}

func signIn(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Request().Header.Get("X-Test") == "401" {
			return echo.ErrUnauthorized
		}
		c.Set("user", c.Request().Header.Get("X-Api-Key"))
		return next(c)
	}
}

func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if login := r.Header.Get("X-Login"); login != "" {
			r.Header.Set("X-Api-Key", login)
		}
		next.ServeHTTP(w, r)
	})
}

func application(w http.ResponseWriter, r *http.Request) {
	test, port, _ := strings.Cut(r.Header.Get("X-Test"), ":")
	body := []byte("ok")
	switch code, err := strconv.Atoi(test); {
	case strings.EqualFold(r.Header.Get("Upgrade"), "websocket"):
		acceptWebSocket(w, r)
		return
	case err == nil:
		w.WriteHeader(code)
	case test == "crash":
		panic(http.ErrAbortHandler)
	case test == "work":
		work(port)
	case test == "large":
		body = make([]byte, 32<<20)
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	w.Write(body)
	if test == "hold" {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

// work returns when the runner closes the connection.
func work(port string) {
	conn := must(net.Dial("tcp", "127.0.0.1:"+port))
	defer conn.Close()
	io.Copy(io.Discard, conn)
}

// acceptWebSocket keeps the connection beyond the handler, until the caller closes it.
func acceptWebSocket(w http.ResponseWriter, r *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	w.Header().Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(sum[:]))
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n")
	w.Header().Write(conn)
	fmt.Fprint(conn, "\r\n")
	go func() {
		defer conn.Close()
		io.Copy(io.Discard, conn)
	}()
}

func grpcServer(o options) *grpc.Server {
	var interceptors []grpc.ServerOption
	for _, i := range o.instances() {
		cfg := headroomgrpc.Config{
			Attributes:        i.attributes(),
			Limits:            i.Limits,
			TrustedProxies:    o.TrustedProxies,
			MaxDelay:          millis(o.MaxDelayMS),
			XRateLimitHeaders: o.XRateLimitHeaders,
			Report:            i.Report,
		}
		if i.Cost != nil {
			cfg.Cost = func(context.Context, string) int64 { return *i.Cost }
		}
		limiter := must(headroomgrpc.New(must(headroom.New(o.config())), cfg))
		interceptors = append(interceptors, grpc.ChainUnaryInterceptor(limiter.Unary), grpc.ChainStreamInterceptor(limiter.Stream))
	}
	server := grpc.NewServer(interceptors...)
	health.RegisterHealthServer(server, healthServer{})
	return server
}

type healthServer struct {
	health.UnimplementedHealthServer
}

var serving = &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}

func (healthServer) Check(ctx context.Context, _ *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	for _, test := range metadata.ValueFromIncomingContext(ctx, "x-test") {
		if port, ok := strings.CutPrefix(test, "work:"); ok {
			work(port)
		} else if test == "401" {
			return nil, status.Error(codes.Unauthenticated, "as asked")
		}
	}
	return serving, nil
}

func (healthServer) Watch(_ *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	if err := stream.Send(serving); err != nil {
		return err
	}
	<-stream.Context().Done()
	return stream.Context().Err()
}

func (i instance) attributes() map[string][]headroomhttp.Source {
	attributes := map[string][]headroomhttp.Source{}
	for name, spec := range i.Attributes {
		attributes[name] = sources(spec)
	}
	return attributes
}

// sources reads the forms that api.attributes has in a node file.
func sources(spec any) (list []headroomhttp.Source) {
	switch spec := spec.(type) {
	case string:
		return append(list, headroomhttp.Header(spec))
	case []any:
		for _, item := range spec {
			list = append(list, sources(item)...)
		}
	case map[string]any:
		kinds := map[string]func(string) headroomhttp.Source{
			"header": headroomhttp.Header,
			"query":  headroomhttp.Query,
			"cookie": headroomhttp.Cookie,
			"bearer": func(string) headroomhttp.Source { return headroomhttp.Bearer() },
		}
		for kind, name := range spec {
			text, _ := name.(string)
			list = append(list, kinds[kind](text))
		}
	}
	return list
}
