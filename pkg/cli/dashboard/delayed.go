package dashboard

import (
	"context"
	"errors"
	"html/template"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type delayedList struct {
	Topics  []delayedTopic
	Command string
	// More counts the topics that are left out, and Unreached says why those of stopped apps may be.
	More      int
	Unreached error
}

type delayedTopic struct {
	delayedevents.Topic
	// Overdue says why the first event is late, or is "".
	Overdue string
	// The other fields are set if the query names the topic.
	First   topicapi.DelayedPage
	Failure template.HTML
	Command string
}

// loadDelayed returns nothing if there are no delayed events. It needs no running app.
func loadDelayed(ctx context.Context, r *request) (any, error) {
	sel := topics.Selection{PubSub: r.Get("pubsub"), Topic: r.Get("topic")}
	found := delayedevents.Find(ctx, r.Source, sel)
	if len(found.Topics) == 0 {
		return nil, partly(found.Unread())
	}
	shown := found.Topics[:min(len(found.Topics), pageSize)]
	l := delayedList{Command: r.Command(arguments("topics delayed", nil, "--pubsub", sel.PubSub)...), More: len(found.Topics) - len(shown), Unreached: found.Unreached}
	for _, t := range shown {
		row := delayedTopic{Topic: t, Overdue: attention.WhyOverdue(r.Source, t)}
		if sel.Topic != "" {
			var err error
			if row.First, err = t.Page(ctx, r.Get("key"), topicapi.DefaultLimit); err != nil {
				row.Failure = r.server.failure(r, err)
			}
			row.Command = r.Command(arguments("topics delayed", []string{t.Topic}, "--app-id", t.AppID, "--pubsub", t.PubSub, "--key", r.Get("key"))...)
		}
		l.Topics = append(l.Topics, row)
	}
	return l, partly(found.Unread())
}

func planCancel(r *request) (plan, error) {
	sel, keys := r.selection(), nonEmpty(r.Get("key"))
	if sel.Topic == "" {
		return plan{}, errors.New("enter a topic")
	}
	// The titles avoid "Cancel", which is the button that closes the question.
	p := plan{Title: "Remove the delayed event", Warning: "It will never be published.", Command: r.topicsCommand("cancel", sel, keys...)}
	if len(keys) == 0 {
		p = plan{Title: "Remove all delayed events", Warning: "Those of " + sel.AppID + " for this topic will never be published.", Command: r.topicsCommand("cancel --all", sel)}
	}
	p.run = func(ctx context.Context) (outcome, error) {
		t, err := delayedevents.Find(ctx, r.Source, sel).One(sel.Topic)
		if err != nil {
			return outcome{}, err
		}
		done, err := t.Cancel(ctx, keys)
		if len(done.Missing) > 0 {
			return outcome{}, errors.New("the event was published or canceled meanwhile")
		}
		return outcome{Message: "Canceled " + quantity.Count(int(done.Events), "delayed event") + "."}, err
	}
	return p, nil
}
