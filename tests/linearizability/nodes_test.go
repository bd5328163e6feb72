package linearizability

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

var (
	headroomd  = flag.String("headroomd", "", "the absolute path of headroomd; without it, no real node is tested")
	admissions = flag.Int("admissions", 30000, "run rounds of faults until so many requests were admitted")
)

const (
	// The clients of a lane share its keys. The search grows with their number, but not with that of lanes.
	lanes          = 8
	clients        = 8 * lanes
	attemptsMax    = 4
	pausesPerRound = 25
	// Each group of requests has one org, two teams and four users, and asks for more than their limits.
	groupRequests = 260
	// At rest, no figure has changed for this long. An undo that a fault has delayed comes sooner.
	restTime = 2 * time.Second
)

func countersOf(round, group, user int) []counter {
	org := fmt.Sprintf("r%dg%d", round, group)
	return []counter{
		{"user", fmt.Sprintf("%su%d", org, user), 60},
		{"team", fmt.Sprintf("%st%d", org, user/2), 110},
		{"org", org, 200},
	}
}

func limitsFile(onUnavailable string) string {
	// It is about noon in this zone, so the year does not end during the test.
	zone := fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-12)
	text := "limits:\n"
	for _, c := range countersOf(0, 0, 0) {
		text += fmt.Sprintf("  - {name: %s, key: [%[1]s], quota: %d/year, time_zone: %s, "+
			"durability: reserved, on_unavailable: %s}\n", c.quota, c.limit, zone, onUnavailable)
	}
	return text
}

type run struct {
	*cluster
	*history
	began time.Time
}

func startRun(t *testing.T, onUnavailable string) *run {
	if *headroomd == "" {
		t.Skip("needs -headroomd")
	}
	return &run{startCluster(t, limitsFile(onUnavailable)), newHistory(), time.Now()}
}

func (r *run) now() time.Duration {
	return time.Since(r.began)
}

// send tries random nodes with one id until one answers. One client in four gives up sooner than a pause may end, and
// one answer in eight is treated as lost.
func (r *run) send(id string, counters []counter) request {
	attributes := map[string]string{}
	for _, c := range counters {
		attributes[c.quota] = c.key
	}
	timeout := []time.Duration{100 * time.Millisecond, time.Second, time.Second, time.Second}[rand.N(4)]
	sent := request{id: id, counters: counters}
	for range attemptsMax {
		a := attempt{from: r.now(), decision: &decision{}}
		err := r.call(rand.N(nodeCount), "check", map[string]any{"attributes": attributes, "id": id}, timeout, a.decision)
		a.to = r.now()
		if err != nil {
			a.decision = nil
		}
		sent.attempts = append(sent.attempts, a)
		if err == nil && rand.N(8) > 0 {
			break
		}
	}
	return sent
}

// load sends requests for new keys while faults runs.
func (r *run) load(round int, faults func()) []request {
	var (
		next  [lanes]atomic.Int64
		done  atomic.Bool
		group sync.WaitGroup
		sent  [clients][]request
	)
	for i := range sent {
		group.Go(func() {
			for !done.Load() {
				lane := i % lanes
				n := int(next[lane].Add(1))
				counters := countersOf(round, n/groupRequests*lanes+lane, rand.N(4))
				sent[i] = append(sent[i], r.send(fmt.Sprintf("%d-%d-%d", round, lane, n), counters))
			}
		})
	}
	func() {
		defer done.Store(true)
		faults()
	}()
	group.Wait()
	return slices.Concat(sent[:]...)
}

func between(lowMs, highMs int) time.Duration {
	return time.Duration(lowMs+rand.N(highMs-lowMs+1)) * time.Millisecond
}

// starve pauses random nodes as the fault of headroom-chaos does: for 20 to 300 ms, one time in four with a second node.
func (r *run) starve() {
	for range pausesPerRound {
		nodes := rand.Perm(nodeCount)[:1+rand.N(4)/3]
		share := between(20, 300) / time.Duration(2*len(nodes)-1)
		for _, i := range nodes {
			r.signal(i, syscall.SIGSTOP)
			time.Sleep(share)
		}
		for k, i := range nodes {
			time.Sleep(time.Duration(k) * share)
			r.signal(i, syscall.SIGCONT)
		}
		time.Sleep(between(1, 100))
	}
}

