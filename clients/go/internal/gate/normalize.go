package gate

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dchest/siphash"
)

// The values of this file equal those of forward auth byte for byte, so that an end user has the same counters at a
// gateway and in the middleware.

const (
	maxValueBytes = 1024
	maxStartBytes = maxValueBytes - 33 // Leaves room for "#" and the hash.
)

// value makes a valid attribute value of any bytes. What is too long or no text becomes its start, "#" and a hash.
func value(raw string) string {
	if len(raw) <= maxValueBytes && isText(raw) {
		return raw
	}
	end := maxStartBytes
	for end > maxStartBytes-3 && end < len(raw) && !utf8.RuneStart(raw[end]) {
		end--
	}
	start := truncate(raw, end)
	if !isText(start) {
		var escaped []byte
		for i := 0; i < len(start) && len(escaped)+3 <= maxStartBytes; i++ {
			if c := start[i]; c > 0 && c < utf8.RuneSelf {
				escaped = append(escaped, c)
			} else {
				escaped = fmt.Appendf(escaped, "%%%02X", c)
			}
		}
		start = string(escaped)
	}
	first, second := siphash.Hash128(0, 0, []byte(raw))
	return fmt.Sprintf("%s#%016x%016x", start, first, second)
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

func truncate(s string, length int) string { return s[:min(len(s), length)] }

// host returns an authority in lower case, without its port and final dots.
func host(authority string) string {
	name, _, _ := strings.Cut(authority, ":")
	if strings.HasPrefix(authority, "[") {
		name = strings.SplitAfterN(authority, "]", 2)[0]
	}
	return strings.Map(lower, value(strings.TrimRight(name, ".")))
}

// lower and upper leave all but ASCII alone, unlike those of package unicode.
func lower(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r - 'A' + 'a'
	}
	return r
}

func upper(r rune) rune {
	if 'a' <= r && r <= 'z' {
		return r - 'a' + 'A'
	}
	return r
}

func isAlphanumeric(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' }

// hexByte reads the two hexadecimal digits at the start of s.
func hexByte(s string) (byte, bool) {
	if len(s) < 2 {
		return 0, false
	}
	n, err := strconv.ParseUint(s[:2], 16, 8)
	return byte(n), err == nil
}

// unescape decodes each %XX once, but for the bytes in keep. Unlike package url, it takes a stray "%" as it is.
func unescape(s, keep string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	decoded := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' {
			if escaped, ok := hexByte(s[i+1:]); ok && strings.IndexByte(keep, escaped) < 0 {
				c, i = escaped, i+2
			}
		}
		decoded = append(decoded, c)
	}
	return string(decoded)
}
