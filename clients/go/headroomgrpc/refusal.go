package headroomgrpc

import (
	"context"
	"fmt"
	"maps"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/gate"
)

// refuse sets the trailer of a refused call, and returns its error.
func (l *Limiter) refuse(ctx context.Context, fullMethod string, refusal *gate.Refusal) error {
	answer, trailer := status.Error(refusalCodes[refusal.Status], refusal.Detail), metadataOf(refusal.Header)
	if l.onRefusal != nil {
		l.gate.CallHook(refusal, func(d headroom.Decision) error {
			stream := &trailerBuffer{ServerTransportStream: grpc.ServerTransportStreamFromContext(ctx)}
			err := l.onRefusal(grpc.NewContextWithServerTransportStream(ctx, stream), fullMethod, d)
			if err == nil {
				return nil
			}
			own, ok := status.FromError(err)
			if !ok || own.Code() == codes.OK {
				return fmt.Errorf("its error has no failing gRPC status: %w", err)
			}
			answer = own.Err()
			maps.Copy(trailer, stream.trailer)
			return nil
		})
	}
	grpc.SetTrailer(ctx, trailer)
	return answer
}

// A trailerBuffer keeps the trailer of OnRefusal back, since metadata cannot be replaced once it is set.
type trailerBuffer struct {
	grpc.ServerTransportStream
	trailer metadata.MD
}

func (b *trailerBuffer) SetTrailer(md metadata.MD) error {
	b.trailer = metadata.Join(b.trailer, md)
	return nil
}
