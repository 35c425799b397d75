package attention

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// maxPeeks limits the subscriptions of which a dead letter is read for its reason.
const maxPeeks = 5

// Topics returns the subscriptions that have dead letters, whose backlog has stopped moving, or whose handler may hang.
func Topics(ctx context.Context, src source.Source, s System) (found []Item) {
	expectsLetters := false
	ids := responding(s.Running, func(sidecar traffic.Sidecar) bool {
		expects := !sidecar.Asked
		for _, sub := range sidecar.Metadata.Subscriptions {
			expects = expects || sub.DeadLetterTopic != ""
		}
		expectsLetters = expectsLetters || expects
		return expects || sidecar.Report != nil // any sidecar can show the backlog of an app that has stopped
	})
	if len(ids) == 0 {
		return nil
	}
	all, err := src.Sidecars(ctx, "")
	var subscribers []topics.Subscriber
	if err == nil {
		all = slices.DeleteFunc(all, func(s sidecars.Sidecar) bool { return !slices.Contains(ids, s.AppID) })
		subscribers, err = topics.List(ctx, all, topics.Selection{})
	}
	s.DeadLetters.Update(subscribers)
	peeks := 0
	for _, sub := range subscribers {
		view := place("events", "pubsub", sub.PubSub, "topic", sub.Topic, "app", sub.AppID, "of", topicapi.DeadLetters)
		if HasDeadLetters(sub) {
			item := Item{Tone: "bad", Icon: "events", Title: sub.AppID + " has " + countOf(sub.DeadLetters, "dead letter"), Text: "From the topic " + sub.Topic + ".", Place: view}
			if peeks++; peeks <= maxPeeks {
				item.Text += after(" The oldest: ", firstReason(ctx, all, sub))
			}
			found = append(found, item)
		} else if sub.Former != nil {
			found = append(found, Item{
				Tone: "bad", Icon: "events", Title: sub.AppID + " had " + countOf(sub.Former.DeadLetters, "dead letter") + " when it was last subscribed",
				Text: "From the topic " + sub.Topic + ". Start the app to replay or discard them.", Place: view,
			})
		} else if sub.DeadLetterTopic != "" && sub.DeadLetters == nil {
			found = append(found, Unread("the dead letters of "+sub.AppID+" from "+sub.Topic, sub.Problem, view))
		}
		if item, needsAttention := s.ofBacklog(src, sub); needsAttention {
			found = append(found, item)
		}
	}
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded): // A broker that hangs causes no symptom until a call times out.
		found = append(found, Item{
			Tone: "warn", Icon: "events", Title: "The topics could not be read in time", Text: "A broker may be down, or hang.", Place: place("events"),
			Unread: "the topics", Unanswered: true,
		})
	case err != nil && expectsLetters:
		found = append(found, Unread("all dead letters", err, place("events")))
	case sidecarapi.IsUnanswered(err):
		found = append(found, Unread("the topics", err, place("events")))
	}
	return found
}

func countOf(c *topicapi.Count, noun string) string {
	if c.AtLeast {
		return "at least " + quantity.Count(int(c.Events), noun)
	}
	return quantity.Count(int(c.Events), noun)
}

// firstReason returns why the oldest dead letter is one, or "".
func firstReason(ctx context.Context, all sidecars.Set, sub topics.Subscriber) string {
	q := topics.Query{Selection: topics.Selection{PubSub: sub.PubSub, Topic: sub.Topic, AppID: sub.AppID}, Of: topicapi.DeadLetters, Limit: 1}
	page, _ := topics.Peek(ctx, all, q) // the count is useful without it
	if len(page.Events) == 0 || page.Events[0].Origin == nil {
		return ""
	}
	return page.Events[0].Origin.Summary()
}

// whyStopped says why the backlog of a subscriber does not move. It returns "" if the backlog moves, if that is not
// known, or if the state or a symptom of the app says the same.
func (s System) whyStopped(src source.Source, sub topics.Subscriber) string {
	w, row := sub.Waiting, s.row(sub.AppID)
	switch {
	case w == nil, w.Events == 0, w.Oldest.IsZero(), isRecent(w.Oldest):
		return ""
	case row.Starting && len(row.Sidecars) == 0:
		return ""
	case row.Asleep, row.Health.State == Waiting, len(row.Sidecars) > 0 && !row.reports():
		return ""
	case row.ID == "" && !src.OnMachine() && time.Since(w.Oldest) < unseenPatience:
		return ""
	case src.Place().IsKeptRun(): // a test run that has ended delivers nothing
		return ""
	}
	explained := slices.ContainsFunc(row.symptoms(), func(one symptom.Symptom) bool {
		return one.Name == sub.PubSub && one.Topic == sub.Topic && one.Kind != symptom.Dropped
	})
	if explained {
		return ""
	}
	why := "no sidecar of " + sub.AppID + " reads this topic"
	for _, sidecar := range row.Sidecars {
		if sidecar.Report == nil || sidecar.Report.AppIsDown || isRecent(sidecar.Started) {
			return ""
		}
		for _, own := range sidecar.Report.Subscriptions {
			if own.PubSub != sub.PubSub || own.Topic != sub.Topic {
				continue
			}
			if own.Moving {
				return ""
			}
			why = cmp.Or(own.Error, "the broker does not deliver them")
		}
	}
	return why
}

// misspelledTopics returns the topics that get events and have no subscription, if one with nearly the same name has
// never got an event.
func (s System) misspelledTopics() (found []Item) {
	if slices.ContainsFunc(s.Rows, App.isUnread) {
		return nil // That app may be the subscriber.
	}
	edges := slices.SortedFunc(maps.Keys(s.Edges), CompareEdges)
	received := make(map[traffic.Node]int)
	for _, e := range edges {
		if e.From.Kind == traffic.KindTopic {
			received[e.From] += s.Edges[e].Total
		}
	}
	for _, published := range edges {
		if _, subscribed := received[published.To]; published.To.Kind != traffic.KindTopic || subscribed || s.Edges[published].Total == 0 {
			continue
		}
		for _, e := range edges {
			unused := e.From.Kind == traffic.KindTopic && received[e.From] == 0
			if unused && symptom.Meant(published.To.Name, []string{e.From.Name}) != "" {
				found = append(found, Item{
					Tone: "warn", Icon: "events", Title: published.From.Name + " publishes to " + published.To.Name + ", to which no running app subscribes",
					Text: e.To.Name + " subscribes to " + e.From.Name + ", and has got no event. Correct one of the two names.", Place: place("events"),
				})
			}
		}
	}
	return found
}
