package mcpserver

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const noSuchKey = "No delayed event has this key. It may have been published already."

// readDelayed is the tool events with of=delayed.
func readDelayed(ctx context.Context, c *call, in eventsInput) (response, error) {
	found := delayedevents.Find(ctx, c.Source, topics.Selection{PubSub: in.PubSub, Topic: in.Topic, AppID: in.App})
	describe := func(t delayedevents.Topic) any {
		return object{"topic", t.Topic, "pubsub", t.PubSub, "publisher", t.AppID, "delayed", t.Events, "next", t.Next, "overdue", attention.WhyOverdue(c.Source, t)}
	}
	if in.Topic == "" || len(found.Topics) != 1 {
		a := response{
			title: "Delayed events wait for " + quantity.Count(len(found.Topics), "topic") + ".", problem: found.Unreached, whole: `"dapr topics delayed" prints them.`,
			next: "Give topic, pubsub and the publisher as app to see the events.",
		}
		if len(found.Topics) == 0 {
			a.title, a.next = "No such delayed events.", "An event that was due has been published: give another value for of."
		}
		list(&a, found.Topics, in.Skip, describe)
		return a, nil
	}
	page, err := found.Topics[0].Page(ctx, in.Key, min(wanted(in.Skip), topicapi.MaxLimit))
	a := response{
		title: "Delayed events, the earliest first.", about: []any{describe(found.Topics[0])}, whole: "Give key.",
		next: "To remove one by its key, use " + c.change("cancel_delayed", "dapr topics cancel") + ".",
	}
	if wanted(in.Skip) > topicapi.MaxLimit && page.Total > topicapi.MaxLimit {
		a.omitted = fmt.Sprintf("the events after the first %d. Give key to see one of them.", topicapi.MaxLimit)
	}
	if in.Key != "" {
		a.long, a.whole = true, `"dapr topics delayed -o json" prints it.`
		if len(page.Events) == 0 {
			a.title, a.next = noSuchKey, "Leave out key to see the others."
		}
	}
	list(&a, page.Events, in.Skip, func(e topicapi.DelayedEvent) any {
		return object{"key", e.Key, "due", e.Due, "id", e.ID, "trace", e.TraceID, "data", payload(slices.Concat(e.Data, e.Binary))}
	})
	return a, err
}

type cancelInput struct {
	destination

	Topic  string `json:"topic" jsonschema:"topic"`
	Key    string `json:"key" jsonschema:"key from the tool events with of=delayed"`
	App    string `json:"app,omitempty" jsonschema:"ID of the publishing app, if there are several"`
	PubSub string `json:"pubsub,omitempty" jsonschema:"name of the pub/sub component, if there are several"`
}

func cancelDelayed(ctx context.Context, c *call, in cancelInput) (response, error) {
	if err := cmp.Or(given("topic", in.Topic, "key", in.Key), inPath("pubsub", in.PubSub, "topic", in.Topic)); err != nil {
		return response{}, err
	}
	t, err := delayedevents.Find(ctx, c.Source, topics.Selection{PubSub: in.PubSub, Topic: in.Topic, AppID: in.App}).One(in.Topic)
	if err != nil {
		return response{}, noEffectError{err}
	}
	done, err := t.Cancel(ctx, []string{in.Key})
	a := response{title: "The event was canceled.", next: `"events" with of=delayed shows those that are left.`}
	if len(done.Missing) > 0 {
		a.title, a.failed, a.refused = noSuchKey, true, true
	}
	return a, err
}
