package topicapi

import (
	"encoding/json"
	"time"
)

// Delayed counts the events that an app has published to one topic for later.
type Delayed struct {
	PubSub string `json:"pubsub"`
	Topic  string `json:"topic"`
	Events int64  `json:"events"`
	// Next is when the first of them is due. It is in the past while that one cannot be published.
	Next time.Time `json:"next"`
	// Problem says why an event that is due has not been published, or is "".
	Problem string `json:"problem,omitempty"`
}

// DelayedPage has the delayed events of a topic that are due first.
type DelayedPage struct {
	Events []DelayedEvent `json:"events"`
	// Total also counts the later ones.
	Total int64 `json:"total"`
}

// DelayedEvent is an event that the broker does not have yet.
type DelayedEvent struct {
	// Key is the deliverKey of the publish, or else one that the sidecar has generated.
	Key string    `json:"key"`
	Due time.Time `json:"due"`
	// Data is a JSON value, and Binary replaces it if the data is not text. A raw payload has no ID, Source and Type.
	ID          string          `json:"id,omitempty"`
	Source      string          `json:"source,omitempty"`
	Type        string          `json:"type,omitempty"`
	TraceID     string          `json:"traceId,omitempty"`
	ContentType string          `json:"contentType,omitempty"`
	Data        json.RawMessage `json:"data,omitempty"`
	Binary      []byte          `json:"dataBase64,omitempty"`
}

// Cancel asks the sidecar to remove delayed events of its app: those with the keys, or all of the topic.
type Cancel struct {
	Topic string   `json:"topic"`
	Keys  []string `json:"keys,omitempty"`
	All   bool     `json:"all,omitempty"`
}

// Canceled is the response to a Cancel.
type Canceled struct {
	Events int64 `json:"events"`
	// Missing has the keys without an event.
	Missing []string `json:"missing,omitempty"`
}
