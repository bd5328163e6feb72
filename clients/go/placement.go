package headroom

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/dchest/siphash"

	"headroom.example/headroom/internal/wire"
)

const (
	partitionBits  = 12
	maxHashedBytes = 256
	maxRoutes      = 32

	decisionsPerQuestion = 16                     // A client that makes few calls needs no connection to every node.
	directPatience       = 200 * time.Millisecond // Short, because the current node can take over.

	askAgainAfter                = 5 * time.Second
	askOlderNodeAfter            = 5 * time.Minute
	minAskBackoff, maxAskBackoff = time.Second, 30 * time.Second
)

// tryOwner makes one attempt at the node that owns the request's counters, if that is known and is not the current
// one. It returns that node if it failed.
func (g *region) tryOwner(current *node, r *request) (failed []*node) {
	if g.cfg.DisableDirect || len(g.nodes) == 1 || methods[r.method]&routed == 0 {
		return nil
	}
	if g.decisions.Add(1)%decisionsPerQuestion == 0 {
		g.askIfDue()
	}
	owner := g.ownerOf(current, r)
	if owner == nil || !r.repeatable {
		return nil
	}
	if g.attempt(owner, r, min(directPatience, g.cfg.patience())) != nil {
		failed = []*node{owner}
	}
	if degraded, _ := outcomeOf(r, flag("degraded")); degraded || !r.done {
		g.forget(owner)
	}
	return failed
}

func (g *region) ownerOf(current *node, r *request) *node {
	own := current.placement.Load()
	if own == nil {
		return nil
	}
	partition, ok := own.partitionOf(r)
	if !ok || own.owns(partition) {
		return nil
	}
	for _, n := range g.nodes {
		// Two clusters may have a region of the same name, but their hash keys differ.
		if p := n.placement.Load(); p != nil && p.owns(partition) && p.region == own.region && p.key == own.key {
			return n
		}
	}
	return nil
}

// askIfDue asks one node for its placement, in the background.
func (g *region) askIfDue() {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := slices.MinFunc(g.nodes, func(a, b *node) int { return a.askAt.Compare(b.askAt) })
	if now := time.Now(); now.After(n.askAt) {
		n.askAt = now.Add(askAgainAfter)
		go g.ask(n)
	}
}

func (g *region) ask(n *node) {
	r := g.newRequest("placement", nil)
	g.attempt(n, r, g.cfg.patience())
	p, _ := outcomeOf(r, readPlacement)
	n.placement.Store(p)

	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case r.err == nil:
		n.askBackoff = 0
	case r.err.Code == CodeUnimplemented:
		n.askAt = time.Now().Add(askOlderNodeAfter)
	default:
		n.askBackoff = min(max(2*n.askBackoff, minAskBackoff), maxAskBackoff)
		n.askAt = time.Now().Add(n.askBackoff)
	}
}

func (g *region) forget(n *node) {
	if n.placement.Swap(nil) != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		n.askAt = time.Now().Add(minAskBackoff)
	}
}

// A placement says which partitions a node owns, and which partition a request belongs to.
type placement struct {
	region string
	owned  [1 << partitionBits / 8]byte
	routes []route
	key    hashKey // For the keys of throttles, and the values of conditions.
}

type route struct {
	limit string
	by    []string
	when  map[string][]int64
	key   hashKey
}

type hashKey [16]byte

func (k hashKey) hash(data []byte) int64 {
	first, _ := siphash.Hash128(binary.LittleEndian.Uint64(k[:8]), binary.LittleEndian.Uint64(k[8:]), data)
	return int64(first >> 32)
}

func (k hashKey) partition(data []byte) int64 { return k.hash(data) >> (32 - partitionBits) }

func (p *placement) owns(partition int64) bool { return p.owned[partition/8]>>(partition%8)&1 == 1 }

func (p *placement) partitionOf(r *request) (partition int64, ok bool) {
	if key, ok := r.params["key"].(string); ok {
		return p.key.partition([]byte(key)), len(key) <= maxHashedBytes
	}
	attributes, _ := r.params["attributes"].(map[string]string)
	limits, _ := r.params["limits"].([]string)
	i := slices.IndexFunc(p.routes, func(route route) bool { return p.applies(route, attributes, limits) })
	if i < 0 {
		return 0, false
	}
	route, data := p.routes[i], make([]byte, 0, 64)
	for _, name := range route.by {
		data = append(binary.LittleEndian.AppendUint16(data, uint16(len(attributes[name]))), attributes[name]...)
	}
	return route.key.partition(data), len(data)-2*len(route.by) <= maxHashedBytes
}

func (p *placement) applies(route route, attributes map[string]string, limits []string) bool {
	for _, name := range route.by {
		if _, ok := attributes[name]; !ok {
			return false
		}
	}
	for name, hashes := range route.when {
		if value, ok := attributes[name]; !ok || !slices.Contains(hashes, p.key.hash([]byte(value))) {
			return false
		}
	}
	return len(limits) == 0 || slices.Contains(limits, route.limit)
}

func readPlacement(v *wire.Value) *placement {
	p := new(placement)
	for key := range v.Fields() {
		switch string(key) {
		case "region":
			p.region = v.Text()
		case "owned":
			v.Fill(p.owned[:])
		case "routes":
			p.routes = list(readRoute)(v)
		case "throttle_hash_key":
			v.Fill(p.key[:])
		}
	}
	v.Require(p.region != "" && len(p.routes) <= maxRoutes, "no placement")
	return p
}

func readRoute(v *wire.Value) route {
	r := route{when: map[string][]int64{}}
	for key := range v.Fields() {
		switch string(key) {
		case "limit":
			r.limit = v.Text()
		case "by":
			r.by = list((*wire.Value).Text)(v)
		case "when":
			for name := range v.Fields() {
				r.when[string(name)] = list((*wire.Value).Int)(v)
			}
		case "hash_key":
			v.Fill(r.key[:])
		}
	}
	return r
}
