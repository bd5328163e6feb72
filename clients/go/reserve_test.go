package headroom_test

import (
	"log"
	"strings"
	"testing"
	"time"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomtest"
	"headroom.example/headroom/internal/nodetest"
)

const tokenLimits = "limits: [{name: tokens, key: api_key, quota: 10000/year, cost: {from: tokens}, refund_on: [5xx]}]"

func TestExampleOfReserveSucceedsInAnOutage(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	node := headroomtest.StartNode(t, tokenLimits)

	client = node.Client()
	ExampleClient_Reserve()
	usage, err := client.Usage(ctx, headroom.Attributes{"api_key": "k1"}, "tokens")
	if err != nil || usage[0].Used != 742 || logged.Len() > 0 {
		t.Fatalf("the usage is %+v, %v, and the log %q; want 742 and nothing", usage, err, &logged)
	}

	node.Close()
	client = nodetest.Client(t, headroom.Config{Timeout: 100 * time.Millisecond}, node.Address)
	for range 20 {
		ExampleClient_Reserve()
	}
	if text := logged.String(); strings.Count(text, "the tokens are not booked") != 20 || strings.Contains(text, "the work has failed") {
		t.Errorf("the log is %q", text)
	}
}

func TestReportAfterSettleRefundsTheSettledAmount(t *testing.T) {
	client := start(t, tokenLimits)
	_, err := client.Check(ctx, headroom.Attributes{"api_key": "k", "tokens": "5000"})
	check(t, err)
	began := time.Now()
	r, err := client.Reserve(ctx, key, 4000, headroom.CostFrom("tokens"))
	check(t, err)
	check(t, r.Settle(300))
	wantUsed(t, client, "tokens", 5300)
	settled := headroom.Attributes{"api_key": "k", "tokens": "300"}
	check(t, client.ReportWith(ctx, settled, 500, headroom.Age(time.Since(began)), headroom.ID("report")))
	wantUsed(t, client, "tokens", 5000)
}
