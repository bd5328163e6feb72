package gate

import (
	"testing"

	"headroom.example/headroom"
)

func TestFaultsAreNotForTheHook(t *testing.T) {
	for _, d := range []headroom.Decision{{DecidedBy: "credits", Degraded: true}, {Reason: headroom.ReasonFull}} {
		if isForHook(d) {
			t.Errorf("%+v is for the hook", d)
		}
	}
	for _, reason := range []headroom.Reason{"", headroom.ReasonRule, headroom.ReasonBlock, headroom.ReasonChallenge} {
		if !isForHook(headroom.Decision{Reason: reason}) {
			t.Errorf("the reason %q is not for the hook", reason)
		}
	}
}
