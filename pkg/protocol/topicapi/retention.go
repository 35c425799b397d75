package topicapi

import (
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// This file has the rules that the local broker and the Redis driver share about a broker's space.
//
// Neither deletes an event that a subscriber has not acknowledged, or a dead letter that nobody has dealt with. When
// such events fill the broker, publishing fails.

// DeadLetterOriginKey is the metadata that marks an event as a dead letter, and says where it has failed.
const DeadLetterOriginKey = "deadLetterOrigin"

const (
	// AbandonedAfter is how long a broker keeps events for a silent reader that ends with its process, such as a
	// consumer whose ID contains {uuid}.
	AbandonedAfter = 10 * time.Minute
	// maxHeldPerFree is how many bytes a topic may hold for each free byte of the broker.
	maxHeldPerFree = 9
)

// HasRoom reports whether a topic that holds some bytes may take more. A single backlog stops at 90 % of the broker, and a
// second one at 90 % of the rest. So other topics go on, and the handlers of a backlog can still publish their own events
// and dead letters. Otherwise they could never finish, and the broker would stay full.
func HasRoom(held, free int64) bool { return held < maxHeldPerFree*free }

// Holder is a topic whose events the broker cannot delete.
type Holder struct {
	Topic string `json:"topic"`
	// Bytes is an estimate.
	Bytes int64 `json:"bytes"`
	// Consumer is the subscriber that is furthest behind. It is "" if the topic has none.
	Consumer string `json:"consumer,omitempty"`
	// Broadcast says that the reader that is furthest behind is a broadcast subscription.
	Broadcast bool `json:"broadcast,omitempty"`
}

// String says who holds the space, and how to free it.
func (h Holder) String() string {
	largest := fmt.Sprintf("its largest topic is %s, with about %s", h.Topic, quantity.Format(h.Bytes))
	switch {
	case h.Broadcast:
		return largest + " that a broadcast subscription has not read: repair or stop that replica"
	case h.Consumer == "":
		return largest + ` and no subscriber: subscribe to it, or deal with its dead letters, which "dapr topics" lists`
	}
	return fmt.Sprintf(`%s, because the subscriber %s has not acknowledged its events: run or repair that app, or drop them with `+
		`"dapr topics purge %s --app-id %[2]s". If it is gone for good: "dapr topics unsubscribe %[3]s --app-id %[2]s"`,
		largest, h.Consumer, h.Topic)
}
