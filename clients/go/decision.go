package headroom

import (
	"time"

	"headroom.example/headroom/internal/wire"
)

// A Decision is the answer to a check. A denial is a decision, not an error.
type Decision struct {
	Allowed    bool
	Delay      time.Duration // How long an admitted request must wait before it goes on.
	RetryAfter time.Duration // How long to wait after a denial. Negative if waiting does not help.
	DecidedBy  string        // The rule that decided, or the first enforced limit that denies.
	Reason     Reason        // Empty if the limits' counters decided.
	Warning    bool          // The request is admitted, and a limit has reached its warn_at.
	Limits     []Limit       // One for each limit that applies. A denial omits those that could not be decided.

	WarningPercent int // With Warning, the highest level of warn_at that is reached. Zero if not known.

	Node, Region string // Where it was decided.
	Degraded     bool   // The owner of a counter could not be asked.
	Remembered   bool   // The client has repeated a recent denial of the same request, without asking a node.
	Failure      error  // Why no node decided. If it is set, Allowed comes from Config.Fail.

	Refundable bool // A limit has refund_on, so [Client.Report] may give the cost back.
}

// A Reason says what decided in place of the counters.
type Reason string

// The reasons of a [Decision].
const (
	ReasonRule      Reason = "rule"
	ReasonChallenge Reason = "challenge"
	ReasonBlock     Reason = "block"
	ReasonFull      Reason = "full" // The node has no room for the request, as after a flood of new keys.
)

// A Limit is what one limit says about a request.
type Limit struct {
	Name       string
	Allowed    bool
	Shadow     bool // The limit counts, but denies nothing.
	Hidden     bool // Response headers leave it out.
	Limit      int64
	Remaining  int64
	RetryAfter time.Duration // Negative if waiting does not help.
	ResetAfter time.Duration // Negative for a quota per lifetime.
	Window     time.Duration // The time that Limit is for. Zero for slots and for a quota per lifetime.
	Refills    bool          // Its units return one by one over Window.
	MoreAfter  time.Duration // For a sliding limit that admits, the time until Remaining grows. Zero if not known.
	Lease      string        // Set if slots were taken.

	Strict          bool  // It is a strict cap, whose Remaining is an estimate over all regions.
	RegionRemaining int64 // What a strict cap has left in this region.
	Share           bool  // A global limit denies because this region's share is spent.
}

// An answer is a decision, with the time for which the client may repeat it.
type answer struct {
	Decision
	remember time.Duration
	cause    error // Why the client has made the decision itself.
}

func readAnswer(v *wire.Value) (a answer) {
	isDecision := false
	for key := range v.Fields() {
		switch string(key) {
		case "allowed":
			a.Allowed, isDecision = v.Bool(), true
		case "delay_ms":
			a.Delay = v.Millis()
		case "retry_after_ms":
			a.RetryAfter = v.Millis()
		case "remember_ms":
			a.remember = v.Millis()
		case "decided_by":
			a.DecidedBy = v.Text()
		case "reason":
			a.Reason = Reason(v.Text())
		case "warning":
			a.Warning = v.Bool()
		case "warning_percent":
			a.WarningPercent = int(v.Int())
		case "limits":
			a.Limits = list(readLimit)(v)
		case "node":
			a.Node = v.Text()
		case "region":
			a.Region = v.Text()
		case "degraded":
			a.Degraded = v.Bool()
		case "refundable":
			a.Refundable = v.Bool()
		}
	}
	v.Require(isDecision, "it is no decision")
	return a
}

func readLimit(v *wire.Value) (l Limit) {
	for key := range v.Fields() {
		switch string(key) {
		case "name":
			l.Name = v.Text()
		case "allowed":
			l.Allowed = v.Bool()
		case "mode":
			l.Shadow = v.Text() == "shadow"
		case "hidden":
			l.Hidden = v.Bool()
		case "limit":
			l.Limit = v.Int()
		case "remaining":
			l.Remaining = v.Int()
		case "retry_after_ms":
			l.RetryAfter = v.Millis()
		case "reset_after_ms":
			l.ResetAfter = v.Millis()
		case "window_ms":
			l.Window = v.Millis()
		case "more_after_ms":
			l.MoreAfter = v.Millis()
		case "refills":
			l.Refills = v.Bool()
		case "lease":
			l.Lease = v.Text()
		case "region_remaining":
			l.RegionRemaining, l.Strict = v.Int(), true
		case "share":
			l.Share = v.Bool()
		}
	}
	if l.ResetAfter < 0 {
		l.Window = 0
	}
	return l
}

// limitNames returns the names of the limits for which keep is true.
func (d Decision) limitNames(keep func(Limit) bool) (names []string) {
	for _, l := range d.Limits {
		if keep(l) {
			names = append(names, l.Name)
		}
	}
	return names
}
