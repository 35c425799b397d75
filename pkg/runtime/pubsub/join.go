package pubsub

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/internal/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/sessions"
)

// sessionSlots has the slots of each session of "dapr run --join", so that a breakpoint takes none from the pod's app.
type sessionSlots struct {
	mu  sync.Mutex
	all map[*sessions.Session]*slots
}

// slotsOf returns the slots of a session, or those of the pod's app for nil.
func (c *consumer) slotsOf(session *sessions.Session) *slots {
	if session == nil {
		return c.slots
	}
	c.sessionSlots.mu.Lock()
	defer c.sessionSlots.mu.Unlock()
	if c.sessionSlots.all[session] == nil {
		maps.DeleteFunc(c.sessionSlots.all, func(old *sessions.Session, _ *slots) bool { return isClosed(old.Done()) })
		c.sessionSlots.all[session] = newSlots(c.slots.minLimit, c.slots.maxLimit)
	}
	return c.sessionSlots.all[session]
}

// pickSession returns the session that would get the event now, or nil for the pod's app.
func (e *event) pickSession() *sessions.Session {
	c := e.consumer
	if c.sessionSlots == nil {
		return nil
	}
	values := e.baggage
	// A raw subscription can get a CloudEvent, whose baggage is then a part of the data.
	if c.current.Load().raw && values == "" && bytes.Contains(e.message.Data, []byte(joinapi.BaggageKey)) && objectOf(e.message.Data) != nil {
		values = (&cloudEvent{body: e.message.Data}).text(baggage)
	}
	return c.block.o.Sessions.Pick(values)
}

// JoinWarnings returns a sentence for each topic whose events cannot reach a session of "dapr run --join", and for
// each one in which a breakpoint also holds the events of others.
func (b *Block) JoinWarnings() []string {
	b.running.mu.Lock()
	defer b.running.mu.Unlock()
	var warnings []string
	for _, c := range b.running.all {
		if warning := joinWarning(c.broker.Behaviour, c.current.Load()); warning != "" {
			warnings = append(warnings, fmt.Sprintf("Topic %s of %s: %s", c.topic, c.broker.name, warning))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

func joinWarning(broker Behaviour, s *subscription) string {
	switch {
	case s.internal:
		return ""
	case s.typ == streamingType:
		return "the pod's app receives it over a streaming subscription, so no event of it reaches this session"
	case broker.Window == 1:
		return "a breakpoint also holds other people's events, because the broker sends the next event only after the last one is acknowledged"
	case s.orderedBy != nil && broker.OrderedReason != "":
		return fmt.Sprintf("a breakpoint also holds other people's events, because with %s this broker needs its acknowledgments in order", orderedByKey)
	case s.orderedBy != nil:
		return fmt.Sprintf("a breakpoint also holds other people's events with the same %s, because of %s", s.Metadata[orderedByKey], orderedByKey)
	case broker.Window > 0 && broker.Window < maxHeld:
		return fmt.Sprintf("a breakpoint also holds other people's events once %d of yours wait, because the broker sends no more unacknowledged events", broker.Window)
	}
	return ""
}
