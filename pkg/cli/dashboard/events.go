package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

func (s *Server) addEvents() {
	s.view(view{path: "events", template: "events", title: "Events", icon: "events", parts: []part{
		{name: "events-topics", every: listEvery, load: loadTopics},
		{name: "events-delayed", every: listEvery, load: loadDelayed},
		{name: "events-publish", every: slowListEvery, load: func(ctx context.Context, r *request) (any, error) {
			ids, _ := r.Source.AppIDs(ctx) // the other part shows the error
			return ids, nil
		}},
	}})
	s.action("events-publish", planPublish)
	s.action("events-replay", planReplay)
	s.action("events-purge", planPurge)
	s.action("events-cancel", planCancel)
}

type topicList struct {
	Subscribers   []topics.Subscriber
	Next, Command string
	// Events is nil unless the query names a topic.
	Events *eventList
}

type eventList struct {
	// Subscriber has only the component and the topic if nobody is subscribed.
	topics.Subscriber
	topicapi.Page
	Of, Command string
	Failure     template.HTML
}

func (r *request) selection() topics.Selection {
	return topics.Selection{PubSub: r.Get("pubsub"), Topic: r.Get("topic"), AppID: r.Get("app")}
}

func (r *request) topicsCommand(name string, sel topics.Selection, ids ...string) string {
	return r.Command(arguments("topics "+name, append([]string{sel.Topic}, ids...), "--app-id", sel.AppID, "--pubsub", sel.PubSub)...)
}

// lettersCommand is topicsCommand for the dead letters at the positions, or for all.
func (r *request) lettersCommand(name string, positions []string) string {
	if len(positions) > 0 {
		name += " --by " + topicapi.ByPosition
	}
	return r.topicsCommand(name, r.selection(), positions...)
}

func loadTopics(ctx context.Context, r *request) (any, error) {
	sidecars, err := r.sidecars(ctx, "")
	if err != nil {
		return nil, err
	}
	sel := topics.Selection{PubSub: r.Get("pubsub"), Topic: r.Get("topic")}
	all, failed := topics.List(ctx, sidecars, sel)
	r.state().deadLetters.Update(all)
	l := topicList{Subscribers: all, Command: r.Command(arguments("topics", nil, "--pubsub", sel.PubSub)...)}
	if sel.Topic == "" {
		if len(all) == 0 {
			return nil, cmp.Or[error](failed, &notice{
				Icon: "events", Title: "No running app subscribes to a topic",
				Text: sidecars.Explain("An app subscribes in its response to /dapr/subscribe, or with a Subscription resource.", instances.DefaultPubSub),
			})
		}
		l.Subscribers, l.Next = pageOf(r, all)
		return l, partly(failed)
	}

	e := &eventList{Of: topicapi.Stored}
	e.PubSub, e.Topic = sel.PubSub, sel.Topic
	if len(all) > 0 {
		chosen := slices.IndexFunc(all, func(s topics.Subscriber) bool { return s.AppID == r.Get("app") })
		if chosen < 0 {
			chosen = max(slices.IndexFunc(all, attention.HasDeadLetters), 0)
		}
		if e.Subscriber, e.Of = all[chosen], topicapi.Waiting; attention.HasDeadLetters(e.Subscriber) || e.Topic != sel.Topic {
			e.Of = topicapi.DeadLetters
		}
	}
	if of := r.Get("of"); of != "" && of != attention.OfDelayed { // those have a part of their own
		e.Of = of
	}
	if sel.PubSub = e.PubSub; e.Of != topicapi.Stored {
		sel.Topic, sel.AppID = e.Topic, e.AppID
	}
	var page topics.Page
	if e.Of == topicapi.DeadLetters && e.AppID != "" && e.Instances == 0 {
		err = unknownDeadLetters(e.Subscriber)
	} else {
		page, err = topics.Peek(ctx, sidecars, topics.Query{Selection: sel, Of: e.Of, After: r.Get("page"), Limit: topicapi.DefaultLimit})
	}
	if err != nil {
		e.Failure = r.server.failure(r, err)
	}
	flag := map[string]string{topicapi.DeadLetters: " --dead-letters", topicapi.Stored: " --all"}[e.Of]
	e.Page, e.Command, l.Events = page.Page, r.topicsCommand("peek"+flag, sel), e
	return l, partly(failed)
}

