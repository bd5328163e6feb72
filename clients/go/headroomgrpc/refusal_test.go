package headroomgrpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
)

// wantRefusals makes a unary and a streaming call through these limiters, and returns the last trailer.
func wantRefusals(t *testing.T, client *headroom.Client, code codes.Code, message string, configs ...Config) metadata.MD {
	t.Helper()
	var options []grpc.ServerOption
	for _, cfg := range configs {
		limiter, err := New(client, cfg)
		nodetest.Check(t, err)
		options = append(options, grpc.ChainUnaryInterceptor(limiter.Unary), grpc.ChainStreamInterceptor(limiter.Stream))
	}
	server := grpc.NewServer(options...)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	nodetest.Check(t, err)
	go server.Serve(listener)
	defer server.GracefulStop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	nodetest.Check(t, err)
	defer conn.Close()

	want := func(err error, trailer metadata.MD) {
		t.Helper()
		if got := status.Convert(err); got.Code() != code || got.Message() != message || len(trailer["retry-after"]) != 1 ||
			!strings.HasPrefix(strings.Join(trailer["ratelimit"], ""), `"credits";r=0`) {
			t.Errorf("got %v and %v, want %v and %q", err, trailer, code, message)
		}
	}
	ctx, caller := metadata.AppendToOutgoingContext(t.Context(), "x-api-key", "k"), grpc_health_v1.NewHealthClient(conn)
	var trailer metadata.MD
	_, err = caller.Check(ctx, nil, grpc.Trailer(&trailer))
	want(err, trailer)
	stream, err := caller.Watch(ctx, nil)
	nodetest.Check(t, err)
	_, err = stream.Recv()
	want(err, stream.Trailer())
	return stream.Trailer()
}

func TestEmptyCreditsGetTheHooksStatus(t *testing.T) {
	hook := func(ctx context.Context, _ string, d headroom.Decision) error {
		grpc.SetTrailer(ctx, metadata.Pairs("retry-after", "7"))
		return status.Error(codes.FailedPrecondition, "no "+d.DecidedBy)
	}
	trailer := wantRefusals(t, nodetest.WithoutCredits(t), codes.FailedPrecondition, "no credits", Config{OnRefusal: hook})
	if got := strings.Join(trailer["retry-after"], ","); got != "7" {
		t.Errorf("got the retry-after %q, want the hook's", got)
	}
}

func TestHookThatDeclinesOrFailsGivesTheUsualStatus(t *testing.T) {
	client := nodetest.WithoutCredits(t)
	for _, one := range []struct {
		hook   func(context.Context, string, headroom.Decision) error
		logged string
	}{
		{func(context.Context, string, headroom.Decision) error { return status.Error(codes.OK, "") }, ""},
		{func(context.Context, string, headroom.Decision) error { return errors.New("a bug") }, "a bug"},
		{func(context.Context, string, headroom.Decision) error { panic("a bug") }, "a bug"},
	} {
		var log nodetest.Log
		wantRefusals(t, client, codes.ResourceExhausted, "over the limit credits", Config{OnRefusal: one.hook, Logger: log.Logger()})
		if got := log.String(); !strings.Contains(got, one.logged) || (got == "") != (one.logged == "") {
			t.Errorf("the log is %q, want %q", got, one.logged)
		}
	}
}

func TestOuterLimiterCountsTheUsualStatus(t *testing.T) {
	client := nodetest.WithoutCredits(t)
	hook := func(context.Context, string, headroom.Decision) error {
		return status.Error(codes.Unauthenticated, "who?")
	}
	wantRefusals(t, client, codes.Unauthenticated, "who?",
		Config{Limits: []string{"outer", "guesses"}, Report: true}, Config{Limits: []string{"credits"}, OnRefusal: hook})
	nodetest.WantUsualOutcome(t, client)
}
