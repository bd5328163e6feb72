package headroom

import (
	"slices"
	"sync"
	"time"

	"headroom.example/headroom/internal/wire"
)

const (
	maxDenials           = 1024
	maxDeniedRequestSize = 2048
	maxRemember          = 250 * time.Millisecond
)

// denials are those that the client repeats without asking. To forget them all the client replaces the value, so that
// a denial that was under way during a refund ends up in the old one.
type denials struct {
	mu        sync.RWMutex
	byRequest map[string]denial
	expiry    time.Time // That of the last one. Afterwards no request is encoded for a look-up.
}

type denial struct {
	decision      Decision
	heard, expiry time.Time
}

func (ds *denials) find(method string, params wire.Params, now time.Time) (Decision, bool) {
	ds.mu.RLock()
	defer ds.mu.RUnlock()
	if !now.Before(ds.expiry) {
		return Decision{}, false
	}
	body, _ := wire.Body(method, params)
	found := ds.byRequest[string(body)]
	if !now.Before(found.expiry) {
		return Decision{}, false
	}
	age := max(now.Sub(found.heard), 0).Truncate(time.Millisecond)
	reduce := func(wait *time.Duration) {
		if *wait > 0 {
			*wait = max(*wait-age, 0)
		}
	}
	d := found.decision
	d.Remembered, d.Limits = true, slices.Clone(d.Limits)
	reduce(&d.RetryAfter)
	for i := range d.Limits {
		reduce(&d.Limits[i].RetryAfter)
		reduce(&d.Limits[i].ResetAfter)
	}
	return d, true
}

func (ds *denials) add(method string, params wire.Params, a answer, asked, now time.Time) {
	expiry := asked.Add(min(a.remember, maxRemember))
	if a.Allowed || !now.Before(expiry) {
		return
	}
	body, _ := wire.Body(method, params)
	if len(body) > maxDeniedRequestSize {
		return
	}
	a.Limits = slices.Clone(a.Limits)

	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.byRequest == nil || len(ds.byRequest) >= maxDenials {
		ds.byRequest = map[string]denial{} // A flood is back in it with its next request.
	}
	ds.byRequest[string(body)] = denial{a.Decision, now, expiry}
	if expiry.After(ds.expiry) {
		ds.expiry = expiry
	}
}
