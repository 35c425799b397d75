package record

import (
	"context"
	"fmt"
)

// Gate is something that an instance must pass before its first turn. The numbers are stored.
type Gate uint8

// The gates, in the order in which an instance passes them.
const (
	NoGate Gate = iota
	// OrderingGate is the queue of the instance's ordering key.
	OrderingGate
	// StartTimeGate is the start time of an instance to which maxRunning may apply afterwards.
	StartTimeGate
	// LimitGate is the queue of maxRunning.
	LimitGate
)

// Ticket says which queues an instance belongs to. It outlasts continue-as-new and the end of the instance, but not a
// write of Dapr or of an older sidecar. The zero value is none.
type Ticket struct {
	// ID is random and not 0. It tells the instance from others that have had its ID.
	ID uint64
	// Awaits is NoGate once the instance may run, or has ended.
	Awaits Gate
	// Ordered and Limited say that the instance has reached OrderingGate and LimitGate.
	Ordered, Limited bool
}

// Queued reports whether the instance waits in a queue.
func (t Ticket) Queued() bool { return t.Awaits == OrderingGate || t.Awaits == LimitGate }

// HasQueue reports whether the instance has reached any queue.
func (t Ticket) HasQueue() bool { return t.Ordered || t.Limited }

// Reached reports whether the instance waits in the queue of a gate, or has passed that queue.
func (t Ticket) Reached(g Gate) bool {
	return g == OrderingGate && t.Ordered || g == LimitGate && t.Limited
}

// Ticket returns the ticket of the last commit.
func (in *Instance) Ticket() Ticket { return in.meta.ticket }

// ActiveTicket returns the ticket of an instance with one read. The ticket is zero if the instance is missing or has ended.
func (s *Store) ActiveTicket(ctx context.Context, id string) (Ticket, error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
	var m metadata
	if err == nil && found(item) {
		m, err = decodeMetadata(item.Data)
	}
	if err != nil {
		return Ticket{}, fmt.Errorf("load workflow instance %s: %w", id, err)
	}
	if m.last > 0 {
		return Ticket{}, nil
	}
	return m.ticket, nil
}
