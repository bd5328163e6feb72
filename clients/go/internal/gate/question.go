package gate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"headroom.example/headroom"
)

const maxReasonBytes = 200

// requestLine are the attributes that every request has, unless a proxy gives them in a header.
var requestLine = []string{"ip", "method", "path", "host"}

// A question is what a gate asks the node about a request.
type question struct {
	attributes headroom.Attributes
	invalid    map[string]string // Why attributes are missing. The node refuses the request if it needs one of them.
	cost       int64

	// The path and the full path in three readings. A full path is empty if it says nothing more.
	paths, other, literal paths
}

type paths struct{ routed, full string }

// question reads a request.
func (g *Gate) question(r *Request) (q question, err error) {
	q = question{attributes: headroom.Attributes{}, cost: r.Cost}
	path, fullPath := r.Path, cmp.Or(r.FullPath, r.Path)
	for name, sources := range g.cfg.Attributes {
		found, conflict := firstValue(r, name, sources)
		_, isReplaced := r.More[name]
		switch {
		case conflict != "" && slices.Contains(requestLine, name):
			return q, invalid(conflict)
		case conflict != "" && !isReplaced:
			if q.invalid == nil {
				q.invalid = map[string]string{}
			}
			q.invalid[name] = truncate(conflict, maxReasonBytes)
		case found == "":
		case name == "path":
			path = found[:strings.IndexAny(found+"?", "?#")]
			fullPath = path
		default:
			q.attributes[name] = value(found)
		}
	}
	if err := q.readPaths(path, fullPath); err != nil {
		return q, err
	}
	q.attributes["path"] = q.paths.routed
	q.attributes["ip"] = formatAddress(g.proxies.client(r.Peer, r.lines(g.ipHeader)))
	q.attributes["method"] = strings.Map(upper, cmp.Or(q.attributes["method"], value(r.Method)))
	q.attributes["host"] = host(cmp.Or(q.attributes["host"], r.Host))
	for name, text := range r.More {
		if delete(q.attributes, name); text != "" {
			q.attributes[name] = value(text)
		}
	}
	if _, ok := r.More["path"]; ok {
		q.paths, q.other, q.literal = paths{}, paths{}, paths{}
	}
	return q, nil
}

func (q *question) readPaths(path, fullPath string) (err error) {
	if q.paths.routed, q.other.routed, err = readings(path); err != nil {
		return err
	}
	if q.literal.routed = literalPath(path); fullPath == path {
		return nil
	}
	if q.paths.full, q.other.full, err = readings(fullPath); q.paths.full == q.paths.routed {
		q.paths.full, q.other.full = "", ""
	}
	if q.literal.full = literalPath(fullPath); q.literal.full == q.literal.routed {
		q.literal.full = ""
	}
	return err
}

// readings returns a clean path, and how routers read it that take ".." for a name, if that differs.
func readings(path string) (clean, other string, err error) {
	if clean, err = cleanPath(path, false); err == nil && strings.ContainsAny(path, ".%") {
		if other, _ = cleanPath(path, true); other == clean {
			other = ""
		}
	}
	return clean, other, err
}

// literally returns the question for routers that clean nothing.
func (q question) literally() question {
	q.attributes = maps.Clone(q.attributes)
	q.attributes["path"], q.paths, q.other = q.literal.routed, q.literal, paths{}
	return q
}

// adjustment returns the options that a refund repeats of the check.
func (q *question) adjustment() []headroom.Option {
	opts := make([]headroom.Option, 0, 4)
	if q.cost != 1 {
		opts = append(opts, headroom.Cost(q.cost))
	}
	if q.paths.full != "" {
		opts = append(opts, headroom.Param("full_path", q.paths.full))
	}
	return opts
}

// check returns the options of the check, followed by more.
func (q *question) check(more ...headroom.Option) []headroom.Option {
	opts := q.adjustment()
	if q.other.routed != "" {
		opts = append(opts, headroom.OtherPath(q.other.routed))
	}
	if q.other.full != "" {
		opts = append(opts, headroom.Param("other_full_path", q.other.full))
	}
	if q.invalid != nil {
		opts = append(opts, headroom.Param("invalid_attributes", q.invalid))
	}
	return append(opts, more...)
}
