package broker

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// Inspector is implemented by drivers that can show what their broker stores. Its methods are called concurrently,
// for the routes of package topicapi, and end with their context. Only Purge changes what a subscriber gets.
// Publish must store the metadata OriginKey, and Stored must return it.
type Inspector interface {
	// Subscribers returns the consumers that the broker has for a topic, or for all if it is "".
	Subscribers(ctx context.Context, topic string) ([]Subscriber, error)
	// Backlog counts the events that the subscriber has not acknowledged.
	Backlog(ctx context.Context, s Subscriber) (topicapi.Count, error)
	// Waiting returns the subscriber's unacknowledged events after a position, in order. They end with the first error.
	Waiting(ctx context.Context, s Subscriber, after Position) iter.Seq2[*Stored, error]
	// Stored returns all events of a topic after a position, in order. They end with the first error.
	Stored(ctx context.Context, topic string, after Position) iter.Seq2[*Stored, error]
	// Purge acknowledges all events of a topic for the driver's own consumer.
	Purge(ctx context.Context, topic string) error
	// Note returns what SetNote has stored, or "".
	Note(ctx context.Context, topic, name string) (string, error)
	// SetNote stores up to 100 KiB of text, for as long as the positions of the topic are valid.
	SetNote(ctx context.Context, topic, name, text string) error
}

// Subscriber is a consumer of a topic, named by its consumerID.
type Subscriber struct{ Topic, Consumer string }

// Stored is an event in a broker. Its Delivery has only the message and the ID.
type Stored struct {
	Delivery
	Position Position
	// Time is when the broker received the event.
	Time time.Time
	// MaybeDone says that the broker cannot tell whether the subscriber has acknowledged the event.
	MaybeDone bool
}

// Position is the place of an event in its topic. Later events have greater ones, and the zero value is before all.
type Position struct{ Major, Minor uint64 }

// Compare is cmp.Compare for positions.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Major, other.Major), cmp.Compare(p.Minor, other.Minor))
}

// String returns the numbers with a hyphen between them, and leaves out a Minor of 0.
func (p Position) String() string {
	if p.Minor == 0 {
		return strconv.FormatUint(p.Major, 10)
	}
	return fmt.Sprintf("%d-%d", p.Major, p.Minor)
}

// MarshalText implements encoding.TextMarshaler.
func (p Position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText reads what String returns. No text is the zero value.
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
