package testops

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// EventFilter selects events. An empty field allows all.
type EventFilter struct {
	// App is the publisher.
	App, Pubsub, Topic string
}

// CallFilter selects calls by the IDs of their apps. An empty field allows all.
type CallFilter struct{ From, To string }

// Events returns the events that the running sidecars have published since the last reset, the oldest first. The error
// wraps ErrInvalid for an unknown app or broker.
func (o *Ops) Events(ctx context.Context, f EventFilter) (none testapi.Record[testapi.Event], err error) {
	ps, err := o.processes()
	if err != nil {
		return none, err
	}
	sidecars, err := ps.of(f.App)
	if err != nil {
		return none, err
	}
	if f.Pubsub != "" {
		switch category, err := o.category(ctx, sidecars, f.App, f.Pubsub); {
		case err != nil:
			return none, err
		case category != "pubsub":
			return none, invalid("the component %s is no broker: name one of a type pubsub.*", f.Pubsub)
		}
	}
	return read(ctx, o.world, sidecars, testapi.EventsPath, func(e testapi.Event) time.Time { return e.Time },
		func(e testapi.Event) bool { return allows(f.Pubsub, e.Pubsub) && allows(f.Topic, e.Topic) })
}

// Calls returns the finished attempts of the calls between apps that the running sidecars have seen since the last
// reset, in the order of their beginnings. The error wraps ErrInvalid for an unknown app that is in no call.
func (o *Ops) Calls(ctx context.Context, f CallFilter) (calls testapi.Record[testapi.Call], err error) {
	ps, err := o.processes()
	if err != nil {
		return calls, err
	}
	// The call of an actor or an activity is in the record of the called app.
	calls, err = read(ctx, o.world, ps.sidecars, testapi.CallsPath, func(c testapi.Call) time.Time { return c.Time },
		func(c testapi.Call) bool { return allows(f.From, c.From) && allows(f.To, c.To) })
	for _, app := range []string{f.From, f.To} {
		if err == nil && len(calls.Items) == 0 && !o.isEndpoint(ctx, ps, app) {
			_, err = ps.of(app)
		}
	}
	return calls, err
}

func allows(wanted, value string) bool { return wanted == "" || wanted == value }

// read merges the records of sidecars. Items is never nil, so that its JSON is a list.
func read[T any](ctx context.Context, w *testapi.World, sidecars []testapi.Process, path string, at func(T) time.Time, wanted func(T) bool) (testapi.Record[T], error) {
	records, err := ask[testapi.Record[T]](ctx, w, sidecars, path, nil)
	all := testapi.Record[T]{Items: []T{}}
	for _, r := range records {
		all.Dropped += r.Dropped
		all.Items = append(all.Items, slices.DeleteFunc(r.Items, func(entry T) bool { return !wanted(entry) })...)
	}
	slices.SortStableFunc(all.Items, func(a, b T) int { return at(a).Compare(at(b)) })
	return all, err
}
