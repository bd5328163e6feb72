package gate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"math/bits"
	"net/http"
	"slices"
	"strconv"
	"time"

	"headroom.example/headroom"
)

const (
	maxPolicies     = 8
	maxFieldInteger = 999_999_999_999_999 // RFC 9651, 3.3.1
	retryAfterFull  = 5 * time.Second
)

// A Refusal is an RFC 9457 problem, with its response headers.
type Refusal struct {
	Type         string          `json:"type"`
	Title        string          `json:"title"`
	Status       int             `json:"status"`
	Detail       string          `json:"detail"`
	Code         headroom.Code   `json:"code,omitempty"`
	DecidedBy    *string         `json:"decided_by,omitempty"`
	Reason       headroom.Reason `json:"reason,omitempty"`
	RetryAfterMS *int64          `json:"retry_after_ms,omitempty"`

	Header http.Header `json:"-"`
	Outer  *Pass       `json:"-"` // The pass whose headers these replace, if any.

	decision *headroom.Decision // Set if OnRefusal may answer.
	passes   []*Pass            // With decision, those of all outer gates.
}

// A Refuser is a response writer whose framework may have its own way to answer a refusal.
type Refuser interface {
	// Reset removes the headers of an answer that the refusal replaces.
	Reset()

	// Refuse reports whether it has answered. The refusal's headers are already set.
	Refuse(*Refusal) bool
}

func problem(status int, code headroom.Code, detail string) *Refusal {
	return &Refusal{Type: "about:blank", Title: http.StatusText(status), Status: status, Code: code, Detail: detail}
}

func misconfigured() *Refusal {
	return problem(http.StatusInternalServerError, headroom.CodeInternal, "the rate limiter refuses this server")
}

func invalid(message string) error {
	return &headroom.Error{Code: headroom.CodeInvalidArgument, Message: message}
}

// denialOf returns the decision, if the error stands for a node's denial.
func denialOf(err error) (headroom.Decision, bool) {
	var denied *headroom.DeniedError
	var failed *headroom.Error
	if errors.As(err, &denied) && denied.Decision.Failure == nil {
		return denied.Decision, true
	}
	isFull := errors.As(err, &failed) && failed.Code == headroom.CodeResourceExhausted
	return headroom.Decision{Reason: headroom.ReasonFull, RetryAfter: retryAfterFull}, isFull
}

// refusalOfCheck logs what the node finds invalid, because the application may be the cause, and then all get 400.
func (g *Gate) refusalOfCheck(q *question, err error) *Refusal {
	var failed *headroom.Error
	if errors.As(err, &failed) && failed.Code == headroom.CodeInvalidArgument {
		if q.invalid != nil && failed.Message == `unknown key "invalid_attributes"` { // An older node.
			err = invalid(slices.Min(slices.Collect(maps.Values(q.invalid))))
		}
		g.log.Warn("a node finds a request invalid", err)
	}
	return g.refusal(err)
}

// refusal shows the end user no cause that names the nodes.
func (g *Gate) refusal(err error) *Refusal {
	var failed *headroom.Error
	switch {
	case errors.As(err, &failed) && failed.Code == headroom.CodeInvalidArgument:
		return problem(http.StatusBadRequest, failed.Code, failed.Message)
	case failed != nil && !errors.Is(err, headroom.ErrUnavailable):
		g.log.Warn("cannot check a request", err)
		return misconfigured()
	case !errors.As(err, new(*headroom.DeniedError)) && !errors.Is(err, context.Canceled):
		g.log.Warn("cannot check a request", err)
	}
	r := problem(http.StatusServiceUnavailable, headroom.CodeUnavailable, "the rate limiter cannot decide now")
	r.Header = http.Header{"Retry-After": {"1"}}
	return r
}

