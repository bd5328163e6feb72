package gate

import (
	"testing"

	"headroom.example/headroom"
)

// FuzzAttributes checks that a node takes the attributes of any request that the gate does not refuse.
func FuzzAttributes(f *testing.F) {
	f.Add("/a/..;x/%252e%2Fb%ff", "k=a+%00", `k="\101%41\""`, "[::1]:80, 10.0.0.1", "Bearer \xff", "[::1]:8")
	f.Add("//é/./", "", "k", "::1.2.3.4", "", "EXAMPLE.com.:80")
	g, err := New(new(headroom.Client), Config{
		Attributes:     map[string][]Source{"a": {Query("k")}, "b": {Cookie("k")}, "c": {Bearer(), Header("Cookie")}},
		TrustedProxies: []string{"private"},
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, path, query, cookie, forwardedFor, authorization, host string) {
		header := map[string][]string{"cookie": {cookie}, "x-forwarded-for": {forwardedFor}, "authorization": {authorization}}
		q, err := g.question(&Request{Method: "get", Host: host, Path: path, FullPath: "/api" + path, Query: query, Peer: "10.0.0.2:1", Header: header})
		if err != nil {
			return
		}
		attributes := q.attributes
		attributes["literal"], attributes["full"], attributes["literal full"] = q.literal.routed, q.paths.full, q.literal.full
		if attributes["other"], err = cleanPath(path, true); err != nil {
			t.Errorf("only the other reading of %q is refused: %v", path, err)
		}
		for name, text := range attributes {
			if len(text) > maxValueBytes || !isText(text) {
				t.Errorf("%s is %q", name, text)
			}
		}
	})
}
