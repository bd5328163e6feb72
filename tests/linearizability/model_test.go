package linearizability

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

var three = counter{"q", "k", 3}

func call(fromMs, toMs int, d *decision) attempt {
	return attempt{time.Duration(fromMs) * time.Millisecond, time.Duration(toMs) * time.Millisecond, d}
}

func allow(remaining int) *decision {
	return &decision{Allowed: true, Limits: []row{{"q", true, remaining}}}
}

func TestHistories(t *testing.T) {
	deny := &decision{Limits: []row{{"q", false, 0}}}
	degraded := &decision{Degraded: true, Limits: deny.Limits}
	type requests [][]attempt
	first, second, third := []attempt{call(0, 1, allow(2))}, []attempt{call(2, 3, allow(1))}, []attempt{call(4, 5, allow(0))}
	for _, c := range []struct {
		name     string
		requests requests
		crash    bool
		usage    figure
		legal    bool
	}{
		{"the limit is used up", requests{first, second, third, {call(6, 7, deny)}}, false, figure{3, false}, true},
		{"one too many", requests{first, second, third, {call(6, 7, allow(0))}}, true, figure{4, true}, false},
		{"concurrent answers in any order", requests{{call(0, 5, allow(1))}, {call(1, 6, allow(2))}}, false, figure{2, false}, true},
		{"a charge vanishes for a while", requests{first, {call(2, 3, allow(2))}}, true, figure{2, true}, false},
		{"a charge is missing from a marked figure", requests{first, {call(2, 200, allow(1))}}, true, figure{1, true}, false},
		{"a denial with room", requests{first, second, {call(4, 5, deny)}}, false, figure{2, false}, false},
		{"a denial before the last admission", requests{first, second, {call(4, 5, deny)}, {call(6, 7, allow(0))}}, false, figure{3, false}, false},
		{"a denial after a crash took a unit", requests{first, second, {call(4, 5, deny)}}, true, figure{3, true}, true},
		{"a crash takes too much", requests{first}, true, figure{3, true}, false},
		{"a degraded denial with room", requests{{call(0, 50, degraded)}}, false, figure{0, false}, true},
		{"a degraded denial is charged and marked", requests{{call(0, 50, degraded)}}, false, figure{1, true}, true},
		{"a degraded denial is charged without a mark", requests{{call(0, 50, degraded)}}, false, figure{1, false}, false},
		{"a call without an answer has counted", requests{{call(0, 100, nil)}}, false, figure{1, false}, true},
		{"a call without an answer has not counted", requests{{call(0, 100, nil)}}, false, figure{0, false}, true},
		{"a retry counts once", requests{{call(0, 100, nil), call(101, 102, allow(2)), call(103, 104, allow(2))}}, false, figure{1, false}, true},
		{"a retry counts twice without a mark", requests{{call(0, 100, nil), call(101, 102, allow(1))}}, false, figure{2, false}, false},
		{"a quick retry counts twice", requests{{call(0, 1, allow(2)), call(2, 3, allow(1))}}, false, figure{2, true}, false},
		{"a retry that is admitted must count", requests{{call(0, 50, degraded), call(51, 52, allow(2))}}, false, figure{0, true}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHistory()
			if c.crash {
				h.addCrash(three, 0)
			}
			for _, attempts := range c.requests {
				h.addRequest(request{"id", []counter{three}, attempts}, outage{})
			}
			h.addUsage(three, c.usage, time.Second)
			want := map[bool]porcupine.CheckResult{true: porcupine.Ok, false: porcupine.Illegal}[c.legal]
			if got := check(three.limit, h.events[three]); got != want {
				t.Errorf("got %s, want %s: %v", got, want, h.events[three])
			}
		})
	}
}