func denial(d headroom.Decision, xRateLimit bool) *Refusal {
	r := problem(http.StatusTooManyRequests, "", "over the limit "+d.DecidedBy)
	switch d.Reason {
	case headroom.ReasonRule:
		r = problem(http.StatusForbidden, "", "denied by the rule "+d.DecidedBy)
	case headroom.ReasonFull:
		r.Detail = "the rate limiter has no room for this request"
	}
	retryAfter := d.RetryAfter.Milliseconds()
	r.DecidedBy, r.Reason, r.RetryAfterMS = &d.DecidedBy, d.Reason, &retryAfter
	r.Header = Headers(d, xRateLimit)
	return r
}

// Headers returns a decision's response headers (draft-ietf-httpapi-ratelimit-headers), in Go's canonical spelling.
func Headers(d headroom.Decision, xRateLimit bool) http.Header {
	h := http.Header{}
	if !d.Allowed && d.RetryAfter > 0 {
		h["Retry-After"] = []string{itoa(seconds(d.RetryAfter))}
	}
	limits := slices.DeleteFunc(slices.Clone(d.Limits), func(l headroom.Limit) bool { return l.Shadow || l.Hidden })
	if len(limits) == 0 {
		return h
	}
	slices.SortStableFunc(limits, func(a, b headroom.Limit) int { return cmp.Compare(slack(a), slack(b)) })
	var policy, state, comma string
	for _, l := range limits[:min(len(limits), maxPolicies)] {
		window := `;qu="concurrent-requests"`
		if l.ResetAfter < 0 {
			window = ""
		} else if l.Window > 0 {
			window = ";w=" + itoa(seconds(l.Window))
		} else if l.Name == "throttle" && l.Lease == "" {
			window = "" // A node does not tell the window of a throttle.
		}
		policy += comma + `"` + l.Name + `";q=` + itoa(min(l.Limit, maxFieldInteger)) + window // No name needs an escape.
		state += comma + `"` + l.Name + `";r=` + itoa(min(l.Remaining, maxFieldInteger))
		if hasReset(l) {
			state += ";t=" + itoa(moreIn(l))
		}
		comma = ", "
	}
	h["Ratelimit-Policy"], h["Ratelimit"] = []string{policy}, []string{state}
	if xRateLimit {
		h["X-Ratelimit-Limit"] = []string{itoa(limits[0].Limit)}
		h["X-Ratelimit-Remaining"] = []string{itoa(limits[0].Remaining)}
		if hasReset(limits[0]) {
			h["X-Ratelimit-Reset"] = []string{itoa(resetIn(limits[0]))}
		}
	}
	return h
}

// slack orders limits: those that deny by their wait, the longest first, and then the others by what remains.
func slack(l headroom.Limit) int64 {
	if l.Allowed {
		return l.Remaining
	}
	if !hasReset(l) {
		return math.MinInt64
	}
	return math.MinInt64/2 - resetIn(l)
}

// hasReset is false for a quota per lifetime, unless it denies for a while only. Its headers then name no time.
func hasReset(l headroom.Limit) bool { return l.ResetAfter >= 0 || resetIn(l) > 0 }

// resetIn tells, for a limit that denies, when a retry fits, so that it agrees with Retry-After.
func resetIn(l headroom.Limit) int64 {
	if !l.Allowed && l.RetryAfter > 0 {
		return seconds(l.RetryAfter)
	}
	return seconds(l.ResetAfter)
}

// moreIn is the draft's "t". A bucket or a sliding limit gains its next unit long before it is whole.
func moreIn(l headroom.Limit) int64 {
	if l.Allowed && l.MoreAfter > 0 {
		return seconds(l.MoreAfter)
	}
	if !l.Allowed || !l.Refills || l.Window <= 0 || l.ResetAfter <= 0 || l.Remaining < 0 || l.Remaining >= l.Limit {
		return resetIn(l)
	}
	high, low := bits.Mul64(uint64(l.Limit-l.Remaining-1), uint64(l.Window.Milliseconds()))
	laterMillis, _ := bits.Div64(high, low, uint64(l.Limit))
	return seconds(max(l.ResetAfter-time.Duration(laterMillis)*time.Millisecond, time.Millisecond))
}

// seconds rounds up.
func seconds(d time.Duration) int64 { return int64((max(d, 0) + time.Second - 1) / time.Second) }

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
