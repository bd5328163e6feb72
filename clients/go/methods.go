package headroom

import (
	"context"
	"slices"
	"time"

	"headroom.example/headroom/internal/wire"
)

// Charge books a cost that is known only after the work, into debt if need be. It reports whether there was a counter
// to change. Its options are [Cost], [Limits] and [ID].
func (c *Client) Charge(ctx context.Context, attrs Attributes, opts ...Option) (bool, error) {
	return call(ctx, c, "charge", paramsOf(attrs, opts...), flag("charged"))
}

// Refund gives a cost back, and reports whether there was a counter to change. Its options are [Cost], [Age], [Limits]
// and [ID].
func (c *Client) Refund(ctx context.Context, attrs Attributes, opts ...Option) (bool, error) {
	return call(ctx, c, "refund", with(paramsOf(attrs, Cost(1)), opts...), flag("refunded"))
}

// Reset clears one key's counters, leases and penalties in the named limits. It reports whether there were any.
func (c *Client) Reset(ctx context.Context, attrs Attributes, limits ...string) (bool, error) {
	return call(ctx, c, "reset", paramsOf(attrs, Limits(limits...)), flag("reset"))
}

// StatusTimeout is the status of a request that has timed out, for [Client.Report].
const StatusTimeout = -1

// Report tells breakers and penalties the HTTP status with which a request ended. It is never sent twice.
// Limits whose refund_on has the status give a cost of 1 back.
func (c *Client) Report(ctx context.Context, attrs Attributes, status int) error {
	return c.ReportWith(ctx, attrs, status)
}

// ReportWith is [Client.Report] with the options of [Client.Refund], for a decision that is Refundable. Older nodes refuse
// them. With an [ID], the report is sent again if its answer is lost.
//
// After [Reservation.Settle], pass what was settled: the actual [Cost], or for a limit with "cost: {from: tokens}" the
// actual amount as the attribute "tokens". With the estimate, the refund would be that of the estimate.
func (c *Client) ReportWith(ctx context.Context, attrs Attributes, status int, opts ...Option) error {
	outcome := Param("status", status)
	if status == StatusTimeout {
		outcome = Param("status", "timeout")
	}
	_, err := call(ctx, c, "report", with(paramsOf(attrs, opts...), outcome), flag("reported"))
	return err
}

// Renew extends a [Limit.Lease], and returns the time until it expires: 0 if it has ended.
func (c *Client) Renew(ctx context.Context, lease string) (time.Duration, error) {
	return call(ctx, c, "renew", wire.Params{"lease": lease}, func(v *wire.Value) (ttl time.Duration) {
		renewed := false
		for key := range v.Fields() {
			switch string(key) {
			case "renewed":
				renewed = v.Bool()
			case "ttl_ms":
				ttl = v.Millis()
			}
		}
		if !renewed {
			return 0
		}
		return ttl
	})
}

// Release frees the slots of a [Limit.Lease], and reports whether it still held them.
func (c *Client) Release(ctx context.Context, lease string) (bool, error) {
	return call(ctx, c, "release", wire.Params{"lease": lease}, flag("released"))
}

// Call calls any method of the protocol. The result is made of nil, bool, int64, float64, string, []byte, []any and
// map[string]any. Config.Fail does not apply.
func (c *Client) Call(ctx context.Context, method string, params map[string]any) (any, error) {
	params, err := wire.Clone(params)
	if err != nil {
		return nil, invalidArgument(err.Error())
	}
	return call(ctx, c, method, params, (*wire.Value).Any)
}

// Accuracy says how far a figure of [Usage] may be off. A greater value is worse.
type Accuracy int

// The classes of accuracy.
const (
	AccuracyExact   Accuracy = iota // It is what callers were told.
	AccuracyBrief                   // Off by at most what the key sent during incidents, plus units preallocated or lent.
	AccuracyPending                 // A node or region is away or late. Ask again.
	AccuracyLoss                    // Off by any amount.
)

var accuracyNames = []string{"exact", "brief", "pending", "loss"}

// String returns the name that the protocol uses.
func (a Accuracy) String() string {
	if a < AccuracyExact || a > AccuracyLoss {
		a = AccuracyLoss
	}
	return accuracyNames[a]
}

// A node of an earlier release names no class, and one of a later release may have others.
func accuracyOf(name string, isEstimate bool) Accuracy {
	if !isEstimate {
		return AccuracyExact
	}
	if i := slices.Index(accuracyNames, name); i >= 0 {
		return Accuracy(i)
	}
	return AccuracyLoss
}

// Usage is what a key has used of one limit.
type Usage struct {
	Name       string
	Used       int64 // May exceed Limit.
	Limit      int64
	ResetAfter time.Duration
	Previous   *int64 // Used of the last period. Nil without keep_previous.
	Estimate   bool   // The figures may differ from what was spent, as while a region is cut off.
	Strict     bool   // It is a strict cap, whose total no region knows. Used and ResetAfter say nothing.

	Accuracy         Accuracy // Of Used.
	PreviousAccuracy Accuracy // Of Previous.
}

// Usage reads what a key has used of the named limits, or of all that apply. It charges nothing.
func (c *Client) Usage(ctx context.Context, attrs Attributes, limits ...string) ([]Usage, error) {
	return call(ctx, c, "usage", paramsOf(attrs, Limits(limits...)), field("limits", list(readUsage)))
}

func readUsage(v *wire.Value) (u Usage) {
	var accuracy, previousAccuracy string
	for key := range v.Fields() {
		switch string(key) {
		case "name":
			u.Name = v.Text()
		case "used":
			u.Used = v.Int()
		case "limit":
			u.Limit = v.Int()
		case "reset_after_ms":
			u.ResetAfter = v.Millis()
		case "previous":
			if !v.Nil() {
				previous := v.Int()
				u.Previous = &previous
			}
		case "estimate":
			u.Estimate = v.Bool()
		case "strict":
			u.Strict = v.Bool()
		case "accuracy":
			accuracy = v.Text()
		case "previous_accuracy":
			previousAccuracy = v.Text()
		}
	}
	u.Accuracy, u.PreviousAccuracy = accuracyOf(accuracy, u.Estimate), accuracyOf(previousAccuracy, u.Estimate)
	return u
}
