package headroom_test

import (
	"net"
	"slices"
	"testing"

	"headroom.example/headroom"
	"headroom.example/headroom/internal/nodetest"
	"headroom.example/headroom/internal/wire"
)

func TestRefusedReportCostIsLeftOutUntilADecisionIsRefundable(t *testing.T) {
	node := start(t, "limits: [{name: paid, key: api_key, quota: 5/year, refund_on: [5xx]}]")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()
	ctx, costs := t.Context(), make(chan any, 16)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		requests := wire.NewReader(conn)
		for r, err := requests.NextRequest(); err == nil; r, err = requests.NextRequest() {
			if r.Method == "report" {
				costs <- r.Params["cost"]
			}
			if r.Method == "report" && r.Params["cost"] != nil {
				conn.Write(wire.AppendResponse(nil, r.MsgID, `INVALID_ARGUMENT: unknown key "cost"`, nil))
			} else if result, err := node.Call(ctx, r.Method, r.Params); err == nil {
				conn.Write(wire.AppendResponse(nil, r.MsgID, "", result))
			}
		}
	}()
	client := nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, listener.Addr().String())
	report := func(want ...bool) {
		t.Helper()
		check(t, client.ReportWith(ctx, key, 200, headroom.Cost(0)))
		var got []bool
		for len(costs) > 0 {
			got = append(got, <-costs != nil)
		}
		if !slices.Equal(got, want) {
			t.Errorf("attempts with a cost: %v, want %v", got, want)
		}
	}
	report(true, false)
	report(false)
	_, err = client.Check(ctx, key)
	check(t, err)
	report(true, false)
}
