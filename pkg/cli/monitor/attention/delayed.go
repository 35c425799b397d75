package attention

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// overdueAfter is how late a delayed event without a failed attempt may be. An app that is asleep needs time to wake.
const overdueAfter = time.Minute

// OfDelayed is the value of "of" in the Place of delayed events.
const OfDelayed = "delayed"

// WhyOverdue says why the first delayed event of a topic is late, or returns "".
func WhyOverdue(src source.Source, t delayedevents.Topic) string {
	late := time.Since(t.Next) + testclock.TimelineOf(src.Layout).Offset()
	switch {
	case t.Problem != "":
		return t.Problem
	case late < overdueAfter:
		return ""
	case src.Place().IsKeptRun(): // a test run that has ended publishes nothing
		return ""
	case t.Instances == 0:
		return "No sidecar of " + t.AppID + " publishes them. They wait until one starts."
	}
	return "The first has been due for " + late.Truncate(time.Minute).String() + "."
}

// OverdueEvents returns the topics whose delayed events are late, also those of apps that do not run.
func OverdueEvents(ctx context.Context, src source.Source, s System) (found []Item) {
	ids := responding(s.Running, func(traffic.Sidecar) bool { return true }) // events outlive their components
	all, _ := src.Sidecars(ctx, "")                                          // without sidecars, the scheduler has the events
	all = slices.DeleteFunc(all, func(s sidecars.Sidecar) bool { return !slices.Contains(ids, s.AppID) })
	l := delayedevents.List(ctx, src, all, topics.Selection{})
	for _, t := range l.Topics {
		item := Item{
			Tone: "warn", Icon: "clock", Title: "Delayed events from " + t.AppID + " to " + t.Topic + " are overdue", Text: WhyOverdue(src, t),
			Place: place("events", "pubsub", t.PubSub, "topic", t.Topic, "app", t.AppID, "of", OfDelayed),
		}
		if t.Problem != "" {
			item.Tone = "bad"
		}
		if item.Text != "" {
			found = append(found, item)
		}
	}
	if err := l.Unread(); err != nil {
		found = append(found, Unread("all delayed events", err, place("events")))
	}
	return found
}
