// Package topicapi has the JSON of the sidecar's routes for "dapr topics". The names are a contract with the tools
// that read them. It also has the rules by which our brokers keep events.
package topicapi

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Path begins the routes:
//
//	GET  Path?topic=&delayed=                               a Listing of the app's own subscriptions; with true, of its delayed events
//	GET  Path/PUBSUB?topic=                                 a Listing of all subscribers that the broker knows
//	GET  Path/PUBSUB/events?topic=&of=&consumer=&after=&limit=  a Page
//	POST Path/PUBSUB/replay                                 takes a Replay and returns Replayed
//	POST Path/PUBSUB/purge                                  takes a Purge and returns Purged
//	POST Path/PUBSUB/unsubscribe                            takes an Unsubscribe and returns Purged
//	GET  Path/PUBSUB/delayed?topic=&key=&limit=             a DelayedPage
//	POST Path/PUBSUB/cancel                                 takes a Cancel and returns Canceled
const Path = "/v1.0-alpha1/topics"

// The sizes of a page, in events.
const (
	DefaultLimit = 20
	MaxLimit     = 1000
)

// The sets of events that a Page can be of.
const (
	// Waiting are the events that a subscriber has not acknowledged.
	Waiting = "waiting"
	// DeadLetters are those that a subscription has failed, and that were neither replayed nor discarded.
	DeadLetters = "dead-letters"
	// Stored are all events that the broker still has in a topic.
	Stored = "stored"
)

// Listing has subscriptions, and the components through which the sidecar can see more.
type Listing struct {
	Subscriptions []Subscription `json:"subscriptions"`
	Brokers       []Broker       `json:"brokers,omitempty"`
	// CanDelay is set in the response about delayed events. The CLI of the previous release publishes none without it.
	CanDelay bool `json:"canDelay,omitempty"`
	// AppStopped is set in that respond by a sidecar of "dapr dashboard --kept", which neither publishes nor counts them.
	AppStopped bool `json:"appStopped,omitempty"`
	// Delayed has the topics for which the app has delayed events. DelayedProblem says why they are not known.
	Delayed        []Delayed `json:"delayed,omitempty"`
	DelayedProblem string    `json:"delayedProblem,omitempty"`
}

// Broker is a component of a sidecar.
type Broker struct {
	Name string `json:"name"`
	// Inspectable says that it can show what it stores.
	Inspectable bool `json:"inspectable"`
	// Scoped says that the app may not subscribe to all topics.
	Scoped bool `json:"scoped"`
}

// Subscription is what one subscriber has of one topic.
type Subscription struct {
	PubSub string `json:"pubsub"`
	Topic  string `json:"topic"`
	// Consumer is the subscriber's name at the broker: its consumerID, by default the app id.
	Consumer string `json:"consumer"`
	// Waiting and DeadLetters are nil if they are not known.
	Waiting         *Count `json:"waiting,omitempty"`
	DeadLetterTopic string `json:"deadLetterTopic,omitempty"`
	DeadLetters     *Count `json:"deadLetters,omitempty"`
	// Dropped counts the subscriber's events among the last MaxDrops that its sidecar has dropped.
	Dropped int `json:"dropped,omitempty"`
	// Problem says why a count is not known.
	Problem string `json:"problem,omitempty"`
	// Internal says that the topic is the sidecar's own, such as that of an outbox.
	Internal bool `json:"internal,omitempty"`
}

// Count is a number of events.
type Count struct {
	Events int64 `json:"events"`
	// AtLeast says that counting has stopped at a limit.
	AtLeast bool `json:"atLeast,omitempty"`
	// Oldest is when the broker got the first of them. It is zero if there are none.
	Oldest time.Time `json:"oldest,omitzero"`
}

// Page has events, the oldest first.
type Page struct {
	Events []Event `json:"events"`
	// Next is the position after which the next page begins, or "" at the end.
	Next string `json:"next,omitempty"`
}

