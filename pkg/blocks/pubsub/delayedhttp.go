package pubsub

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/inspect"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// countTimeout is how long a listing waits for the scheduler.
const countTimeout = 5 * time.Second

// countDelayed adds the app's delayed events to a listing, including the events for components that were removed.
func (b *Block) countDelayed(ctx context.Context, l *topicapi.Listing, wanted string) {
	l.CanDelay, l.AppStopped = true, b.o.Kept != nil
	if b.o.Scheduler == nil || l.AppStopped || !b.o.Scheduler.InUse() { // a count is no reason to connect
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	topics, err := b.delayed.Stored().Topics(ctx)
	if err != nil {
		l.DelayedProblem = "cannot count the delayed events: " + status.Convert(err).Message()
	}
	for _, t := range topics {
		if err := b.delayed.Problem(broker.TopicName{PubSub: t.PubSub, Topic: t.Topic}); err != nil && !t.Next.After(testhooks.Now(b.o.Hooks)) {
			t.Problem = broker.Truncated(err)
		}
		if wanted == "" || wanted == t.Topic {
			l.Delayed = append(l.Delayed, t)
		}
	}
}

func (b *Block) listDelayed(r *http.Request) (any, error) {
	pubsub, topic := httpapi.Param(r, "pubsub"), httpapi.Query(r, "topic")
	limit, err := pageLimit(r)
	switch {
	case err != nil:
		return nil, err
	case topic == "":
		return nil, errNoTopic(pubsub)
	case b.o.Scheduler == nil:
		return topicapi.DelayedPage{Events: []topicapi.DelayedEvent{}}, nil
	}
	page, err := b.delayed.Stored().Page(r.Context(), pubsub, topic, httpapi.Query(r, "key"), limit)
	return page, errScheduler(err)
}

func (b *Block) cancelDelayed(r *http.Request) (any, error) {
	pubsub := httpapi.Param(r, "pubsub")
	var req topicapi.Cancel
	if err := httpapi.DecodeJSON(r, &req); err != nil {
		return nil, err
	}
	for _, key := range req.Keys {
		if err := delayedevent.CheckKey(key); err != nil {
			return nil, inspect.Errorf(http.StatusBadRequest, "keys: %w", err)
		}
	}
	switch {
	case req.Topic == "":
		return nil, errNoTopic(pubsub)
	case req.All == (len(req.Keys) > 0):
		return nil, inspect.Errorf(http.StatusBadRequest, "give either keys or all")
	case b.o.Scheduler == nil:
		return topicapi.Canceled{Missing: req.Keys}, nil
	}
	done, err := b.delayed.Stored().Cancel(r.Context(), pubsub, req)
	if done.Events > 0 && err == nil {
		b.log.Warn("delayed events were canceled", "component", pubsub, "topic", req.Topic, "events", done.Events)
	}
	return done, errScheduler(err)
}

// errScheduler turns an error of the scheduler into an error of the API, and returns nil for nil.
func errScheduler(err error) error {
	if err == nil {
		return nil
	}
	return inspect.Errorf(http.StatusInternalServerError, "delayed events: %s", status.Convert(err).Message())
}
