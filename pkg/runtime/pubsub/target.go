package pubsub

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventtarget"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// errExpression means that a rule's id or input cannot be computed for an event.
var errExpression = errors.New("an expression fails on the event")

// unusable reports whether an event cannot reach its target until the Subscription changes.
func unusable(err error) bool {
	return errors.Is(err, errExpression) || errors.Is(err, errRule) || errors.Is(err, eventtarget.ErrRefused)
}

// concernsOnlyTheEvent reports whether an error must not open a circuit breaker, which would also stop good events.
func concernsOnlyTheEvent(err error) bool {
	return eventdrop.ReasonOf(err) != "" || errors.Is(err, eventtarget.ErrNoInstance) || errors.Is(err, eventtarget.ErrBlocked) ||
		errors.Is(err, eventtarget.ErrInstance) || unusable(err)
}

// sendToTarget passes the event to the actor or workflow of its route. trace is the trace context of the attempt.
func (e *event) sendToTarget(ctx context.Context, r *route, trace Trace) error {
	id, input, err := e.arguments(ctx, r)
	if err == nil {
		err = e.callTarget(tracing.NewContext(ctx, tracing.Link(trace)), r, id, input)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.path, err)
	}
	return nil
}

// arguments returns the id of the actor or instance, and its input.
func (e *event) arguments(ctx context.Context, r *route) (id string, input []byte, err error) {
	seen := e.forTargets()
	if r.ID == nil {
		id = e.key()
	} else if id, err = r.ID.Text(ctx, seen.at); err != nil {
		return "", nil, fmt.Errorf("%w: id: %w", errExpression, err)
	}
	if r.Input == nil {
		return id, seen.at(contrib.DataField), nil
	}
	if input, err = r.Input.JSON(ctx, seen.at); err != nil {
		return "", nil, fmt.Errorf("%w: input: %w", errExpression, err)
	}
	return id, input, nil
}

func (e *event) callTarget(ctx context.Context, r *route, id string, input []byte) (err error) {
	t := r.Target
	targets := e.consumer.block.o.Targets
	switch {
	case targets == nil:
		return fmt.Errorf("%w: this sidecar has no actors and no workflows", eventtarget.ErrUnavailable)
	case t.Kind == eventrule.StartWorkflow:
		start := eventtarget.Start{Workflow: t.Name, InstanceID: id, Input: input}
		if key := e.key(); key != id {
			start.Key = key
		}
		return targets.Start(ctx, start)
	case t.Kind == eventrule.RaiseEvent:
		raised := eventtarget.Event{InstanceID: id, Name: t.Name, Key: e.key(), Input: input, OrStart: r.OrStart}
		if r.StartInput != nil {
			if raised.StartInput, err = r.StartInput.JSON(ctx, e.forTargets().at); err != nil {
				return fmt.Errorf("%w: orStart.input: %w", errExpression, err)
			}
		}
		return targets.Raise(ctx, raised)
	}
	header := make(http.Header)
	tracing.FromContext(ctx).WriteHeader(header)
	app.SetHeader(header, baggage, e.baggage)
	return targets.Invoke(ctx, eventtarget.Call{Type: t.Name, ID: id, Method: t.Method, Header: header, Input: input})
}

// key returns a UUID that is the same for each delivery of the event to this subscription, also after a replay, and
// differs between events. Workflows store it, so the way to compute it must never change.
func (e *event) key() string {
	c := e.consumer
	// Some publishers give all events of an order the order's id, so that only their types differ.
	origin, id := fmt.Sprintf("event %q %q", e.text(contrib.SourceField), e.text(contrib.TypeField)), e.id()
	// In a JSON object that is no CloudEvent, "id" may name an order that has many events.
	if e.generatedID || id == "" || e.text(contrib.SpecVersionField) == "" {
		origin, id = "message", e.stableMessageID()
	}
	var name []byte
	for _, part := range []string{c.broker.name, c.topic, e.topic, origin, id} {
		name = fmt.Appendf(name, "%d:%s", len(part), part)
	}
	return uuid.NewSHA1(uuid.Nil, name).String()
}

// stableMessageID returns the broker's ID of the message. Without one it generates an ID that lasts while the sidecar
// has the event: a hash of the content would deduplicate two distinct events with equal content.
func (e *event) stableMessageID() string {
	if find := e.consumer.broker.MessageID; e.messageID == "" && find != nil {
		e.messageID = find(e.message)
	}
	if e.messageID == "" {
		e.messageID = uuid.NewString()
		e.consumer.noIDLog.Do(func() {
			e.warn("a message has no id, neither of a CloudEvent nor of the broker, so its workflow cannot recognize a redelivery: publish CloudEvents")
		})
	}
	return e.messageID
}

// forTargets returns the event as the expressions of a target see it: "data" has the payload, however that has arrived.
func (e *cloudEvent) forTargets() *cloudEvent {
	if e.withData != nil {
		return e.withData
	}
	e.withData = e
	data := e.hiddenData()
	var fields map[string]json.RawMessage
	if data == nil || json.Unmarshal(e.body, &fields) != nil {
		return e
	}
	fields[contrib.DataField] = data
	if body, err := json.Marshal(fields); err == nil {
		e.withData = &cloudEvent{body: body}
	}
	return e.withData
}

// hiddenData returns the payload as JSON, or nil if "data" has it in that form already.
func (e *cloudEvent) hiddenData() json.RawMessage {
	if data := e.at(contrib.DataField); data != nil {
		// Some SDKs and the outbox publish JSON as text by default.
		if inner := unquote(data); isObjectOrArray(inner) {
			return inner
		}
		return nil
	}
	data := e.at(contrib.DataBase64Field)
	if data == nil && e.at(contrib.SpecVersionField) == nil { // another program has published plain JSON
		return e.body
	}
	if decoded, err := base64.StdEncoding.DecodeString(text(data)); err == nil && utf8.Valid(decoded) && isObjectOrArray(decoded) {
		return decoded
	}
	return data
}

// targetRoute returns the event's route if that has a target at this moment, and otherwise nil.
func (e *event) targetRoute() *route {
	s := e.consumer.current.Load()
	if !s.hasTargets() {
		return nil
	}
	r, err := s.route(context.Background(), e.cloudEvent, func(*route, error) error { return nil })
	if err != nil || r.Target == nil {
		return nil
	}
	return r
}
