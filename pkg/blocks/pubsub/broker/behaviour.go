package broker

import (
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
)

// Declarer is implemented by pub/sub drivers that describe their broker's guarantees and limits to the sidecar. For any
// other driver, the sidecar assumes the zero Behaviour.
type Declarer interface {
	// Behaviour returns the broker's guarantees and limits. The sidecar calls it once, after the driver's Init. It must
	// not block.
	Behaviour() Behaviour
}

// Behaviour describes the guarantees and limits of a pub/sub driver and its broker, such as redelivery, ordering and
// message size. The zero value is safe for any driver.
type Behaviour struct {
	// Redelivery says whether the driver can hand a failed event back to the broker, to be delivered again later.
	Redelivery Redelivery
	// Volatile says that the broker does not store events. If the user has declared a retry policy and no dead-letter
	// topic, the sidecar drops an event that still fails after those retries.
	Volatile bool
	// Durable says that the broker is certain to keep all events while the sidecar is not subscribed. A sidecar whose
	// app is down can then unsubscribe, and leave the events to other instances of the app.
	Durable bool
	// IgnoresKnownIDs says that the broker deduplicates: it drops a CloudEvent if the topic has had an event with the
	// same source, ID and content. The sidecar then gives a dead letter a new ID. Otherwise the broker would drop the
	// dead letter as a duplicate when the app publishes it to the original topic again.
	IgnoresKnownIDs bool
	// KeepsOrder says that the driver can deliver events in the order of their topic. Without KeepsOrder, the sidecar
	// refuses a subscription that has the metadata orderedBy.
	KeepsOrder bool
	// Broadcast returns the reader for a subscription that reaches every replica. It does no I/O. If Broadcast is nil, the
	// sidecar refuses such a subscription.
	Broadcast func(req contrib.SubscribeRequest) Tail

	// NoReadAhead turns prefetching off: the sidecar fetches the next event only when the app can take one more. A
	// pull-based driver sets NoReadAhead if its broker limits the deliveries of an event, as JetStream does with
	// maxDeliver, because a prefetched event could use up a delivery without reaching the app.
	NoReadAhead bool

	// Parallel is how many events of a topic the app gets at the same time. 0 means as many as the driver
	// delivers.
	Parallel int
	// ParallelSetting names the component setting, such as "concurrency", with which the user has set Parallel, the
	// number of concurrent deliveries. That number is then a hard limit. If ParallelSetting is empty, the sidecar
	// raises the limit while all running deliveries are slow.
	ParallelSetting string
	// SerialInternal says that the sidecar processes the messages of its own topics, such as that of the outbox, one at
	// a time, so that they stay in order. Only slow processing makes the sidecar handle several concurrently.
	SerialInternal bool
	// TimeLimit is the timeout for the app to process an event of an unordered subscription. 0 means no timeout.
	TimeLimit time.Duration

	// Window is the number of unacknowledged events after which the broker stops sending, or 0.
	Window int
	// WindowGrows says that, for a bulk subscription, the driver raises the broker's limit of unacknowledged events
	// (Window) to at least two batches: to 200 if MaxMessagesCount is 100.
	WindowGrows bool
	// WindowReason is the explanation to log when the broker stops sending because too many events are unacknowledged.
	WindowReason string
	// OrderedReason is set if a single unacknowledged event can make the broker stop sending to a subscription with
	// orderedBy, as with MQTT, which needs acknowledgments in order. The text explains that stall to the user.
	OrderedReason string
	// Serial reports whether the driver may hold back the next event of a subscription with this metadata until the last
	// one is acknowledged. A bulk subscription then does not wait for a batch to fill. If Serial is nil, the feature
	// BULK_SUBSCRIBE_IMMEDIATE decides.
	Serial func(metadata map[string]string) bool

	// BatchLen returns how many of the first entries of a bulk publish the driver can send in one round trip, at most
	// len(entries). For a result below 2, the sidecar calls Publish with the first entry. BatchLen must not block. If
	// BatchLen is nil, only the sidecar's own limits on a batch apply.
	BatchLen func(entries []contrib.BulkMessageEntry) int

	// MaxSize returns the size in bytes above which the broker refuses a message, or 0 if that is unknown. It does not
	// block, and may be nil.
	MaxSize func() int
	// Delays reports whether the broker itself delays an event whose metadata has an option such as deliverAfter. If
	// Delays is nil or returns false, the scheduler delays the event.
	Delays func(metadata map[string]string) bool

	// MessageID extracts the broker's ID from a message, or returns "". It is for push-based drivers, which pass only
	// the message to a handler and so cannot set Delivery.ID. MessageID must not block, and may be nil.
	MessageID func(m *contrib.NewMessage) string

	// CheckTopic returns an error that states the broker's naming rule, if the topic's name breaks that rule. Wildcards
	// are valid only if subscribe is true. If CheckTopic is nil, all names are allowed.
	CheckTopic func(topic string, subscribe bool) error
	// Matches reports whether a subscription to the pattern receives the events of the topic, and is nil if the broker
	// has no wildcards. A driver that sets Matches gives each message the topic to which the message was published.
	Matches func(pattern, topic string) bool
	// ReportsWildcard says that a gRPC app is told the subscribed pattern, such as "orders.*", in place of the event's
	// topic, such as "orders.new". Dapr's driver for the broker does the same. The SDKs look the handler up by that
	// name, and can match a topic to a pattern themselves only for MQTT's wildcards.
	ReportsWildcard bool

	// CheckMetadata returns an error that states the broker's limit, if the metadata of a publish exceeds it. It does not
	// block, and may be nil.
	CheckMetadata func(metadata map[string]string) error
}

// Redelivery says whether a driver can hand a failed event back to its broker to be delivered again, and whether the
// delay and the count of deliveries are reliable.
type Redelivery int

const (
	// Never means that a failed event cannot be handed back to the broker: the event would be lost, or come again only
	// after a restart. The sidecar therefore keeps the event and retries it itself.
	Never Redelivery = iota
	// Uncounted means that the broker redelivers an event that is handed back with Delivery.Postpone, but without a
	// reliable count of failures. The broker may choose its own delay, and may give up after a number of deliveries.
	Uncounted
	// Counted means that the broker redelivers an event after the delay given to Delivery.Postpone, and that
	// Delivery.Failures reliably counts the event's earlier deliveries.
	Counted
)
