package headroom_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"headroom.example/headroom"
)

var (
	client *headroom.Client
	ctx    = context.Background()
)

func Example() {
	client, err := headroom.New(headroom.Config{Nodes: []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	d, err := client.Check(ctx, headroom.Attributes{"api_key": "k1"})
	if err != nil {
		log.Fatal(err)
	}
	if !d.Allowed {
		fmt.Printf("%s denies; try again in %v\n", d.DecidedBy, d.RetryAfter)
	}
}

func ExampleClient_Wait() {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_, err := client.Wait(ctx, headroom.Attributes{"provider": "maps"})

	var denied *headroom.DeniedError
	switch {
	case errors.As(err, &denied):
		fmt.Println("no turn in 30 s; there is room in", denied.Decision.RetryAfter)
	case err == nil:
		fmt.Println("calling the provider")
	}
}

func ExampleClient_Acquire() {
	lease, err := client.Acquire(ctx, headroom.Attributes{"api_key": "k1", "path": "/export"})
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release()

	select {
	case <-time.After(time.Minute):
		fmt.Println("exported")
	case <-lease.Lost():
		fmt.Println("another export may have the slot now")
	}
}

func ExampleClient_Reserve() {
	complete := func(context.Context) (tokens int64, err error) { return 742, nil }

	r, err := client.Reserve(ctx, headroom.Attributes{"api_key": "k1"}, 1000, headroom.CostFrom("tokens"))
	if err != nil {
		log.Fatal(err)
	}
	err = r.Run(ctx, func(ctx context.Context) error {
		tokens, err := complete(ctx)
		if err != nil {
			return err // The estimate stands. Call r.Cancel if the failure has cost nothing.
		}
		if err := r.Settle(tokens); err != nil {
			log.Print("the tokens are not booked: ", err) // As in an outage. The work has still succeeded.
		}
		return nil
	})
	if err != nil {
		log.Print("the work has failed: ", err)
	}
}