// crash kills a random node, and restarts it before or after a failover.
func (r *run) crash() outage {
	time.Sleep(between(200, 500))
	i, from := rand.N(nodeCount), r.now()-time.Second
	r.kill(i)
	time.Sleep(between(0, 2500))
	r.start(i)
	r.awaitReady()
	return outage{from, r.now() + time.Second}
}

func (r *run) readUsage(counters []counter) map[counter]figure {
	figures := map[counter]figure{}
	for _, c := range counters {
		var result struct{ Limits [1]figure }
		params := map[string]any{"attributes": map[string]string{c.quota: c.key}, "limits": []string{c.quota}}
		await(r.t, func() error { return r.call(rand.N(nodeCount), "usage", params, time.Second, &result) })
		figures[c] = result.Limits[0]
	}
	return figures
}

// audit reads the counters once they are at rest.
func (r *run) audit(counters []counter) {
	figures := r.readUsage(counters)
	await(r.t, func() error {
		time.Sleep(restTime)
		earlier := figures
		if figures = r.readUsage(counters); !maps.Equal(earlier, figures) {
			return fmt.Errorf("usage still changes without requests")
		}
		return nil
	})
	for c, f := range figures {
		r.addUsage(c, f, r.now())
	}
}

// round returns its counters. The first round has no crash, since one marks the figures of its region.
func (r *run) round(number int) []counter {
	var crash outage
	requests := r.load(number, func() {
		if number > 0 {
			crash = r.crash()
		}
		r.starve()
	})
	sawCrash := map[counter]bool{}
	for _, sent := range requests {
		r.addRequest(sent, crash)
		for _, c := range sent.counters {
			sawCrash[c] = sawCrash[c] || sent.attempts[0].from < crash.to
		}
	}
	for c, saw := range sawCrash {
		if saw {
			r.addCrash(c, crash.from)
		}
	}
	counters := slices.Collect(maps.Keys(sawCrash))
	r.audit(counters)
	return counters
}

// illegal returns the counters whose history is not linearizable.
func (r *run) illegal(counters []counter) []counter {
	return slices.DeleteFunc(slices.Clone(counters), func(c counter) bool {
		result := check(c.limit, r.events[c])
		if result == porcupine.Unknown {
			r.t.Fatalf("the search for %v took too long", c)
		}
		return result == porcupine.Ok
	})
}

func (r *run) count(c counter, k kind) int {
	return len(slices.DeleteFunc(slices.Clone(r.events[c]), func(e event) bool { return e.kind != k }))
}

// report fails the test for each illegal history, and writes that into a file.
func (r *run) report(counters []counter) {
	for _, c := range r.illegal(counters) {
		events := slices.SortedFunc(slices.Values(r.events[c]), func(a, b event) int { return cmp.Compare(a.to, b.to) })
		var text strings.Builder
		for _, e := range events {
			fmt.Fprintln(&text, e)
		}
		r.write(c.key+".history", text.String())
		r.t.Errorf("%s.history is not linearizable: %d of %d admitted; the last event is %v",
			c.key, r.count(c, admitted), c.limit, events[len(events)-1])
	}
}

func TestReservedQuotasAreLinearizable(t *testing.T) {
	r := startRun(t, "deny")
	var all []counter
	for round := 0; (round < 2 || r.admissions < *admissions) && !t.Failed(); round++ {
		counters := r.round(round)
		r.report(counters)
		all = append(all, counters...)
		t.Logf("after round %d: %d admissions; %d denials judged, %d skipped; %d exact figures, %d marked",
			round, r.admissions, r.denialsJudged, r.denialsSkipped, r.exact, r.estimates)
	}
	if t.Failed() {
		return
	}
	if r.denialsJudged == 0 || r.exact == 0 {
		t.Error("no denial or no exact figure was judged")
	}
	for c, f := range r.readUsage(all) { // later rounds must not have lost what earlier ones counted
		r.addLateUsage(c, f.Used, r.now())
	}
	r.report(all)
}

// With `on_unavailable: allow` a starved region exceeds its limits, which the checker must see.
func TestQuotasThatAllowAreRejected(t *testing.T) {
	r := startRun(t, "allow")
	for round := range 10 {
		for _, c := range r.illegal(r.round(round)) {
			if count := r.count(c, admitted); count > c.limit {
				t.Logf("round %d: %s admitted %d of %d", round, c.key, count, c.limit)
				return
			}
		}
	}
	t.Error("no history was rejected")
}
