package gate

import (
	"cmp"
	"strings"
)

// A segment is what lies between two separators of a path.
type segment struct {
	name          string // Decoded, and without parameters.
	hasParameters bool
	separator     string // The one after it, as it was written; empty at the end of the path.
	encodedTwice  bool
}

// cleanPath returns an escaped path decoded, without parameters, repeated slashes and dot segments. With keepDots it
// takes ".." for a name, as some routers do. It refuses a path that servers take to different routes.
func cleanPath(path string, keepDots bool) (string, error) {
	hasControl := strings.ContainsFunc(path, isControl) || strings.Contains(path, "%00")
	var hasSplitParameters, goesUp, isUnclear, isName bool
	names := make([]string, 0, 8)
	for more := true; more; {
		var s segment
		s, path = cutSegment(path)
		more = s.separator != ""
		isName = s.name != "" && s.name != "." && (keepDots || s.name != "..")
		isOddSeparator := more && s.separator != "/"

		if s.name != "" && (isControl(rune(s.name[0])) || isControl(rune(s.name[len(s.name)-1]))) {
			hasControl = true
		}
		hasSplitParameters = hasSplitParameters || s.hasParameters && isOddSeparator
		isUnclear = isUnclear || s.encodedTwice || isOddSeparator || s.hasParameters && !isName ||
			more && s.name == "" && len(names) > 0
		if isName {
			names = append(names, s.name)
		} else if s.name == ".." {
			names, goesUp = names[:max(len(names)-1, 0)], true
		}
	}
	switch {
	case hasControl:
		return "", invalid("the path has a control character")
	case hasSplitParameters:
		return "", invalid("the path has an encoded slash or a backslash after a semicolon")
	case goesUp && isUnclear:
		return "", invalid(`the path has ".." and segments that servers split differently`)
	case !isName:
		names = append(names, "") // The trailing slash stays.
	}
	return value(truncate("/"+strings.Join(names, "/"), maxValueBytes)), nil
}

// literalPath returns an escaped path as a router reads it that cleans nothing.
func literalPath(path string) string {
	return value(cmp.Or(truncate(unescape(path, `/\`), maxValueBytes), "/"))
}

func cutSegment(path string) (s segment, rest string) {
	name := make([]byte, 0, 32)
	for path != "" && s.separator == "" {
		c, width := nextByte(path)
		s.encodedTwice = s.encodedTwice || width > len("%2F")
		switch {
		case c == '/' || c == '\\':
			s.separator = path[:width]
		case path[0] == ';':
			s.hasParameters = true
		case !s.hasParameters:
			name = append(name, c)
		}
		path = path[width:]
	}
	s.name = string(name)
	return s, path
}

// nextByte decodes the first byte of a path. One that can spell a route is decoded however often it was encoded.
// Any other is decoded once, as in a URL within a path.
func nextByte(path string) (c byte, width int) {
	if path[0] != '%' {
		return path[0], 1
	}
	once, ok := hexByte(path[1:])
	if !ok {
		return '%', 1
	}
	for c, width = once, 3; c == '%' && ok; width += 2 {
		c, ok = hexByte(path[width:])
	}
	if ok && (isAlphanumeric(c) || strings.IndexByte(`-._~/\`, c) >= 0) {
		return c, width
	}
	return once, 3
}

func isControl(r rune) bool { return r < 0x20 || r == 0x7f }
