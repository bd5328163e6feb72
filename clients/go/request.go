package headroom

import (
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"headroom.example/headroom/internal/wire"
)

type traits int

const (
	decides traits = 1 << iota
	takesID
	idempotent
	routed
	keepsDenials // A release frees only slots, whose denials are not remembered.
)

var methods = map[string]traits{
	"check":          decides | keepsDenials | takesID | routed,
	"throttle":       decides | keepsDenials | takesID | routed,
	"check_many":     decides | keepsDenials,
	"charge":         takesID | keepsDenials,
	"refund":         takesID,
	"report":         keepsDenials,
	"renew":          idempotent | keepsDenials,
	"release":        idempotent | keepsDenials,
	"usage":          idempotent | keepsDenials,
	"reset":          idempotent,
	"explain":        idempotent,
	"status":         idempotent,
	"members":        idempotent,
	"hot_keys":       idempotent,
	"incidents":      idempotent,
	"placement":      idempotent,
	"limits.list":    idempotent,
	"limits.get":     idempotent,
	"overrides.get":  idempotent,
	"overrides.list": idempotent,
}

// hints are the parameters that a request can do without if a node is too old for them.
var hints = []string{"id_ttl_ms", "windows", "max_wait_ms", "max_delay_ms", "other_path", "full_path", "other_full_path", "delay_left_ms"}

// A request is one call over all its attempts.
//
// It is in doubt if it was sent and nothing says that the node has not carried it out. It is then sent again only if
// that cannot charge twice.
type request struct {
	method   string
	params   wire.Params
	timeLeft time.Duration // For waiting for nodes.

	repeatable   bool
	generatedID  bool
	inDoubt      bool
	resendsToken bool
	metOlderNode bool
	costRefused  bool

	done   bool
	node   *node // That of the last attempt.
	result []byte
	err    *Error // The latest one; nil with a result.
}

func newRequest(method string, params wire.Params, timeout time.Duration, mayGenerateID bool) *request {
	r := &request{method: method, params: maps.Clone(params), timeLeft: timeout}
	r.repeatable = methods[method]&idempotent != 0 || params["id"] != nil || params["peek"] == true
	isRefundOfKey := method == "refund" && params["attributes"] == nil
	if !r.repeatable && mayGenerateID && methods[method]&takesID != 0 && !isRefundOfKey {
		id := make([]byte, 16)
		rand.Read(id)
		r.params["id"], r.params["id_ttl_ms"] = id, (timeout + time.Second).Milliseconds()
		r.repeatable, r.generatedID = true, true
	}
	return r
}

// fail records an attempt that brought no outcome.
func (r *request) fail(err *Error, inDoubt bool) {
	r.err = err
	r.inDoubt = r.inDoubt || inDoubt
	r.done = inDoubt && !r.repeatable
}

// answer records a node's answer. Unless the request is done then, another attempt may help.
func (r *request) answer(result []byte, errorText string) {
	if errorText == "" {
		r.result, r.err, r.done = result, nil, true
		return
	}
	err := parseError(errorText)
	r.err = err
	tooOldForID := r.method == "throttle" && (err.Detail == detailOlderNode || err.unknownKey == "id")
	refusesID := r.generatedID && (tooOldForID || err.Detail == detailIDsFull)
	switch {
	case refusesID && !r.inDoubt:
		// Nothing was charged, and an answer that cannot be retried is better than none.
		r.drop("id")
		r.drop("id_ttl_ms")
		r.generatedID, r.repeatable, r.metOlderNode = false, false, tooOldForID
	case refusesID && r.method == "throttle":
		r.err, r.done = unavailable("its answer was lost, and then: "+err.Message), true
	case err.isTransient():
		// A decision is all or nothing. An adjustment may have been carried out in part.
		r.fail(err, err.Code != CodeUnavailable || methods[r.method]&decides == 0)
	case err.Code == CodeUnauthenticated && !r.resendsToken:
		r.resendsToken = true // The node may have learnt the token since the connection was opened.
	case err.unknownKey == "cost" && r.dropZeroCost():
		r.costRefused = true
	default:
		r.done = !slices.Contains(hints, err.unknownKey) || !r.drop(err.unknownKey)
	}
}

// dropZeroCost removes a report's cost of 0, and reports whether it had one. A node that refuses it refunds nothing anyway.
func (r *request) dropZeroCost() bool {
	return r.method == "report" && r.params["cost"] == int64(0) && r.drop("cost")
}

// drop removes a parameter, also from each check of a batch. It reports whether there was one.
func (r *request) drop(key string) (found bool) {
	batch, _ := r.params["requests"].([]any)
	for _, params := range append([]any{r.params}, batch...) {
		if params, ok := params.(wire.Params); ok && params[key] != nil {
			delete(params, key)
			found = true
		}
	}
	return found
}

// outcomeOf returns the decoded result of a request, or its error.
func outcomeOf[T any](r *request, read func(*wire.Value) T) (T, error) {
	var result, zero T
	if r.err != nil {
		return zero, r.err
	}
	if err := wire.Decode(r.result, func(v *wire.Value) { result = read(v) }); err != nil {
		return zero, &Error{Code: CodeInternal, Message: "cannot read the answer to " + r.method + ": " + err.Error()}
	}
	return result, nil
}

// field returns a reader of one field of a result.
func field[T any](name string, read func(*wire.Value) T) func(*wire.Value) T {
	return func(v *wire.Value) (value T) {
		for key := range v.Fields() {
			if string(key) == name {
				value = read(v)
			}
		}
		return value
	}
}

// flag returns a reader of one boolean field of a result.
func flag(name string) func(*wire.Value) bool { return field(name, (*wire.Value).Bool) }

// list returns a reader of an array.
func list[T any](read func(*wire.Value) T) func(*wire.Value) []T {
	return func(v *wire.Value) (items []T) {
		for range v.Items() {
			items = append(items, read(v))
		}
		return items
	}
}
