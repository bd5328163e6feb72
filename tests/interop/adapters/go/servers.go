package main

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomgrpc"
	"headroom.example/headroom/headroomhttp"
)

func httpServer(client *headroom.Client, o options) *http.Server {
	limit := must(headroomhttp.Middleware(client, headroomhttp.Config{
		Attributes:        o.attributes(),
		TrustedProxies:    o.TrustedProxies,
		MaxDelay:          millis(o.MaxDelayMS),
		XRateLimitHeaders: o.XRateLimitHeaders,
		Report:            o.Report,
	}))
	return &http.Server{Handler: http.StripPrefix(o.Mount, limit(http.HandlerFunc(application)))}
}

func application(w http.ResponseWriter, r *http.Request) {
	test := r.Header.Get("X-Test")
	if test == "crash" {
		panic(http.ErrAbortHandler)
	}
	if code, err := strconv.Atoi(test); err == nil {
		w.WriteHeader(code)
	}
	io.WriteString(w, "ok")
	if test == "hold" {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

func grpcServer(client *headroom.Client, o options) *grpc.Server {
	limiter := must(headroomgrpc.New(client, headroomgrpc.Config{
		Attributes:        o.attributes(),
		TrustedProxies:    o.TrustedProxies,
		MaxDelay:          millis(o.MaxDelayMS),
		XRateLimitHeaders: o.XRateLimitHeaders,
		Report:            o.Report,
	}))
	server := grpc.NewServer(grpc.UnaryInterceptor(limiter.Unary), grpc.StreamInterceptor(limiter.Stream))
	health.RegisterHealthServer(server, healthServer{})
	return server
}

type healthServer struct {
	health.UnimplementedHealthServer
}

var serving = &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}

func (healthServer) Check(ctx context.Context, _ *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, "x-test"), "401") {
		return nil, status.Error(codes.Unauthenticated, "as asked")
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

func (o options) attributes() map[string][]headroomhttp.Source {
	attributes := map[string][]headroomhttp.Source{}
	for name, spec := range o.Attributes {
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
