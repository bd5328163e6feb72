// Package bridge is what the middleware needs of the client beyond its public API.
package bridge

import "context"

// NoAttributes is the attribute that stands in for an empty map, which nodes refuse.
const NoAttributes = "no_attributes"

// Nodes returns a text that is equal for clients with the same addresses. Package headroom sets it.
var Nodes func(client any) string

// HeldEvents are kept from the client's hook, because the calls that caused them may turn out to be probes.
type HeldEvents []func(context.Context)

type heldKey struct{}

// HoldEvents returns a context for calls whose events are held.
func HoldEvents(ctx context.Context) (context.Context, *HeldEvents) {
	held := new(HeldEvents)
	return context.WithValue(ctx, heldKey{}, held), held
}

// Emit lets the events go.
func (h HeldEvents) Emit(ctx context.Context) {
	for _, event := range h {
		Emit(ctx, event)
	}
}

// Emit calls event, unless the context holds it.
func Emit(ctx context.Context, event func(context.Context)) {
	if held, ok := ctx.Value(heldKey{}).(*HeldEvents); ok {
		*held = append(*held, event)
	} else {
		event(ctx)
	}
}
