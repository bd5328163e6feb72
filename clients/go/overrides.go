package headroom

import (
	"context"
	"iter"
	"time"

	"headroom.example/headroom/internal/wire"
)

// An Override is one key's own amount of a limit.
type Override struct {
	ID     string
	Limit  string // Empty while there is no limit of its name.
	Amount int64
	TTL    time.Duration // What is left. Zero if it does not end.
	Note   string
	SetAt  time.Time
	State  string // "active", or why it waits: "no_limit", "other_key" or "unsupported".
}

// SetOverride gives a key its own amount of a limit, in all regions. Its options are [TTL] and [Note].
func (c *Client) SetOverride(ctx context.Context, limit string, key Attributes, amount int64, opts ...Option) (Override, error) {
	params := with(overrideParams(limit, key), Param("amount", amount))
	return call(ctx, c, "overrides.set", with(params, opts...), readOverride)
}

// Override returns a key's override, or an error that is [ErrNotFound].
func (c *Client) Override(ctx context.Context, limit string, key Attributes) (Override, error) {
	return call(ctx, c, "overrides.get", overrideParams(limit, key), readOverride)
}

// DeleteOverride deletes a key's override, and reports whether it had one.
func (c *Client) DeleteOverride(ctx context.Context, limit string, key Attributes) (bool, error) {
	return call(ctx, c, "overrides.delete", overrideParams(limit, key), flag("deleted"))
}

// Overrides lists the overrides of a limit, or all if limit is empty. An error ends the sequence.
func (c *Client) Overrides(ctx context.Context, limit string) iter.Seq2[Override, error] {
	return func(yield func(Override, error) bool) {
		for after, more := any(nil), true; more; {
			params := wire.Params{"count": 1000, "after": after}
			if limit != "" {
				params["limit"] = limit
			}
			page, err := call(ctx, c, "overrides.list", params, readOverridePage)
			if err != nil {
				yield(Override{}, err)
				return
			}
			for _, o := range page.overrides {
				if !yield(o, nil) {
					return
				}
			}
			after, more = page.next, page.next != nil
		}
	}
}

func overrideParams(limit string, key Attributes) wire.Params {
	if len(key) == 0 {
		return wire.Params{"limit": limit}
	}
	return paramsOf(key, Param("limit", limit))
}

type overridePage struct {
	overrides []Override
	next      any
}

func readOverridePage(v *wire.Value) (page overridePage) {
	for key := range v.Fields() {
		switch string(key) {
		case "overrides":
			page.overrides = list(readOverride)(v)
		case "next":
			page.next = v.Any()
		}
	}
	return page
}

func readOverride(v *wire.Value) (o Override) {
	for key := range v.Fields() {
		switch string(key) {
		case "id":
			o.ID = v.Text()
		case "limit":
			o.Limit = v.Text()
		case "amount":
			o.Amount = v.Int()
		case "ttl_ms":
			o.TTL = v.Millis()
		case "note":
			o.Note = v.Text()
		case "set_at_ms":
			o.SetAt = time.UnixMilli(v.Int())
		case "state":
			o.State = v.Text()
		}
	}
	return o
}
