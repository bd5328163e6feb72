package gate

import (
	"maps"

	"headroom.example/headroom"
)

// Identify joins the attributes that two functions give, either of which may be nil. The inner one's count last.
func Identify[R any](r R, outer, inner func(R) (headroom.Attributes, bool)) (attrs headroom.Attributes, check bool) {
	if check = true; outer != nil {
		attrs, check = outer(r)
	}
	if inner == nil || !check {
		return attrs, check
	}
	more, check := inner(r)
	all := headroom.Attributes{}
	maps.Copy(all, attrs)
	maps.Copy(all, more)
	return all, check
}

// Cost returns the cost that a route declares, or else the limiter's.
func Cost[R any](r R, fixed int64, ofRoute, ofLimiter func(R) int64) int64 {
	switch {
	case ofRoute != nil:
		return ofRoute(r)
	case fixed != 0:
		return fixed
	case ofLimiter != nil:
		return ofLimiter(r)
	}
	return 1
}
