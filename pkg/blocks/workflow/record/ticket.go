package record

import (
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Gate is something that an instance must pass before its first turn, or before it frees its slots. The numbers are stored.
type Gate uint8

// The gates, in the order in which an instance passes them.
const (
	NoGate Gate = iota
	// OrderingGate is the queue of the instance's ordering key.
	OrderingGate
	// StartTimeGate is the start time of an instance to which maxRunning may apply afterwards. Without a worker, an
	// instance also waits here after its start time.
	StartTimeGate
	// LimitGate is the queue of maxRunning.
	LimitGate
	// ActivitiesGate is the end of the activities that were running when the instance was terminated.
	ActivitiesGate
)

// Ticket says which queues an instance belongs to. It outlasts continue-as-new and the end of the instance, but not a
// write of Dapr. The zero value is none, as in records from before queues.
type Ticket struct {
	// ID is random and not 0. It tells the instance from others that have had its ID.
	ID uint64
	// Awaits is NoGate once the instance may run, and once it has ended and needs no slot.
	Awaits Gate
	// Ordered and Limited say that the instance has reached OrderingGate and LimitGate.
	Ordered, Limited bool
}

// Queued reports whether the instance waits in a queue.
func (t Ticket) Queued() bool { return t.Awaits == OrderingGate || t.Awaits == LimitGate }

// Status returns the status of an instance with this ticket. A queued rerun is pending, although it has a history.
func (t Ticket) Status(p workflowhistory.Progress, inbox []*protos.HistoryEvent) protos.OrchestrationStatus {
	if t.Queued() && p.Started != nil && p.Ended == nil && p.After(inbox).Suspension == nil {
		return protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING
	}
	return p.Status(inbox)
}

// HasQueue reports whether the instance has reached any queue.
func (t Ticket) HasQueue() bool { return t.Ordered || t.Limited }

// Reached reports whether the instance waits in the queue of a gate, or has passed that queue.
func (t Ticket) Reached(g Gate) bool {
	return g == OrderingGate && t.Ordered || g == LimitGate && t.Limited
}

// Ticket returns the ticket of the last commit.
func (in *Instance) Ticket() Ticket { return in.meta.ticket }

// ActiveTicket returns the ticket of an instance with one read. The ticket is zero if the instance is missing, or has
// ended and needs no slot.
func (s *Store) ActiveTicket(ctx context.Context, id string) (Ticket, error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
	var m metadata
	if err == nil && found(item) {
		m, err = decodeMetadata(item.Data)
	}
	if err != nil {
		return Ticket{}, fmt.Errorf("load workflow instance %s: %w", id, err)
	}
	if m.last > 0 && m.ticket.Awaits != ActivitiesGate {
		return Ticket{}, nil
	}
	return m.ticket, nil
}
