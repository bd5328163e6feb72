package headroomgrpc

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

func TestTwoLimitersSendOneHeader(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{}, nodetest.Start(t, `
limits: [{name: daily, key: api_key, rate: 100/d, algorithm: sliding_log}]`))
	outer, err := New(client, Config{})
	nodetest.Check(t, err)
	inner, err := New(client, Config{Cost: func(context.Context, string) int64 { return 5 }})
	nodetest.Check(t, err)
	sendHeaderEarly := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := grpc.SendHeader(ctx, nil); err != nil {
			return nil, err
		}
		return next(ctx, req)
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(outer.Unary, inner.Unary, sendHeaderEarly),
		grpc.ChainStreamInterceptor(outer.Stream, inner.Stream))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	nodetest.Check(t, err)
	go server.Serve(listener)
	defer server.Stop()

	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	nodetest.Check(t, err)
	defer conn.Close()
	ctx, caller := metadata.AppendToOutgoingContext(t.Context(), "x-api-key", "k"), grpc_health_v1.NewHealthClient(conn)
	var unary metadata.MD
	_, err = caller.Check(ctx, nil, grpc.Header(&unary))
	nodetest.Check(t, err)
	stream, err := caller.Watch(ctx, nil)
	nodetest.Check(t, err)
	streamed, err := stream.Header()
	nodetest.Check(t, err)
	for want, got := range map[string][]string{`"daily";r=95;`: unary["ratelimit"], `"daily";r=90;`: streamed["ratelimit"]} {
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