// unknownDeadLetters is the notice in place of the dead letters of a subscriber that has stopped.
func unknownDeadLetters(sub topics.Subscriber) *notice {
	n := &notice{
		Icon: "pause", Title: "The dead letters are unknown while " + sub.AppID + " is not subscribed",
		Text: "The broker keeps them, if there are any. Start the app to list, replay or discard them.",
	}
	if sub.Former != nil {
		n.Link = link("events", "pubsub", sub.PubSub, "topic", sub.Former.DeadLetterTopic, "of", topicapi.Stored)
		n.Label = "Show all events of the dead-letter topic"
	}
	return n
}

func planPublish(r *request) (plan, error) {
	call := sidecarapi.Call{AppID: r.Get("app"), Data: []byte(r.Get("data"))}
	event := sidecarapi.Event{Pubsub: r.Get("pubsub"), Topic: r.Get("topic")}
	if call.AppID == "" || event.Pubsub == "" || event.Topic == "" {
		return plan{}, errors.New("enter the publisher, the pub/sub component and the topic")
	}
	if !json.Valid(call.Data) {
		return plan{}, errors.New("the data is not JSON: put plain text in double quotes")
	}
	args := arguments("publish", nil, "--publish-app-id", call.AppID, "--pubsub", event.Pubsub, "--topic", event.Topic, "--data", r.Get("data"))
	p := plan{Title: "Publish to " + event.Topic}
	if !r.Source.InCluster() { // the command knows no cluster
		p.Command = r.Command(args...)
	}
	p.run = func(ctx context.Context) (outcome, error) {
		sidecars, err := r.sidecars(ctx, call.AppID)
		if err != nil {
			return outcome{}, err
		}
		client, stop, err := sidecars.Connect(ctx)
		if err != nil {
			return outcome{}, err
		}
		defer stop()
		return outcome{Message: "The event was published."}, client.Publish(ctx, event, call.Data)
	}
	return p, nil
}

// onSubscriber returns the run of a plan. change returns the message.
func (r *request) onSubscriber(deadLetters bool, change func(context.Context, topics.Subscriber) (string, error)) func(context.Context) (outcome, error) {
	return func(ctx context.Context) (o outcome, err error) {
		if r.Get("topic") == "" {
			return o, errors.New("enter a topic")
		}
		sidecars, err := r.sidecars(ctx, "")
		if err != nil {
			return o, err
		}
		sub, err := topics.Find(ctx, sidecars, r.selection(), deadLetters)
		if err != nil {
			return o, err
		}
		o.Message, err = change(ctx, sub)
		return o, err
	}
}

func planReplay(r *request) (plan, error) {
	positions := nonEmpty(r.Get("position"))
	p := plan{Title: "Replay the dead letter", Command: r.lettersCommand("replay", positions)}
	if len(positions) == 0 {
		p.Title, p.Warning = "Replay all dead letters", r.Get("app")+" receives all dead letters again, oldest first."
	}
	p.run = r.onSubscriber(true, func(ctx context.Context, sub topics.Subscriber) (string, error) {
		results, err := sub.By(topicapi.ByPosition).Replay(ctx, positions)
		return fmt.Sprintf("%s processed %s.", sub.AppID, quantity.Count(len(results), "dead letter")), err
	})
	return p, nil
}

func planPurge(r *request) (plan, error) {
	if r.Get("of") != topicapi.DeadLetters {
		return plan{
			Title: "Purge the waiting events", Warning: r.Get("app") + " will never receive these events. Other subscribers are not affected.",
			Command: r.topicsCommand("purge", r.selection()),
			run: r.onSubscriber(false, func(ctx context.Context, sub topics.Subscriber) (string, error) {
				purged, err := sub.Purge(ctx)
				count := quantity.Count(int(purged.Removed), "waiting event")
				if purged.AtLeast {
					count = "at least " + count
				}
				return "Removed " + count + ".", err
			}),
		}, nil
	}
	positions := nonEmpty(r.Get("position"))
	p := plan{Title: "Discard the dead letter", Warning: "Discarded dead letters cannot be replayed.", Command: r.lettersCommand("purge --dead-letters", positions)}
	if len(positions) == 0 {
		p.Title = "Discard all dead letters"
	}
	p.run = r.onSubscriber(true, func(ctx context.Context, sub topics.Subscriber) (string, error) {
		results, err := sub.By(topicapi.ByPosition).Discard(ctx, positions)
		return "Discarded " + quantity.Count(len(results), "dead letter") + ".", err
	})
	return p, nil
}
