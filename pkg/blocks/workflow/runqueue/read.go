package runqueue

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
)

// The functions in this file read the store directly, so they work in any sidecar, even without a worker. The queue's
// owner may be writing at the same time.

// Status describes a queue.
type Status struct {
	Name
	Waiting, Running int
	// Holders are the oldest of the instances with a slot.
	Holders []lanes.Member
}

// Describe returns the status of a queue, with one read for the queue and one for each of at most maxHolders holders.
func (q *Queues) Describe(ctx context.Context, name Name, maxHolders int) (Status, error) {
	h, holders, err := q.holders(ctx, name.actorID(), maxHolders)
	return Status{Name: name, Waiting: h.Waiting, Running: h.Running, Holders: holders}, err
}

// Place returns where an instance waits in a queue, among the instances with the same key.
func (q *Queues) Place(ctx context.Context, name Name, id string, ticket uint64) (lanes.Place, error) {
	places, err := q.Places(ctx, name, []lanes.Member{{ID: id, Ticket: ticket}})
	return places[0], err
}

// Places is Place for many members, and reads each row at most once. The members' Key fields may be empty.
func (q *Queues) Places(ctx context.Context, name Name, members []lanes.Member) ([]lanes.Place, error) {
	places := make([]lanes.Place, len(members))
	w, err := q.store.open(ctx, name, workingCopy{})
	if err != nil {
		return places, err
	}
	for i, m := range members {
		places[i] = w.queue.Place(m)
	}
	return places, w.queue.Err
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

// holders returns the head of a queue and up to limit members that hold a slot, oldest first. Concurrent writes cannot
// make it skip a member that keeps its slot, because holders never change their order.
func (q *Queues) holders(ctx context.Context, actorID string, limit int) (h head, members []lanes.Member, err error) {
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
			err = q.store.damaged(actorID, fmt.Errorf("%w: %s", lanes.ErrBrokenLink, key))
		case len(keys) == 0:
			missing[key] = true
			h, err = q.store.head(ctx, actorID)
			key = h.Holders.First
		default:
			// This holder left after the link to it was read. Step back, and read the previous row again for its new link.
			missing[key] = true
			last := len(keys) - 1
			key = keys[last]
			members, keys = members[:last], keys[:last]
		}
	}
	return h, members, err
}
