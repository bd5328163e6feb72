package headroomgrpc

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"headroom.example/headroom/internal/gate"
)

// Header metadata cannot be replaced once it is set. So a limiter sets its own as late as it can, and not at all if an
// inner limiter has superseded it by then.

// A headerContext sets the header before it hands out the call's transport stream, as it does for grpc.SendHeader.
type headerContext struct {
	context.Context
	setHeader func()
}

func withHeader(ctx context.Context, pass *gate.Pass) *headerContext {
	return &headerContext{pass.NewContext(ctx), sync.OnceFunc(func() {
		if !pass.IsSuperseded() {
			grpc.SetHeader(ctx, metadataOf(pass.Header))
		}
	})}
}

func (c *headerContext) Value(key any) any {
	value := c.Context.Value(key)
	if _, ok := value.(grpc.ServerTransportStream); ok {
		c.setHeader()
	}
	return value
}

// A streamWithContext sets the header before it sends anything.
type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s streamWithContext) Context() context.Context { return s.ctx }

func (s streamWithContext) SendHeader(md metadata.MD) error {
	s.setHeader()
	return s.ServerStream.SendHeader(md)
}

func (s streamWithContext) SendMsg(m any) error {
	s.setHeader()
	return s.ServerStream.SendMsg(m)
}

func (s streamWithContext) setHeader() {
	if c, ok := s.ctx.(*headerContext); ok {
		c.setHeader()
	}
}
