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
	limits     []string // With nil, all apply.

	// The path and the full path in three readings. A full path is empty if it says nothing more.
	paths, other, literal paths
}

type paths struct{ routed, full string }

// question reads a request.
func (g *Gate) question(r *Request) (q question, err error) {
	q.cost, q.limits = r.Cost, g.limitsWith(r.Limits)
	if q.attributes, err = g.attributes(r); err != nil {
		return q, err
	}
	q.invalid = r.invalid
	if _, ok := r.More["path"]; ok {
		return q, nil
	}
	q.paths.routed, q.literal.routed = q.attributes["path"], literalPath(r.Path)
	q.other.routed = otherPath(r.Path, q.paths.routed)
	if r.FullPath == "" {
		return q, nil
	}
	full, err := cleanPath(r.FullPath, false)
	if full != q.paths.routed {
		q.paths.full, q.other.full = full, otherPath(r.FullPath, full)
	}
	if literal := literalPath(r.FullPath); literal != q.literal.routed {
		q.literal.full = literal
	}
	return q, err
}

// attributes also notes in r which of them are invalid, and replaces its paths if a header is configured to give the path.
func (g *Gate) attributes(r *Request) (headroom.Attributes, error) {
	attributes := headroom.Attributes{}
	for name, sources := range g.cfg.Attributes {
		found, conflict := firstValue(r, name, sources)
		_, isReplaced := r.More[name]
		switch {
		case conflict != "" && slices.Contains(requestLine, name):
			return nil, invalid(conflict)
		case conflict != "" && !isReplaced:
			if r.invalid == nil {
				r.invalid = map[string]string{}
			}
			r.invalid[name] = truncate(conflict, maxReasonBytes)
		case found == "":
		case name == "path":
			r.Path, r.FullPath = found[:strings.IndexAny(found+"?", "?#")], ""
		default:
			attributes[name] = value(found)
		}
	}
	path, err := cleanPath(r.Path, false)
	if err != nil {
		return nil, err
	}
	attributes["path"] = path
	attributes["ip"] = formatAddress(g.proxies.client(r.Peer, r.lines(g.ipHeader)))
	attributes["method"] = strings.Map(upper, cmp.Or(attributes["method"], value(r.Method)))
	attributes["host"] = host(cmp.Or(attributes["host"], r.Host))
	for name, text := range r.More {
		if delete(attributes, name); text != "" {
			attributes[name] = value(text)
		}
	}
	return attributes, nil
}

// otherPath returns how routers read a path that take ".." for a name, if that differs from the clean one.
func otherPath(path, clean string) string {
	if strings.ContainsAny(path, ".%") {
		if other, _ := cleanPath(path, true); other != clean {
			return other
		}
	}
	return ""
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
