package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"time"

	"headroom.example/headroom"
)

type command struct {
	Call             string
	Attributes       headroom.Attributes
	Cost             int64
	Status           int
	TimeoutMS        int64  `json:"timeout_ms"`
	CancelAfterMS    *int64 `json:"cancel_after_ms"`
	Estimate, Actual int64
}

type output = map[string]any

type agent struct {
	client      *headroom.Client
	lease       *headroom.Lease
	reservation *headroom.Reservation
}

func runAgent(client *headroom.Client) {
	a := agent{client: client}
	for commands := json.NewDecoder(os.Stdin); commands.More(); {
		c := command{Cost: 1}
		if err := commands.Decode(&c); err != nil {
			log.Fatal(err)
		}
		out, err := a.do(context.Background(), c)
		var denied *headroom.DeniedError
		var failed *headroom.Error
		switch {
		case errors.As(err, &denied):
			out = output{"allowed": false}
		case errors.Is(err, context.Canceled):
			out = output{"cancelled": true}
		case err == nil, errors.Is(err, headroom.ErrSettled), errors.Is(err, headroom.ErrUnavailable):
		case errors.As(err, &failed):
			out = output{"error": failed.Code, "message": failed.Message}
		default:
			log.Fatal(err)
		}
		json.NewEncoder(os.Stdout).Encode(out)
	}
}

func (a *agent) do(ctx context.Context, c command) (output, error) {
	switch c.Call {
	case "check":
		d, err := a.client.Check(ctx, c.Attributes, headroom.Cost(c.Cost))
		return describe(d), err
	case "charge":
		done, err := a.client.Charge(ctx, c.Attributes, headroom.Cost(c.Cost))
		return output{"done": done}, err
	case "refund":
		done, err := a.client.Refund(ctx, c.Attributes, headroom.Cost(c.Cost))
		return output{"done": done}, err
	case "report":
		return output{}, a.client.Report(ctx, c.Attributes, c.Status)
	case "lease":
		lease, err := a.client.Acquire(ctx, c.Attributes)
		a.lease = cmp.Or(lease, a.lease)
		return output{"allowed": true}, err
	case "lost":
		select {
		case <-a.lease.Lost():
			return output{"lost": true}, nil
		default:
			return output{"lost": false}, nil
		}
	case "release":
		a.lease.Release()
		return output{}, nil
	case "wait":
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if c.CancelAfterMS != nil {
			time.AfterFunc(millis(*c.CancelAfterMS), cancel)
		}
		d, err := a.client.Wait(ctx, c.Attributes, headroom.MaxWait(millis(c.TimeoutMS)))
		return describe(d), err
	case "reserve":
		reservation, err := a.client.Reserve(ctx, c.Attributes, c.Estimate)
		a.reservation = cmp.Or(reservation, a.reservation)
		return output{"allowed": true}, err
	case "settle":
		return output{}, a.reservation.Settle(c.Actual)
	}
	return nil, errors.New("no call " + c.Call)
}

func describe(d headroom.Decision) output {
	remaining := map[string]int64{}
	for _, l := range d.Limits {
		remaining[l.Name] = l.Remaining
	}
	return output{
		"allowed": d.Allowed, "failed": d.Failure != nil, "degraded": d.Degraded, "remembered": d.Remembered,
		"node": d.Node, "decided_by": d.DecidedBy, "remaining": remaining,
	}
}
