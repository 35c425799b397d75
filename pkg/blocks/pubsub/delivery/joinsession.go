package delivery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// pickRecipient returns the process that gets the event at this moment. A session of "dapr run --join" can begin or
// end at any time.
func (e *event) pickRecipient() recipient {
	if session := e.pickSession(); session != nil {
		return sessionApp{session}
	}
	if c := e.consumer; c.sessionSlots != nil && c.manager.o.Sessions.IsHolder() {
		return holderApp{}
	}
	return ownApp{}
}

// pickSession returns the "dapr run --join" session that gets the event at this moment, or nil for the sidecar's own
// app.
func (e *event) pickSession() *join.Session {
	c := e.consumer
	if c.sessionSlots == nil || e.leftToPod {
		return nil
	}
	values := e.Baggage
	if c.current.Load().Raw && values == "" {
		values = envelope.BaggageInPayload(e.Message.Data)
	}
	session := c.manager.o.Sessions.Pick(values)
	if session == nil || e.targetRoute() != nil {
		return nil
	}
	return session
}

// leaveToPod redirects the event to the pod's app, because the developer's app under "dapr run --join" has no route for
// it.
func (e *event) leaveToPod(session *join.Session) {
	e.leftToPod = true
	what := fmt.Sprintf("events of the topic %s in %s", e.consumer.topic, e.consumer.broker.Name)
	session.WarnNoRoute(what, what)
}

// sessionLacksTopic reports whether a gRPC app under "dapr run --join" has failed or dropped an event only because that
// app does not subscribe to the topic. The response does not say so, so the app is asked for its subscriptions.
func sessionLacksTopic(ctx context.Context, s *subscription.Subscription, err error, dropped bool) bool {
	session := join.SessionOf(ctx)
	suspect := dropped || join.MayLackRoute(ctx, err)
	return session != nil && suspect && omitsTopic(ctx, session.App, s)
}

// sessionApp is an app on a developer's machine that has joined a cluster with "dapr run --join". It gets the events
// meant for that developer, and the pod's app gets the rest.
type sessionApp struct{ session *join.Session }

func (a sessionApp) slots(c *Consumer) *slots { return c.sessionSlots.of(a.session, c.slots) }

// logSaturated logs no warning when a developer's app under "dapr run --join" is stuck at its concurrency limit,
// because the other events of the topic still reach the pod's app.
func (sessionApp) logSaturated(*Consumer) {}

// prepareCall addresses the call to the developer's app and drops the resiliency policies, because a breakpoint must
// not run into a timeout or open the pod's circuit breaker.
func (a sessionApp) prepareCall(ctx context.Context, _ *outbound.Target) (context.Context, *outbound.Target) {
	return join.WithSession(ctx, a.session), new(outbound.Target)
}

func (a sessionApp) waitInOutage(ctx context.Context, _ *event, _ error) {
	join.Wait(ctx, a.session)
}

// holderApp receives the events of a sidecar whose only app runs on a developer's machine, through "dapr run --join".
type holderApp struct{ ownApp }

// prepareCall marks the call as one to a "dapr run --join" session. Such a call counts as a failure of the event only
// if the developer's app has responded.
func (holderApp) prepareCall(ctx context.Context, target *outbound.Target) (context.Context, *outbound.Target) {
	return join.WithSession(ctx, nil), target
}

// sessionSlots gives each "dapr run --join" session its own concurrency limit, so that an event at a breakpoint takes
// no capacity from the pod's app.
type sessionSlots struct {
	mu  sync.Mutex
	all map[*join.Session]*slots
}

// of returns the concurrency limit of a "dapr run --join" session. A new limit gets the same bounds as that of the
// pod's app.
func (s *sessionSlots) of(session *join.Session, pod *slots) *slots {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all[session] == nil {
		maps.DeleteFunc(s.all, func(old *join.Session, _ *slots) bool { return goroutine.IsClosed(old.Done()) })
		s.all[session] = newSlots(pod.bounds())
	}
	return s.all[session]
}

// JoinWarnings returns the warnings for a developer who starts "dapr run --join": one for each topic whose events
// cannot reach the developer's app, and one for each topic in which a breakpoint would also hold up other people's
// events.
func (m *Manager) JoinWarnings() []string {
	m.running.mu.Lock()
	defer m.running.mu.Unlock()
	var warnings []string
	for _, c := range m.running.all {
		if warning := joinWarning(c.broker.Behaviour, c.current.Load()); warning != "" {
			warnings = append(warnings, fmt.Sprintf("Topic %s of %s: %s", c.topic, c.broker.Name, warning))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

func joinWarning(driver broker.Behaviour, s *subscription.Subscription) string {
	switch {
	case s.Internal:
		return ""
	case s.Type == subscription.Streaming:
		return "the pod's app receives it over a streaming subscription, so no event of it reaches this session"
	case s.OnlyTargets():
		return "its events go to actors and workflows, so none of them reaches this session"
	case s.Broadcast:
		return "it is a broadcast, so each pod passes its own copy of your events to this session, and not to its app"
	case driver.Window == 1:
		return "a breakpoint also holds other people's events, because the broker sends the next event only after the last one is acknowledged"
	case s.OrderedBy != nil && driver.OrderedReason != "":
		return fmt.Sprintf("a breakpoint also holds other people's events, because with %s this broker needs its acknowledgments in order", subscription.OrderedByKey)
	case s.OrderedBy != nil:
		return fmt.Sprintf("a breakpoint also holds other people's events with the same %s, because of %s", s.Metadata[subscription.OrderedByKey], subscription.OrderedByKey)
	case driver.Window > 0 && driver.Window < maxHeld:
		return fmt.Sprintf("a breakpoint also holds other people's events once %d of yours wait, because the broker sends no more unacknowledged events", driver.Window)
	}
	return ""
}
