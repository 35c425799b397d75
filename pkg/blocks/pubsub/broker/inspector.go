package broker

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Inspector is implemented by drivers that can list and count the events in their broker, for the CLI and the dashboard
// (package topicapi). The methods are called concurrently, and must return when their context ends. Only Purge and
// Unsubscribe change what a subscriber gets. The driver's Publish must store the metadata OriginKey, which says where a
// dead letter has failed, and Stored must return that metadata.
type Inspector interface {
	// Subscribers returns the consumer groups that the broker has for a topic, or for all topics if topic is "".
	Subscribers(ctx context.Context, topic string) ([]Subscriber, error)
	// Backlog counts the events that the subscriber has not acknowledged.
	Backlog(ctx context.Context, s Subscriber) (topicapi.Count, error)
	// Waiting iterates in order over the subscriber's unacknowledged events after a position, and stops at an error.
	Waiting(ctx context.Context, s Subscriber, after Position) iter.Seq2[*Stored, error]
	// Stored iterates in order over a topic's events after a position, acknowledged or not, and stops at an error.
	Stored(ctx context.Context, topic string, after Position) iter.Seq2[*Stored, error]
	// Purge discards the app's backlog: it acknowledges all events of the topic, for the driver's own consumerID only.
	Purge(ctx context.Context, topic string) error
	// Unsubscribe removes a subscriber, so that the broker keeps no more events for it.
	Unsubscribe(ctx context.Context, s Subscriber) error
	// Release says that one or more dead letters were replayed or discarded. A broker that keeps dead letters for ever
	// deletes them, unless the topic has a subscriber, whose acknowledgment then decides.
	Release(ctx context.Context, topic string, letters ...Position) error
	// Note returns the text that SetNote has stored in the broker under the topic and name, or "" if there is none.
	Note(ctx context.Context, topic, name string) (string, error)
	// SetNote stores up to 100 KiB of text in the broker, under a topic and a name. The sidecar records there the
	// positions of replayed dead letters, so the text must last as long as the topic's positions stay valid.
	SetNote(ctx context.Context, topic, name, text string) error
}

// Subscriber is a consumer of a topic, named by its consumerID.
type Subscriber struct{ Topic, Consumer string }

// Stored is an event that was read from a broker for inspection. It cannot be acknowledged: of the embedded Delivery,
// only the message and the ID are set.
type Stored struct {
	Delivery
	Position Position
	// Time is when the broker received the event.
	Time time.Time
	// MaybeDone says that the broker cannot tell whether the subscriber has acknowledged the event.
	MaybeDone bool
}

// Position is the offset of an event in its topic, such as the two numbers of a Redis stream ID. Later events have
// greater positions, and the zero value comes before every event.
type Position struct{ Major, Minor uint64 }

// Compare returns -1 if p comes before other in the topic, 0 if they are equal, and +1 if p comes after other.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Major, other.Major), cmp.Compare(p.Minor, other.Minor))
}

// String formats the position as Major-Minor, such as "17-2", or as "17" if Minor is 0.
func (p Position) String() string {
	if p.Minor == 0 {
		return strconv.FormatUint(p.Major, 10)
	}
	return fmt.Sprintf("%d-%d", p.Major, p.Minor)
}

// MarshalText implements encoding.TextMarshaler.
func (p Position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText parses a position such as "17" or "17-2". Empty text gives the zero position, before every event.
func (p *Position) UnmarshalText(text []byte) (err error) {
	major, minor, hasMinor := strings.Cut(cmp.Or(string(text), "0"), "-")
	*p = Position{}
	p.Major, err = strconv.ParseUint(major, 10, 63)
	if err == nil && hasMinor {
		p.Minor, err = strconv.ParseUint(minor, 10, 63)
	}
	if err != nil {
		return fmt.Errorf("%.50q is not the position of an event: use one from an earlier page", text)
	}
	return nil
}
