package headroomhttp_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"headroom.example/headroom/headroomhttp"
	"headroom.example/headroom/internal/nodetest"
)

func TestLargeWriteHoldsItsSlot(t *testing.T) {
	body := make([]byte, 32<<20)
	client, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		w.Write(body)
	})
	response := get(t, handler)
	if status := get(t, handler).StatusCode; status != http.StatusTooManyRequests {
		t.Errorf("got %d beside a response that is not read yet", status)
	}
	if n, err := io.Copy(io.Discard, response.Body); n != int64(len(body)) || nodetest.Used(t, client, "slots") != 0 {
		t.Errorf("the slot is taken after %d bytes, %v", n, err)
	}
}

func TestSlotLastsWhileNobodyHasTheResponse(t *testing.T) {
	for name, hangsUp := range map[string]bool{http.MethodGet: true, http.MethodHead: false} {
		ctx, hangUp := context.WithCancel(context.Background())
		defer hangUp()
		var slots func() int64
		client, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
			if hangsUp {
				hangUp()
			}
			w.Header().Set("Content-Length", "2")
			if io.WriteString(w, "ok"); slots() != 1 {
				t.Errorf("%s: the handler goes on without its slot", name)
			}
		})
		slots = func() int64 { return nodetest.Used(t, client, "slots") }
		r := request(ctx, "/")
		r.Method = name
		if handler.ServeHTTP(httptest.NewRecorder(), r); slots() != 0 {
			t.Errorf("%s: the slot outlasts the handler", name)
		}
	}
}

func TestStreamHoldsItsSlotForHead(t *testing.T) {
	var slots func() int64
	client, handler := limited(t, headroomhttp.Config{}, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "data: 1\n\n")
		if w.(http.Flusher).Flush(); slots() != 1 {
			t.Error("the handler streams without its slot")
		}
	})
	slots = func() int64 { return nodetest.Used(t, client, "slots") }
	r := request(t.Context(), "/")
	r.Method = http.MethodHead
	if handler.ServeHTTP(httptest.NewRecorder(), r); slots() != 0 {
		t.Error("the slot outlasts the handler")
	}
}
