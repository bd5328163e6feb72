package gate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const maxDecodedBytes = 8192

// A Source is a place in a request that may hold the value of an attribute.
type Source struct {
	kind kind
	name string
}

type kind int

const (
	header kind = iota
	query
	cookie
	bearer
)

var conflicts = [...]string{
	header: "a header has several values, or is misspelt",
	query:  "a query parameter has several values",
	cookie: "a cookie has several values",
	bearer: "a header has several bearer tokens",
}

// Header, Query, Cookie and Bearer return the sources of their kinds.
func Header(name string) Source { return Source{header, strings.ToLower(name)} }
func Query(name string) Source  { return Source{query, name} }
func Cookie(name string) Source { return Source{cookie, name} }
func Bearer() Source            { return Source{bearer, "authorization"} }

// firstValue returns the value of the first source that has one. Two different values in any source are a conflict,
// because the application might read the other one.
func firstValue(r *Request, attribute string, sources []Source) (first, conflict string) {
	for _, s := range sources {
		values := slices.Compact(slices.DeleteFunc(s.values(r), func(v string) bool { return v == "" }))
		// A gateway that removes a client's X-Plan leaves its X_Plan, so only an API key may be spelt otherwise.
		isMisspelt := s.kind == header && len(values) > 0 && attribute != "api_key" && len(r.lines(s.name)) == 0
		if len(values) > 1 || isMisspelt {
			return "", fmt.Sprintf("%s: %q", conflicts[s.kind], s.name)
		}
		if first == "" && len(values) > 0 {
			if first = values[0]; s.kind == query || s.kind == cookie {
				first = truncate(first, maxDecodedBytes)
			}
		}
	}
	return first, ""
}

func (s Source) values(r *Request) (values []string) {
	switch s.kind {
	case header:
		return r.linesLike(s.name, sameInCGI)
	case bearer:
		for _, line := range r.lines(s.name) {
			if i := strings.IndexAny(line, " \t"); i > 0 && strings.EqualFold(line[:i], "bearer") {
				values = append(values, trimBlanks(line[i:]))
			}
		}
	case query:
		for pair := range strings.SplitSeq(strings.ReplaceAll(r.Query, "+", " "), "&") {
			if name, value, _ := strings.Cut(pair, "="); unescape(name, "") == s.name {
				values = append(values, unescape(value, ""))
			}
		}
	case cookie:
		for pair := range strings.SplitSeq(strings.Join(r.lines("cookie"), ";"), ";") {
			if name, value, _ := strings.Cut(pair, "="); trimBlanks(name) == s.name {
				values = append(values, decodeCookie(trimBlanks(value)))
			}
		}
	}
	return values
}

// decodeCookie decodes %XX, and within double quotes also \" and \101.
func decodeCookie(s string) string {
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return unescape(s, "")
	}
	var decoded []byte
	for s = s[1 : len(s)-1]; s != ""; {
		c, width := s[0], 1
		if c == '\\' && len(s) > 1 {
			c, width = s[1], 2
			if octal, err := strconv.ParseUint(truncate(s[1:], 3), 8, 8); err == nil && len(s) > 3 {
				c, width = byte(octal), 4
			}
		} else if c == '%' {
			if escaped, ok := hexByte(s[1:]); ok {
				c, width = escaped, 3
			}
		}
		decoded, s = append(decoded, c), s[width:]
	}
	return string(decoded)
}

// lines returns the values of a header that are not empty.
func (r *Request) lines(name string) []string { return r.linesLike(name, strings.EqualFold) }

func (r *Request) linesLike(name string, same func(a, b string) bool) (lines []string) {
	for key, values := range r.Header {
		if len(key) != len(name) || !same(key, name) {
			continue
		}
		for _, line := range values {
			if line = trimBlanks(line); line != "" {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// sameInCGI compares names of one length as servers in the style of CGI do, to which X_Api_Key is X-Api-Key.
func sameInCGI(a, b string) bool {
	for i := range len(a) {
		if lower(rune(a[i])) != lower(rune(b[i])) && (isAlphanumeric(a[i]) || isAlphanumeric(b[i])) {
			return false
		}
	}
	return true
}

func trimBlanks(s string) string { return strings.Trim(s, " \t") }
