package delivery

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// errExpression means that a routing rule's expression for the ID or the input of an actor or workflow cannot be
// evaluated for an event.
var errExpression = errors.New("an expression fails on the event")

// unusable reports whether a routing rule cannot process the event, or its actor or workflow refuses the event. Retries
// cannot help until the Subscription changes.
func unusable(err error) bool {
	return errors.Is(err, errExpression) || errors.Is(err, errRule) || errors.Is(err, events.ErrRefused)
}

// awaitsRelease reports whether the event cannot be handled until the app or the Subscription changes.
func awaitsRelease(err error) bool { return errors.Is(err, errNoHandler) || unusable(err) }

// concernsOnlyTheEvent reports whether an error is specific to one event, or to its actor or workflow instance. Such an
// error must not open the circuit breaker, which would stop all other events too.
func concernsOnlyTheEvent(err error) bool {
	return events.DropReasonOf(err) != "" || errors.Is(err, events.ErrNoInstance) || errors.Is(err, events.ErrBlocked) ||
		errors.Is(err, events.ErrInstance) || awaitsRelease(err)
}

// sendToTarget passes the event to the actor or workflow of its route. trace is the trace context of the attempt.
func (e *event) sendToTarget(ctx context.Context, r *subscription.Route, trace envelope.Trace) error {
	id, input, err := e.arguments(ctx, r)
	if err == nil {
		err = e.callTarget(tracing.NewContext(ctx, tracing.Link(trace)), r, id, input)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.Path, err)
	}
	return nil
}

// arguments evaluates the route's expressions for the ID and the input of the actor or workflow instance that gets the
// event.
func (e *event) arguments(ctx context.Context, r *subscription.Route) (id string, input []byte, err error) {
	seen := e.ForTargets()
	if r.ID == nil {
		id = e.key()
	} else if id, err = r.ID.Text(ctx, seen.At); err != nil {
		return "", nil, fmt.Errorf("%w: id: %w", errExpression, err)
	}
	if r.Input == nil {
		return id, seen.At(contrib.DataField), nil
	}
	if input, err = r.Input.JSON(ctx, seen.At); err != nil {
		return "", nil, fmt.Errorf("%w: input: %w", errExpression, err)
	}
	return id, input, nil
}

func (e *event) callTarget(ctx context.Context, r *subscription.Route, id string, input []byte) (err error) {
	t := r.Target
	targets := e.consumer.manager.o.Targets
	switch {
	case targets == nil:
		return fmt.Errorf("%w: this sidecar has no actors and no workflows", events.ErrUnavailable)
	case t.Kind == pubsubrule.StartWorkflow:
		start := events.Start{Workflow: t.Name, InstanceID: id, Input: input}
		if key := e.key(); key != id {
			start.Key = key
		}
		return targets.Start(ctx, start)
	case t.Kind == pubsubrule.RaiseEvent:
		raised := events.Event{InstanceID: id, Name: t.Name, Key: e.key(), Input: input, OrStart: r.OrStart}
		if r.StartInput != nil {
			if raised.StartInput, err = r.StartInput.JSON(ctx, e.ForTargets().At); err != nil {
				return fmt.Errorf("%w: orStart.input: %w", errExpression, err)
			}
		}
		return targets.Raise(ctx, raised)
	}
	header := make(http.Header)
	tracing.FromContext(ctx).WriteHeader(header)
	app.SetHeader(header, envelope.BaggageKey, e.Baggage)
	return targets.Invoke(ctx, events.Call{Type: t.Name, ID: id, Method: t.Method, Header: header, Input: input})
}

// key returns a UUID by which a workflow recognizes a redelivery. The UUID is the same for each delivery or replay of
// the event to this subscription, and differs between events. Workflows store the UUID, so the computation must never
// change.
func (e *event) key() string {
	c := e.consumer
	// The CloudEvent's type is part of the deduplication key, because some publishers use an order's ID as the ID of
	// both "order.placed" and "order.paid".
	origin, id := fmt.Sprintf("event %q %q", e.Text(contrib.SourceField), e.Text(contrib.TypeField)), e.ID()
	// Without a CloudEvent ID from the publisher, the broker's message ID identifies the event. The field "id" of a
	// plain JSON object is not used, because it may name an order that has many events.
	if e.GeneratedID || id == "" || e.Text(contrib.SpecVersionField) == "" {
		origin, id = "message", e.stableMessageID()
	}
	var name []byte
	for _, part := range []string{c.broker.Name, c.topic, e.Topic, origin, id} {
		name = fmt.Appendf(name, "%d:%s", len(part), part)
	}
	return uuid.NewSHA1(uuid.Nil, name).String()
}

// stableMessageID returns the broker's ID of the message. If the broker has no IDs, a random ID stands in while the
// sidecar holds the event. A hash of the content would be wrong, because two distinct events with equal content would
// count as one event.
func (e *event) stableMessageID() string {
	if find := e.consumer.broker.MessageID; e.MessageID == "" && find != nil {
		e.MessageID = find(e.Message)
	}
	if e.MessageID == "" {
		e.MessageID = uuid.NewString()
		e.consumer.noIDLog.Do(func() {
			e.warn("a message has no id, neither of a CloudEvent nor of the broker, so its workflow cannot recognize a redelivery: publish CloudEvents")
		})
	}
	return e.MessageID
}
