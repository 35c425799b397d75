package runqueue

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/runqueue/lanes"
)

// The functions of this file only read the store, while the owner of a queue may write it. They need no worker.

// Status describes a queue.
type Status struct {
	Name
	Waiting, Running int
	// Holders are the oldest of the instances with a slot.
	Holders []Member
}

// Describe returns the status of a queue, with one read for the queue and one for each of at most maxHolders holders.
func (q *Queues) Describe(ctx context.Context, name Name, maxHolders int) (Status, error) {
	h, holders, err := q.holders(ctx, name.actorID(), maxHolders)
	return Status{Name: name, Waiting: h.Waiting, Running: h.Running, Holders: holders}, err
}

// Place returns the place of the instance with an ID and a ticket.
func (q *Queues) Place(ctx context.Context, name Name, id string, ticket uint64) (Place, error) {
	places, err := q.Places(ctx, name, []Member{{ID: id, Ticket: ticket}})
	return places[0], err
}

// Places returns the place of each member, whose Key is not needed. It reads no row twice.
func (q *Queues) Places(ctx context.Context, name Name, members []Member) ([]Place, error) {
	places := make([]Place, len(members))
	_, queue, err := q.store.open(ctx, name)
	if err != nil {
		return places, err
	}
	for i, m := range members {
		places[i] = queue.Place(m)
	}
	return places, queue.Err
}

// Contended returns the queues in which instances wait. It looks at no more than limit queues, the oldest first.
func (q *Queues) Contended(ctx context.Context, limit int) (names []Name, _ error) {
	_, listed, err := q.holders(ctx, directory.actorID(), limit)
	for _, m := range listed {
		h, err := q.store.head(ctx, m.ID)
		if err != nil {
			return names, err
		}
		if h.Waiting > 0 && h.Incarnation == m.Ticket {
			names = append(names, h.Name)
		}
	}
	return names, err
}

// holders returns the head of a queue, and up to limit of its oldest holders. It misses none that stays in the queue
// during the call, because a holder never moves within the list.
func (q *Queues) holders(ctx context.Context, actorID string, limit int) (h head, members []Member, err error) {
	h, err = q.store.head(ctx, actorID)
	limit = min(limit, h.Running)
	var keys []string
	missing := make(map[string]bool)
	for key := h.Holders.First; err == nil && key != "" && len(members) < limit; {
		var row *lanes.Row
		row, err = q.store.row(ctx, actorID, key)
		switch {
		case err != nil:
		case row != nil && row.Holds:
			members, keys = append(members, row.Member), append(keys, key)
			key = row.Next
		case missing[key]:
			err = q.store.damaged(actorID, fmt.Errorf("%w: %s", lanes.ErrMissing, key))
		case len(keys) == 0:
			missing[key] = true
			h, err = q.store.head(ctx, actorID)
			key = h.Holders.First
		default:
			// The holder has left since the link to it was read, so the row before it has a new link.
			missing[key] = true
			last := len(keys) - 1
			key = keys[last]
			members, keys = members[:last], keys[:last]
		}
	}
	return h, members, err
}
