package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// ErrFull is wrapped by the error of a publish for which the broker has no room.
var ErrFull = errors.New("the broker is full")

// RoomMaker is implemented by drivers whose broker has a limited space, and deletes no waiting event to make room. Their
// Publish wraps ErrFull at that limit. The methods are called concurrently, and must return when their context ends.
type RoomMaker interface {
	// MakeRoom deletes events that no subscriber waits for, if the broker is short of space. It reports whether the topic
	// may take more events, as topicapi.HasRoom decides. It returns true if it cannot tell.
	MakeRoom(ctx context.Context, topic string) bool
	// LargestHolder returns the topic that takes the most space, or false if that is unknown.
	LargestHolder(ctx context.Context) (topicapi.Holder, bool)
}

const (
	// roomCheckBytes is how much a sidecar publishes to a topic between two calls of MakeRoom.
	roomCheckBytes = 1 << 20
	// roomCheckInterval is the least time between two such calls for a topic that has no room.
	roomCheckInterval = 250 * time.Millisecond
	// roomTimeout limits each call of a RoomMaker, because a publish waits for it.
	roomTimeout = 1500 * time.Millisecond
	// maxRoomTopics is how many topics a roomGate remembers.
	maxRoomTopics = 10_000
)

// roomGate refuses the publishes of topics that have used up their part of the broker.
type roomGate struct {
	maker RoomMaker
	// prefix is Broker.Prefix. The topics of the gate and of the maker include it.
	prefix string

	mu     sync.Mutex
	topics map[string]topicRoom

	// explaining is held while refusal is read or replaced, so that a burst of refused publishes asks the broker once.
	explaining sync.Mutex
	refusal    error
	explained  time.Time
}

// topicRoom is the last result of MakeRoom for a topic.
type topicRoom struct {
	// unchecked is how many bytes were published since.
	unchecked int
	// fullAt is when the topic was found without room. It is zero if there was room.
	fullAt time.Time
}

// publish calls attempt, which sends size bytes to the topic, unless the topic has no room.
func (g *roomGate) publish(ctx context.Context, topic string, size int, attempt func(context.Context) error) error {
	hasRoom, checkIsDue := g.count(topic, size)
	if checkIsDue {
		hasRoom = g.makeRoom(ctx, topic)
	}
	if !hasRoom {
		return g.explain(ctx)
	}
	err := attempt(ctx)
	if errors.Is(err, ErrFull) && g.makeRoom(ctx, topic) {
		err = attempt(ctx)
	}
	if errors.Is(err, ErrFull) {
		return g.explain(ctx)
	}
	return err
}

// count notes a publish, and returns what is known of its topic. Only one of concurrent publishes is told to check.
func (g *roomGate) count(topic string, size int) (hasRoom, checkIsDue bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	room, known := g.topics[topic]
	if !known && len(g.topics) >= maxRoomTopics {
		clear(g.topics)
	}
	hasRoom = room.fullAt.IsZero()
	switch {
	case hasRoom:
		room.unchecked += size
		checkIsDue = room.unchecked >= roomCheckBytes
		room.unchecked %= roomCheckBytes
	case time.Since(room.fullAt) >= roomCheckInterval:
		checkIsDue = true
		room.fullAt = time.Now()
	}
	g.topics[topic] = room
	return hasRoom, checkIsDue
}

func (g *roomGate) makeRoom(ctx context.Context, topic string) bool {
	ctx, cancel := context.WithTimeout(ctx, roomTimeout)
	defer cancel()
	hasRoom := g.maker.MakeRoom(ctx, topic)
	var room topicRoom
	if !hasRoom {
		room.fullAt = time.Now()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.topics[topic] = room
	return hasRoom
}

// explain returns the error of a refused publish, which says who holds the space.
func (g *roomGate) explain(ctx context.Context) error {
	g.explaining.Lock()
	defer g.explaining.Unlock()
	if time.Since(g.explained) < roomCheckInterval {
		return g.refusal
	}
	ctx, cancel := context.WithTimeout(ctx, roomTimeout)
	defer cancel()
	g.refusal = fmt.Errorf(`%w: give it more space, or see with "dapr topics" which events wait`, ErrFull)
	if holder, found := g.maker.LargestHolder(ctx); found {
		holder.Topic = strings.TrimPrefix(holder.Topic, g.prefix)
		g.refusal = fmt.Errorf("%w, and %s", ErrFull, holder)
	}
	g.explained = time.Now()
	return g.refusal
}