// Event is a stored event.
type Event struct {
	// Position identifies the event in the broker.
	Position string `json:"position"`
	// ID is the id attribute of the CloudEvent, as the app gets it.
	ID string `json:"id"`
	// Time is when the broker got the event, or the dead letter.
	Time        time.Time `json:"time"`
	Topic       string    `json:"topic"`
	Source      string    `json:"source,omitempty"`
	Type        string    `json:"type,omitempty"`
	TraceID     string    `json:"traceId,omitempty"`
	ContentType string    `json:"contentType,omitempty"`
	// Data is a JSON value. An event has Binary instead if its data is not text.
	Data   json.RawMessage `json:"data,omitempty"`
	Binary []byte          `json:"dataBase64,omitempty"`
	// MaybeDone says that the broker cannot tell whether the subscriber has acknowledged this event.
	MaybeDone bool `json:"maybeDone,omitempty"`
	// Origin is nil unless the event is known to be a dead letter.
	Origin *Origin `json:"origin,omitempty"`
	// Failure is nil unless the event is waiting, and the responding sidecar has failed to deliver it.
	Failure *Failure `json:"failure,omitempty"`
	// Drops has the subscribers that are known to have dropped the event.
	Drops []Drop `json:"drops,omitempty"`
}

// DropSummary says in one line who has dropped the event and why, or is "".
func (e Event) DropSummary() string {
	var parts []string
	for _, d := range e.Drops {
		parts = append(parts, "dropped by "+d.AppID+": "+d.Reason)
	}
	return strings.Join(parts, "; ")
}

// MaxDrops is how many of its dropped events a sidecar remembers, until it ends.
const MaxDrops = 1000

// Drop says that a subscriber has acknowledged an event without handling it or making it a dead letter.
type Drop struct {
	AppID string    `json:"appId"`
	Time  time.Time `json:"time"`
	// Reason is without the secrets that the sidecar knows.
	Reason string `json:"reason"`
}

// Failure describes the last failed attempt to deliver a waiting event.
type Failure struct {
	// Attempts is how often the event has failed, on all replicas if the broker counts its deliveries.
	Attempts int       `json:"attempts"`
	Time     time.Time `json:"time"`
	// Reason is one line without the secrets that the sidecar knows. It ends with the start of an HTTP app's response.
	Reason string `json:"reason"`
}

// Origin says where a dead letter comes from. What is not known is empty.
type Origin struct {
	AppID  string `json:"appId,omitempty"`
	Topic  string `json:"topic,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Answer is the start of the body with which an HTTP app has failed the event. The message of a gRPC app is
	// part of Reason.
	Answer string `json:"answer,omitempty"`
	// Attempts is how often the event has failed.
	Attempts int `json:"attempts,omitempty"`
}

// Summary returns the reason and the start of the response, as one line.
func (o Origin) Summary() string {
	if o.Answer == "" {
		return o.Reason
	}
	const shown = 160 // the error page of a web framework has a head before its message
	response := strings.Join(strings.Fields(o.Answer), " ")
	return o.Reason + ": " + printable.Fit(response, shown, "…")
}

// Replay asks the sidecar to send some dead letters of a subscription to its app.
type Replay struct {
	// Topic is the subscribed topic, not its dead-letter topic.
	Topic string `json:"topic"`
	// IDs has ids or positions of events. None means all.
	IDs []string `json:"ids,omitempty"`
	// By is ByID or ByPosition if IDs has only these. If it is "", a request is refused that has the id of one dead
	// letter and the position of another in the same text.
	By string `json:"by,omitempty"`
	// After is Replayed.Next of the request before.
	After string `json:"after,omitempty"`
	// Discard marks the dead letters as done without sending them.
	Discard bool `json:"discard,omitempty"`
}

// The values of Replay.By.
const (
	ByID       = "id"
	ByPosition = "position"
)

// Replayed is the response to a Replay.
type Replayed struct {
	Results []Result `json:"results"`
	// Next is "" if there are no more dead letters.
	Next string `json:"next,omitempty"`
	// Stopped says why it is of no use to go on, or is "".
	Stopped string `json:"stopped,omitempty"`
}

// Result is what became of one dead letter.
type Result struct {
	Position string `json:"position"`
	ID       string `json:"id"`
	// Error is "" if the app has processed the event. Otherwise it is still a dead letter.
	Error string `json:"error,omitempty"`
}

// Purge asks the sidecar to remove the waiting events of its app.
type Purge struct {
	Topic string `json:"topic"`
	// OnlyHeld says that another instance has purged the broker, so that this one only lets go of the events in its memory.
	OnlyHeld bool `json:"onlyHeld,omitempty"`
}

// Unsubscribe asks the sidecar to remove a subscriber of any app from the broker, with its waiting events.
type Unsubscribe struct {
	Topic string `json:"topic"`
	// Consumer is that of the Subscription.
	Consumer string `json:"consumer"`
}

// Purged is the response to a Purge or an Unsubscribe.
type Purged struct {
	Removed int64 `json:"removed"`
	// AtLeast says that counting has stopped at a limit, so Removed is a lower bound.
	AtLeast bool `json:"atLeast,omitempty"`
}
