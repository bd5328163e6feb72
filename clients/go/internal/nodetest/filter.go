package nodetest

import (
	"context"
	"errors"
	"net"
	"testing"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/wire"
)

// Filter stands before a node and returns its own address. It refuses these parameters as an older node does, and
// passes each result that is a map to edit, unless that is nil.
func Filter(t testing.TB, node string, edit func(result map[string]any), unknownKeys ...string) string {
	client := Client(t, headroom.Config{}, node)
	answer := func(r wire.Request) (string, any) {
		for _, key := range unknownKeys {
			if r.Params[key] != nil {
				return `INVALID_ARGUMENT: unknown key "` + key + `"`, nil
			}
		}
		result, err := client.Call(context.Background(), r.Method, r.Params)
		if failed, ok := errors.AsType[*headroom.Error](err); ok {
			return string(failed.Code) + ": " + failed.Message, nil
		}
		if fields, ok := result.(map[string]any); ok && edit != nil {
			edit(fields)
		}
		return "", result
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Check(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				requests := wire.NewReader(conn)
				for r, err := requests.NextRequest(); err == nil; r, err = requests.NextRequest() {
					errorText, result := answer(r)
					conn.Write(wire.AppendResponse(nil, r.MsgID, errorText, result))
				}
			}()
		}
	}()
	return listener.Addr().String()
}
