package headroomgrpc_test

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomgrpc"
	"headroom.example/headroom/internal/nodetest"
)

type planKey struct{}

func authenticate(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	plan := metadata.ValueFromIncomingContext(ctx, "x-api-key")[0]
	if plan == "wrong" {
		return nil, status.Error(codes.Unauthenticated, "wrong token")
	}
	return next(context.WithValue(ctx, planKey{}, plan), req)
}

func TestAddressThenAuthenticationThenCustomer(t *testing.T) {
	client := nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, nodetest.Start(t, `
limits:
  - {name: per-address, key: ip, rate: 35/d, algorithm: sliding_log}
  - name: per-customer
    key: api_key
    when: {path: /grpc.health.v1.Health/Check}
    rate: 2/d
    algorithm: sliding_log
    overrides: [{when: {plan: pro}, rate: 50/d}]
`))
	byAddress, err := headroomgrpc.New(client, headroomgrpc.Config{Limits: []string{"per-address"}})
	nodetest.Check(t, err)
	byCustomer, err := headroomgrpc.New(client, headroomgrpc.Config{
		Limits: []string{"per-customer"},
		Identify: func(ctx context.Context, _ string) (headroom.Attributes, bool) {
			return headroom.Attributes{"plan": ctx.Value(planKey{}).(string)}, true
		},
	})
	nodetest.Check(t, err)
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(byAddress.Unary, authenticate, byCustomer.Unary))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	nodetest.Check(t, err)
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	nodetest.Check(t, err)
	defer conn.Close()

	callWith := func(token string) func() int {
		return func() int {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "x-api-key", token)
			_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
			return int(status.Code(err))
		}
	}
	const ok, denied, unknown = int(codes.OK), int(codes.ResourceExhausted), int(codes.Unauthenticated)
	nodetest.WantStatuses(t, nodetest.Statuses{ok: 25}, callWith("pro"))
	nodetest.WantStatuses(t, nodetest.Statuses{ok: 2, denied: 3}, callWith("free"))
	nodetest.WantStatuses(t, nodetest.Statuses{unknown: 5, denied: 15}, callWith("wrong"))
}
