package broker

import (
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
)

// Declarer is implemented by drivers that say how they behave. Other drivers have the zero Behaviour.
type Declarer interface {
	// Behaviour is called once, after Init. It does not block.
	Behaviour() Behaviour
}

// Behaviour says how a driver differs from others. The zero value is safe for any driver.
type Behaviour struct {
	// Redelivery says what the driver can do with a failed event.
	Redelivery Redelivery
	// Volatile says that the broker does not store events. A failing event is then dropped after the retries that the
	// user has declared.
	Volatile bool
	// Durable says that the broker is certain to keep all events while the sidecar is not subscribed. A sidecar whose
	// app is down can then unsubscribe, and leave the events to other instances of the app.
	Durable bool
	// IgnoresKnownIDs says that the broker drops a CloudEvent if the topic has had an event with the same source and ID.
	// A dead letter then gets another ID, so that the app can publish the dead letter to the original topic again.
	IgnoresKnownIDs bool
	// KeepsOrder says that the driver returns the events of an ordered subscription in their order.
	KeepsOrder bool

	// NoReadAhead says that the broker gives an event up after a number of deliveries, and that the driver fetches
	// events only on request. The block then requests an event only when the app has room.
	NoReadAhead bool

	// Parallel is how many events of a topic the app gets at the same time. 0 means as many as the driver
	// delivers.
	Parallel int
	// ParallelSetting names the setting with which the user has chosen Parallel. Without such a setting, the app gets
	// more than Parallel events while all running events are slow.
	ParallelSetting string
	// SerialInternal says that the messages of other blocks, such as an outbox, are processed one after the other
	// while they are quick, so that they stay in order.
	SerialInternal bool
	// TimeLimit is the timeout for the app to process an event of an unordered subscription. 0 means no timeout.
	TimeLimit time.Duration

	// Window is the number of unacknowledged events after which the broker stops sending, or 0.
	Window int
	// WindowGrows says that the driver raises Window for a bulk subscription, to twice the MaxMessagesCount of its request.
	WindowGrows bool
	// WindowReason is the explanation to log when the broker stops sending because too many events are unacknowledged.
	WindowReason string
	// OrderedReason is not empty if one unacknowledged event stops an ordered subscription, and says why.
	OrderedReason string

	// BatchLen returns how many of the first entries a contrib.BulkPublisher can send in one round trip, at most
	// len(entries). For a result below 2, the block calls Publish with the first entry. BatchLen must not block. Nil
	// leaves the size to the block.
	BatchLen func(entries []contrib.BulkMessageEntry) int

	// MaxSize returns the size in bytes above which the broker refuses a message, or 0 if that is unknown. It does not
	// block, and may be nil.
	MaxSize func() int
	// Delays reports whether the broker itself delays an event whose metadata has an option such as deliverAfter. If
	// Delays is nil or returns false, the scheduler delays the event.
	Delays func(metadata map[string]string) bool

	// MessageID returns the broker's ID of a message, or "", for a driver that calls a handler and so cannot set
	// Delivery.ID. MessageID must not block, and may be nil.
	MessageID func(m *contrib.NewMessage) string

	// CheckTopic returns an error that states the broker's rule for names, if the topic breaks it. Only
	// a subscription can have wildcards. Nil allows all names.
	CheckTopic func(topic string, subscribe bool) error
	// Matches reports whether a subscription to the pattern receives the events of the topic, and is nil if the broker
	// has no wildcards. A driver that sets Matches gives each message the topic to which the message was published.
	Matches func(pattern, topic string) bool
	// ReportsWildcard says that a gRPC app gets the subscription's wildcard in place of the event's topic, as with Dapr's
	// driver for the broker. The SDKs find the handler by that name, and can match only the wildcards of MQTT themselves.
	ReportsWildcard bool

	// CheckMetadata returns an error that states the broker's limit, if the metadata of a publish exceeds it. It does not
	// block, and may be nil.
	CheckMetadata func(metadata map[string]string) error
}

// Redelivery says what a driver can do with a failed event.
type Redelivery int

const (
	// Never means that the driver would lose the event, or deliver it again only after a restart.
	Never Redelivery = iota
	// Uncounted means that Delivery.Postpone works, but that the broker may choose the delay, and may give
	// up after a number of deliveries.
	Uncounted
	// Counted means that Delivery.Postpone honours the delay, and that Delivery.Failures is set.
	Counted
)
