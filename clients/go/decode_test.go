package headroom

import (
	"bytes"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tinylib/msgp/msgp"

	"headroom.example/headroom/internal/wire"
)

// FuzzResponses reads any stream as each kind of result. Its seeds include the protocol's vectors, in a checkout.
func FuzzResponses(f *testing.F) {
	vectors, _ := filepath.Glob("../../tests/golden/rpc/answer_*.hex")
	for _, file := range vectors {
		text, _ := os.ReadFile(file)
		seed, err := hex.DecodeString(regexp.MustCompile(`#.*|\s`).ReplaceAllString(string(text), ""))
		if err != nil {
			f.Fatal(file, err)
		}
		f.Add(seed)
	}
	route := wire.Params{"by": []any{"a"}, "when": wire.Params{"b": []any{1}}, "hash_key": make([]byte, 16)}
	seed, _ := msgp.AppendIntf(nil, []any{1, 1, nil, wire.Params{"region": "eu", "routes": []any{route}}})
	f.Add(seed)
	body, _ := wire.Body("check", route)
	f.Add(wire.AppendRequest(nil, 1, body))

	f.Fuzz(func(t *testing.T, stream []byte) {
		wire.NewReader(bytes.NewReader(stream)).NextRequest()
		responses := wire.NewReader(bytes.NewReader(stream))
		for response, err := responses.Next(); err == nil; response, err = responses.Next() {
			r := newRequest("check", checkParams(Attributes{"a": "1"}), time.Second, true)
			r.answer(response.Result, response.Error)
			outcomeOf(r, (*wire.Value).Any)
			outcomeOf(r, readOverridePage)
			outcomeOf(r, field("limits", list(readUsage)))
			if a, err := outcomeOf(r, readAnswer); err == nil && a.pause() < minWaitPause {
				t.Errorf("Wait would spin on %+v", a)
			}
			if p, err := outcomeOf(r, readPlacement); err == nil {
				partition, _ := p.partitionOf(r)
				p.owns(partition)
			}
		}
	})
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestResponsesAreBounded(t *testing.T) {
	const head, most = "\x94\x01\x01\xc0", "\xff\xff\xff\xff"
	for name, stream := range map[string]string{
		"text":     "HTTP/1.1 400 Bad Request\r\n",
		"a string": head + "\xdb" + most,
		"an array": head + "\xdd" + most,
		"a map":    head + "\xdf" + most,
		"nesting":  head + strings.Repeat("\x91", 1000) + "\x00",
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := wire.NewReader(strings.NewReader(stream)).Next()
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 16<<20 {
			t.Errorf("%s: got the error %v after allocating %d bytes", name, err, allocated)
		}
	}
	endless := &io.LimitedReader{R: io.MultiReader(strings.NewReader(head+"\xc6"+most), zeros{}), N: 1 << 30}
	if _, err := wire.NewReader(endless).Next(); err == nil || 1<<30-endless.N > 64<<20 {
		t.Errorf("got the error %v after reading %d bytes", err, 1<<30-endless.N)
	}
}

func TestHashesAreTheProtocols(t *testing.T) {
	key := hashKey{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
	p := placement{key: key, routes: []route{{by: []string{"api_key"}, when: map[string][]int64{"a": {2856167123}}, key: key}}}
	for want, params := range map[int64]wire.Params{
		2723: {"key": "k1"},
		3903: paramsOf(Attributes{"api_key": "k1", "a": "k1"}),
	} {
		if got, ok := p.partitionOf(&request{params: params}); !ok || got != want {
			t.Errorf("%v is in partition %d, want %d", params, got, want)
		}
	}
}

func TestUsageAccuracy(t *testing.T) {
	for _, test := range []struct {
		row            wire.Params
		used, previous string
	}{
		{wire.Params{"used": 1}, "exact", "exact"},
		{wire.Params{"estimate": true}, "loss", "loss"},
		{wire.Params{"estimate": true, "accuracy": "brief", "previous_accuracy": "exact"}, "brief", "exact"},
		{wire.Params{"estimate": true, "accuracy": "pending", "previous_accuracy": "later"}, "pending", "loss"},
	} {
		packed, _ := msgp.AppendIntf(nil, test.row)
		r := newRequest("usage", wire.Params{}, time.Second, true)
		r.answer(packed, "")
		u, err := outcomeOf(r, readUsage)
		if err != nil || u.Accuracy.String() != test.used || u.PreviousAccuracy.String() != test.previous {
			t.Errorf("%v is read as %+v, %v", test.row, u, err)
		}
	}
}
