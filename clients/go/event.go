package headroom

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"headroom.example/headroom/internal/bridge"
	"headroom.example/headroom/internal/wire"
)

// An Event is a decision, or a call that has failed. A decision that Config.Fail or a full node has made is both.
type Event struct {
	Method     string     // That of the protocol, such as "check" or "renew". Each of CheckMany's decisions is a "check".
	Attributes Attributes // They may be secrets, such as API keys.
	Decision   *Decision
	Error      error
	Duration   time.Duration // With all retries, and without the decision's delay.
}

// emitDecision tells the hook of a decision, or of the error in its place.
func (c *Client) emitDecision(ctx context.Context, method string, params wire.Params, started time.Time, a answer, err error) {
	if c.cfg.OnEvent == nil || err != nil {
		c.emitFailure(ctx, method, params, started, err)
		return
	}
	d := a.Decision
	d.Limits = slices.Clone(d.Limits)
	c.emit(ctx, Event{method, attributesOf(params), &d, a.cause, time.Since(started)})
}

// emitFailure does nothing without an error.
func (c *Client) emitFailure(ctx context.Context, method string, params wire.Params, started time.Time, err error) {
	if c.cfg.OnEvent != nil && err != nil {
		c.emit(ctx, Event{method, attributesOf(params), nil, err, time.Since(started)})
	}
}

func (c *Client) emit(ctx context.Context, e Event) {
	bridge.Emit(ctx, func(ctx context.Context) {
		defer func() {
			if cause := recover(); cause != nil {
				c.log.Warn("OnEvent has panicked", fmt.Errorf("%v", cause))
			}
		}()
		c.cfg.OnEvent(ctx, e)
	})
}

// attributesOf returns a copy.
func attributesOf(params wire.Params) Attributes {
	attrs := Attributes{}
	switch given := params["attributes"].(type) {
	case map[string]string:
		maps.Copy(attrs, given)
	case map[string]any:
		for name, value := range given {
			attrs[name] = fmt.Sprint(value)
		}
	}
	delete(attrs, bridge.NoAttributes)
	return attrs
}
