package headroom

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"headroom.example/headroom/internal/bridge"
	"headroom.example/headroom/internal/wire"
)

// Attributes are what limits know of a request, such as its "api_key". Leave out what a request does not have.
// Without any, rules and limits that have no key still apply.
type Attributes map[string]string

// An Option sets a parameter of a call. A node refuses one that the method does not take, and names it.
type Option struct {
	key   string
	value any
}

// Cost sets the units that a request takes. The default is 1.
func Cost(units int64) Option { return Option{"cost", units} }

// Limits names the only limits that apply. Without a name, all do.
func Limits(names ...string) Option {
	if len(names) == 0 {
		return Option{}
	}
	return Option{"limits", slices.Clone(names)}
}

// Peek makes a decision that charges nothing.
func Peek() Option { return Option{"peek", true} }

// ID makes a call that is repeated within a minute get its first answer. The client's own retries need none.
func ID(id string) Option { return Option{"id", id} }

// MaxWait lets buckets admit a request with a [Decision.Delay] of up to d. For [Client.Wait] it is a timeout.
func MaxWait(d time.Duration) Option { return Option{"max_wait_ms", millis(d)} }

// MaxDelay denies a request that a leaky bucket would delay for more than d.
func MaxDelay(d time.Duration) Option { return Option{"max_delay_ms", millis(d)} }

// OtherPath gives a second reading of the attribute "path". The check fails if that would be limited more.
func OtherPath(path string) Option { return Option{"other_path", path} }

// Burst sets the burst of [Client.Throttle]. The default is the rate's number.
func Burst(units int64) Option { return Option{"burst", units} }

// Age tells [Client.Refund] the time since the charge, so that nothing is credited to a later window.
func Age(d time.Duration) Option { return Option{"age_ms", max(d.Milliseconds(), 0)} }

// CostFrom makes [Client.Reserve] send its estimate as this attribute, for limits with "cost: {from: attribute}".
func CostFrom(attribute string) Option { return Option{"cost_from", attribute} }

// TTL ends an override of [Client.SetOverride] after d.
func TTL(d time.Duration) Option {
	return Option{"ttl", strconv.FormatInt(d.Milliseconds(), 10) + "ms"}
}

// Note describes an override of [Client.SetOverride]. It is stored in clear.
func Note(text string) Option { return Option{"note", text} }

// Param sets any other parameter of the protocol, such as "algorithm" or "starts" of [Client.Throttle].
func Param[T string | bool | int | int64 | map[string]string](key string, value T) Option {
	if texts, ok := any(value).(map[string]string); ok {
		return Option{key, maps.Clone(texts)}
	}
	return Option{key, value}
}

func millis(d time.Duration) int64 { return min(max(d.Milliseconds(), 0), math.MaxUint32) }

func with(params wire.Params, opts ...Option) wire.Params {
	for _, o := range opts {
		if o.key != "" {
			params[o.key] = o.value
		}
	}
	return params
}

// pick returns those of the params that have these keys.
func pick(params wire.Params, keys ...string) wire.Params {
	picked := wire.Params{}
	for _, key := range keys {
		if value, ok := params[key]; ok {
			picked[key] = value
		}
	}
	return picked
}

// paramsOf copies the attributes, because a call may outlast its caller.
func paramsOf(attrs Attributes, opts ...Option) wire.Params {
	if len(attrs) == 0 {
		attrs = Attributes{bridge.NoAttributes: "true"}
	}
	return with(wire.Params{"attributes": map[string]string(maps.Clone(attrs))}, opts...)
}

func checkParams(attrs Attributes, opts ...Option) wire.Params {
	return with(paramsOf(attrs, opts...), Param("windows", true))
}
