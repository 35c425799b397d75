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
	// Volatile says that the broker does not store events. So an event can end with the retries
	// that the user has declared.
	Volatile bool
	// Durable says that the broker surely keeps all events while the sidecar is not subscribed. So a sidecar whose
	// app is down can leave them to the other instances.
	Durable bool
	// IgnoresKnownIDs says that the broker drops a CloudEvent if its topic had one with the same source
	// and ID. So those in a dead-letter topic get another ID, and the app can publish them to their
	// first topic again.
	IgnoresKnownIDs bool
	// KeepsOrder says that the driver returns the events of an ordered subscription in their order.
	KeepsOrder bool

	// NoReadAhead says that the broker stops redelivering an event after a number of deliveries, and that the driver fetches one
	// only on request. The block then requests an event when the app has room for the event.
	NoReadAhead bool

	// Parallel is how many events of a topic the app gets at the same time. 0 means as many as the driver
	// delivers.
	Parallel int
	// ParallelSetting names the setting with which the user has chosen Parallel. If it is empty, the app
	// gets more events while all running ones are slow.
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
	// WindowReason explains Window to the user whose topic is blocked.
	WindowReason string
	// OrderedReason is not empty if one unacknowledged event stops an ordered subscription, and says why.
	OrderedReason string

	// BatchLen returns how many of the first entries, at most all, a contrib.BulkPublisher can send in one round trip. With less than
	// two, the block calls Publish for the first one. It does not block. Nil leaves the size to the block.
	BatchLen func(entries []contrib.BulkMessageEntry) int

	// MaxSize returns the size in bytes above which the broker refuses a message, or 0 if that is unknown. It does not
	// block, and may be nil.
	MaxSize func() int
	// Delays reports whether the broker itself delays an event with this metadata, which names deliverAfter or one of its
	// kind. Otherwise the scheduler does. It may be nil.
	Delays func(metadata map[string]string) bool

	// MessageID returns what Delivery.ID would be, for a driver that calls a handler, or "". It does not block. It may be nil.
	MessageID func(m *contrib.NewMessage) string

	// CheckTopic returns an error that states the broker's rule for names, if the topic breaks it. Only
	// a subscription can have wildcards. Nil allows all names.
	CheckTopic func(topic string, subscribe bool) error
	// Matches reports whether a subscription to the pattern receives the events of the topic. It is nil
	// if only equal names match. Otherwise each message has the topic to which it was published.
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
