// Package linearizability checks real nodes against docs/reference/guarantees.md, for quotas with
// `durability: reserved` and `on_unavailable: deny`.
//
// Each counter has a history of its own. The owners of a request's counters may charge two requests in different
// orders, so only the single counters are linearizable. That a request is charged to all of them or to none follows
// from their histories: each must have every admission, and an exact figure may have nothing else.
package linearizability

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// counter is one key of one quota.
type counter struct {
	quota, key string
	limit      int
}

type kind int

const (
	// admitted: the counter had room. Unless units is unknown, the answer showed that many as used.
	admitted kind = iota
	// denied: the counter may have had no room.
	denied
	// doubt: up to so many units may be charged from now on, in which case usage is marked.
	doubt
	// unanswered: up to so many units may be charged from now on, without a mark.
	unanswered
	// exact: at rest, usage showed so many units and no mark.
	exact
	// estimate: at rest, usage showed so many units and a mark.
	estimate
)

const unknown = -1

// event is an operation on one counter. It took effect at some time between from and to.
type event struct {
	kind     kind
	units    int
	from, to time.Duration
	request  string
}

func (e event) String() string {
	names := [...]string{"admitted", "denied", "doubt", "unanswered", "exact", "estimate"}
	return fmt.Sprintf("%v to %v: %s %d %s", e.from, e.to, names[e.kind], e.units, e.request)
}

// state depends on the set of events and not on their order, which keeps the search small.
type state struct {
	admitted, unanswered, doubt int
}

// step has no rule that lowers admitted: no fault and no mark excuses a lost charge.
func step(limit int, s state, e event) (bool, state) {
	most := s.admitted + s.unanswered + s.doubt
	switch e.kind {
	case admitted:
		s.admitted++
		return s.admitted <= limit && (e.units == unknown || e.units >= s.admitted), s
	case denied:
		return most >= limit, s
	case doubt:
		s.doubt += e.units
	case unanswered:
		s.unanswered += e.units
	case exact:
		return s.admitted <= e.units && e.units <= s.admitted+s.unanswered, s
	case estimate:
		return s.admitted <= e.units && e.units <= most, s
	}
	return true, s
}

// check gives porcupine.Unknown if the search takes more than a minute.
func check(limit int, events []event) porcupine.CheckResult {
	model := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, e, _ any) (bool, any) { return step(limit, s.(state), e.(event)) },
	}
	operations := make([]porcupine.Operation, len(events))
	for i, e := range events {
		operations[i] = porcupine.Operation{Input: e, Call: int64(e.from), Return: int64(e.to)}
	}
	return porcupine.CheckOperationsTimeout(model, operations, time.Minute)
}
