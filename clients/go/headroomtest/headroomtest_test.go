package headroomtest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/headroomtest"
	"headroom.example/headroom/internal/nodetest"
)

var ctx, key = context.Background(), headroom.Attributes{"api_key": "k"}

func TestNodeLimitsAndDoesNotFailOpen(t *testing.T) {
	node := headroomtest.StartNode(t, `limits: [{name: daily, key: api_key, rate: 1/d}]`)
	client := node.Client()
	for i := range 3 {
		if d, err := client.Check(ctx, key); err != nil || d.Allowed != (i == 0) || d.Remembered {
			t.Errorf("call %d gives %+v, %v", i, d, err)
		}
	}
	node.Close()
	if _, err := client.Check(ctx, key); !errors.Is(err, headroom.ErrUnavailable) {
		t.Errorf("an outage gives %v", err)
	}
}

func TestNodeTakesThePathOfAFileThatNamesAListFile(t *testing.T) {
	dir := t.TempDir()
	limits := "lists: {bad: {file: keys.txt}}\nlimits: [{name: none, when: {api_key: {in: bad}}, rate: 0/s}]"
	nodetest.Check(t, os.WriteFile(filepath.Join(dir, "keys.txt"), []byte("k\n"), 0o600))
	nodetest.Check(t, os.WriteFile(filepath.Join(dir, "limits.yaml"), []byte(limits), 0o600))
	if d, err := headroomtest.StartNode(t, filepath.Join(dir, "limits.yaml")).Client().Check(ctx, key); d.DecidedBy != "none" {
		t.Errorf("got %+v, %v", d, err)
	}
}

// A failingTest catches what would fail the test.
type failingTest struct {
	testing.TB
	failure chan string
}

func (t failingTest) Fatalf(format string, args ...any) {
	t.failure <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestNodeThatDoesNotStartFailsTheTest(t *testing.T) {
	for cause, program := range map[string]string{"set HEADROOMD": t.TempDir() + "/missing", "often": ""} {
		inner := failingTest{t, make(chan string)}
		go func() {
			defer close(inner.failure)
			headroomtest.StartNode(inner, `limits: [{name: a, rate: often}]`, headroomtest.Program(program))
		}()
		if failure := <-inner.failure; !strings.Contains(failure, cause) {
			t.Errorf("the failure %q lacks %q", failure, cause)
		}
	}
}

func TestFakeFollowsItsScript(t *testing.T) {
	fake := headroomtest.StartFake(t)
	fake.Allow(1)
	fake.Deny("per-key", 3*time.Second, 2)
	limit, err := headroomhttp.Middleware(fake.Client(), headroomhttp.Config{})
	nodetest.Check(t, err)
	var got []string
	for i := range 5 {
		if i == 4 {
			fake.Close()
		}
		w := httptest.NewRecorder()
		limit(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/a", nil))
		got = append(got, fmt.Sprint(w.Code, w.Header()["Retry-After"]))
	}
	if want := []string{"404 []", "429 [3]", "429 [3]", "404 []", "503 [1]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if calls := fake.Calls(); len(calls) != 4 || calls[0].Params["attributes"].(map[string]any)["path"] != "/a" {
		t.Errorf("the calls are %v", calls)
	}
}

func TestSecondInstanceTakesAnAnswerOnlyIfItCharges(t *testing.T) {
	for want, limits := range map[[3]int][]string{{404, 429, 404}: nil, {429, 404, 404}: {"export"}} {
		fake := headroomtest.StartFake(t)
		fake.Allow(1)
		fake.Deny("export", time.Second, 1)
		outer, err := headroomhttp.Middleware(fake.Client(), headroomhttp.Config{})
		nodetest.Check(t, err)
		inner, err := headroomhttp.Middleware(fake.Client(), headroomhttp.Config{Limits: limits})
		nodetest.Check(t, err)
		var got [3]int
		for i := range got {
			w := httptest.NewRecorder()
			outer(inner(http.NotFoundHandler())).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			got[i] = w.Code
		}
		if got != want {
			t.Errorf("with the limits %q: got %v, want %v", limits, got, want)
		}
	}
}

func TestFakeTakesOtherCalls(t *testing.T) {
	fake := headroomtest.StartFake(t)
	client := fake.Client()
	r, err := client.Reserve(ctx, key, 10)
	nodetest.Check(t, err)
	nodetest.Check(t, r.Settle(4))
	if last := fake.Calls()[1]; last.Method != "refund" || last.Params["cost"] != int64(6) {
		t.Errorf("the settle was %v", last)
	}
	fake.Deny("a", time.Second, 1)
	if d, err := client.CheckMany(ctx, make([]headroom.Request, 2)); err != nil || d[0].DecidedBy != "a" || !d[1].Allowed {
		t.Errorf("a batch gives %+v, %v", d, err)
	}
	if _, err := client.Usage(ctx, key); err == nil || !strings.Contains(err.Error(), "UNIMPLEMENTED") {
		t.Errorf("usage gives %v", err)
	}
}
