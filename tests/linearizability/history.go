package linearizability

import (
	"slices"
	"time"
)

const (
	// A node waits at least this long for another, so a quicker answer has left nothing in doubt.
	ownerTimeout = 20 * time.Millisecond
	// A node that gives up on another decides again, and both decisions may be charged.
	chargesPerAttempt = 2
)

// row is what a decision says of one quota.
type row struct {
	Name      string
	Allowed   bool
	Remaining int
}

type decision struct {
	Allowed, Degraded bool
	Limits            []row
}

// attempt is one call. Without an answer, or after an error, its decision is nil.
type attempt struct {
	from, to time.Duration
	decision *decision
}

// request is all attempts with one id, at a cost of 1.
type request struct {
	id       string
	counters []counter
	attempts []attempt
}

// outage is the time around a crash, in which a quick request may leave a charge in doubt too.
type outage struct {
	from, to time.Duration
}

// history has the events of each counter.
type history struct {
	events map[counter][]event
	// Degraded denials, and those by several quotas at once, are not judged.
	admissions, denialsJudged, denialsSkipped, exact, estimates int
}

func newHistory() *history {
	return &history{events: map[counter][]event{}}
}

func (r request) isInDoubt(crash outage) bool {
	return slices.ContainsFunc(r.attempts, func(a attempt) bool {
		return a.decision == nil || a.decision.Degraded || a.to-a.from >= ownerTimeout ||
			(a.to > crash.from && a.from < crash.to)
	})
}

// addRequest counts a request once, at its first admission. Any answer may repeat an earlier attempt's decision, so
// all events begin with the first attempt.
func (h *history) addRequest(r request, crash outage) {
	from := r.attempts[0].from
	add := func(c counter, k kind, units int, to time.Duration) {
		h.events[c] = append(h.events[c], event{k, units, from, to, r.id})
	}
	admission := slices.IndexFunc(r.attempts, func(a attempt) bool { return a.decision != nil && a.decision.Allowed })
	answer := slices.IndexFunc(r.attempts, func(a attempt) bool { return a.decision != nil })
	lostAnswer := slices.ContainsFunc(r.attempts, func(a attempt) bool { return a.decision == nil })
	for _, c := range r.counters {
		if r.isInDoubt(crash) {
			add(c, doubt, chargesPerAttempt*len(r.attempts), from)
		}
		if admission >= 0 {
			add(c, admitted, r.attempts[admission].decision.used(c), r.attempts[admission].to)
		} else if lostAnswer {
			add(c, unanswered, 1, from)
		}
	}
	if admission >= 0 {
		h.admissions++
	}
	if answer < 0 || answer == admission {
		return
	}
	if c, ok := r.attempts[answer].decision.onlyDenier(r.counters); ok {
		add(c, denied, 0, r.attempts[answer].to)
		h.denialsJudged++
	} else {
		h.denialsSkipped++
	}
}

func (d *decision) used(c counter) int {
	i := slices.IndexFunc(d.Limits, func(r row) bool { return r.Name == c.quota })
	if d.Degraded || i < 0 {
		return unknown
	}
	return c.limit - d.Limits[i].Remaining
}

// onlyDenier finds the counter that a denial must be due to. Of several, all but one may only lack held units.
func (d *decision) onlyDenier(counters []counter) (counter, bool) {
	deniers := slices.DeleteFunc(slices.Clone(counters), func(c counter) bool {
		return !slices.ContainsFunc(d.Limits, func(r row) bool { return r.Name == c.quota && !r.Allowed })
	})
	if d.Degraded || len(deniers) != 1 {
		return counter{}, false
	}
	return deniers[0], true
}

// addCrash allows for preallocated units, which count as spent: an eighth of the limit, rounded up.
func (h *history) addCrash(c counter, at time.Duration) {
	h.events[c] = append(h.events[c], event{doubt, (c.limit + 7) / 8, at, at, "crash"})
}

// figure is what usage says of one counter.
type figure struct {
	Used     int
	Estimate bool
}

func (h *history) addUsage(c counter, f figure, at time.Duration) {
	e := event{exact, f.Used, at, at, "usage"}
	if f.Estimate {
		e.kind = estimate
		h.estimates++
	} else {
		h.exact++
	}
	h.events[c] = append(h.events[c], e)
}

// addLateUsage has no upper bound, since any number of crashes may have taken preallocated units meanwhile.
func (h *history) addLateUsage(c counter, used int, at time.Duration) {
	h.events[c] = append(h.events[c], event{doubt, used, at, at, "later rounds"}, event{estimate, used, at, at, "usage"})
}
