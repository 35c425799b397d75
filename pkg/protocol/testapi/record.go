package testapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"
)

// The routes of a sidecar that say what has happened, and what it has.
const (
	// EventsPath responds with a Record[Event].
	EventsPath = "/events"
	// CallsPath responds with a Record[Call].
	CallsPath = "/calls"
	// ComponentsPath responds with a map from the names of the sidecar's components to their categories, such as "state".
	ComponentsPath = "/components"
)

const (
	// A sidecar keeps its last maxEntries events, with at most maxRecordBytes, and as many calls.
	maxEntries     = 10_000
	maxRecordBytes = 16 << 20
	// MaxContent limits a recorded CloudEvent and a recorded body, in bytes.
	MaxContent = 256 << 10
)

// Event is an event that a broker has accepted.
type Event struct {
	// Time is when the event was recorded, on the test's clock.
	Time time.Time `json:"time"`
	// App has published the event, or has moved it to a dead-letter topic.
	App    string `json:"app"`
	Pubsub string `json:"pubsub"`
	Topic  string `json:"topic"`
	// CloudEvent is the whole event, and Data its field "data", if it has one.
	Data       json.RawMessage `json:"data,omitempty"`
	CloudEvent json.RawMessage `json:"cloudEvent,omitempty"`
	// Truncated says that both are left out, because the event is too large or too deeply nested.
	Truncated bool `json:"truncated,omitempty"`
}

// Call is one attempt of a service invocation, or of a call of another app's actor or activity.
type Call struct {
	// Time is when the call began, on the test's clock.
	Time time.Time `json:"time"`
	From string    `json:"from"`
	To   string    `json:"to"`
	// ActorType and ActorID are set for a call of an actor.
	ActorType string `json:"actorType,omitempty"`
	ActorID   string `json:"actorId,omitempty"`
	// Workflow is the ID of the instance that has called an activity, whose name is Method.
	Workflow string `json:"workflow,omitempty"`
	// Verb is only set for a service invocation that has one.
	Verb   string `json:"verb,omitempty"`
	Method string `json:"method"`
	Query  string `json:"query,omitempty"`
	// Body holds the request body, or BodyBase64 does if it is no text. Truncated says that some or all of it is left out.
	Body       string `json:"body,omitempty"`
	BodyBase64 []byte `json:"bodyBase64,omitempty"`
	Truncated  bool   `json:"truncated,omitempty"`
	// Status is the HTTP status or the gRPC code of the response, and Error says why there was none. An activity has no
	// status, and Error is its failure.
	Status *int   `json:"status,omitempty"`
	Error  string `json:"error,omitempty"`
	// Injected says that a Fault has caused the failure.
	Injected bool `json:"injected,omitempty"`
}

// Record has what has happened since the last reset.
type Record[T any] struct {
	Items []T `json:"items"`
	// Dropped counts the older entries that were given up for a limit.
	Dropped int `json:"dropped"`
}

// recorder keeps a Record within the limits. It is safe for concurrent use.
type recorder[T any] struct {
	mu     sync.Mutex
	record Record[T]
	sizes  []int
	bytes  int
}

func (r *recorder[T]) add(entry T, size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	items, sizes := append(r.record.Items, entry), append(r.sizes, size)
	for r.bytes += size; len(items) > maxEntries || r.bytes > maxRecordBytes; r.record.Dropped++ {
		clear(items[:1])
		r.bytes -= sizes[0]
		items, sizes = items[1:], sizes[1:]
	}
	r.record.Items, r.sizes = items, sizes
}

func (r *recorder[T]) read(context.Context, struct{}) (Record[T], error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Record[T]{Items: slices.Clone(r.record.Items), Dropped: r.record.Dropped}, nil
}

func (r *recorder[T]) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record, r.sizes, r.bytes = Record[T]{}, nil, 0
}

// RecordEvent notes an event of this sidecar's app. It sets App and Truncated, and copies the JSON.
func (m *Mode) RecordEvent(e Event) {
	// A response adds three levels to the event, and encoding/json would refuse the whole record if they are too many.
	if e.Truncated = len(e.CloudEvent) > MaxContent || !json.Valid(fmt.Appendf(nil, "[[[%s]]]", e.CloudEvent)); e.Truncated {
		e.Data, e.CloudEvent = nil, nil
	}
	e.App, e.Data, e.CloudEvent = m.self.AppID, slices.Clone(e.Data), slices.Clone(e.CloudEvent)
	m.events.add(e, len(e.Topic)+len(e.Data)+len(e.CloudEvent))
}

// RecordCall notes a call with a copy of its body, which it cuts if it is large. An empty From or To means this
// sidecar's app.
func (m *Mode) RecordCall(c Call, body []byte) {
	c.From, c.To = cmp.Or(c.From, m.self.AppID), cmp.Or(c.To, m.self.AppID)
	var cut bool
	c.Body, c.BodyBase64, cut = Excerpt(body, MaxContent)
	c.Truncated = c.Truncated || cut
	m.calls.add(c, len(c.To)+len(c.ActorID)+len(c.Workflow)+len(c.Verb)+len(c.Method)+len(c.Query)+len(c.Body)+len(c.BodyBase64)+len(c.Error))
}
