package runqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"

	contrib "github.com/dapr/components-contrib/state"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

const (
	headKey = "head"
	// formatVersion is the version of a queue's storage format. Only the head stores it, but it applies to all rows.
	formatVersion = 1
	// minOperations is the smallest useful transaction: the head, the rows of one request, and the rows for handing out
	// one slot. maxOperations caps a transaction, so that its requests do not wait long.
	minOperations = 1 + 2*lanes.MaxChanges
	maxOperations = 100
)

var errChanged = errors.New("another sidecar has changed it meanwhile")

// head is the root row of a queue. Every transaction writes the head with an ETag check, so only one of two concurrent
// writers succeeds.
type head struct {
	Version int `json:"version"`
	Name
	lanes.Head
	// Listed says that the queue was added to the directory, where recovery finds it.
	Listed bool `json:"listed,omitempty"`
	// Limits are those that the last owner has applied. They are zero in a queue from before this field.
	Limits storedLimits `json:"limits,omitzero"`
	// Write is a new random number in each transaction, so a reader can tell whether the queue was written between two
	// reads.
	Write uint64 `json:"write,string"`

	etag string
}

func (h *head) exists() bool { return h.Version != 0 }

// listing returns the queue as a member of the directory.
func (h *head) listing() lanes.Member { return lanes.Member{ID: h.actorID(), Ticket: h.Incarnation} }

// store reads and writes the rows of queues.
type store struct {
	backend   record.Backend
	actorType string
}

// head reads the root row of a queue. An empty queue has no such row, and gives the zero value.
func (s store) head(ctx context.Context, actorID string) (h head, _ error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, actorID, headKey)
	if err != nil || len(item.Data) == 0 {
		return h, err
	}
	err = json.Unmarshal(item.Data, &h)
	switch {
	case h.Version > formatVersion:
		return h, errors.New("a newer sidecar has written the queue: upgrade this one")
	case err != nil || h.Version < 1 || h.actorID() != actorID:
		return h, s.damaged(actorID, errors.New("its head cannot be decoded"))
	case item.ETag == "":
		return h, errors.New("the state store gives no etags: use another store for actors")
	}
	h.etag = item.ETag
	return h, nil
}

// row reads one row of a queue, and returns nil if the row does not exist.
func (s store) row(ctx context.Context, actorID, key string) (*lanes.Row, error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, actorID, key)
	if err != nil || len(item.Data) == 0 {
		return nil, err
	}
	row := new(lanes.Row)
	if err := json.Unmarshal(item.Data, row); err != nil {
		return nil, s.damaged(actorID, fmt.Errorf("its row %s cannot be decoded: %w", key, err))
	}
	return row, nil
}

func (s store) damaged(actorID string, cause error) error {
	store, _ := s.backend.ActorStore() // A read has just succeeded.
	return fmt.Errorf("the queue is damaged (%w): delete the key %s from the state store, and run `dapr workflow recover --all`",
		cause, store.Key(s.actorType, actorID, headKey))
}

// open returns a working copy of a queue, which reads rows when it needs them, until ctx ends. last is the copy of the
// previous transaction, or the zero value.
func (s store) open(ctx context.Context, name Name, last workingCopy) (_ workingCopy, err error) {
	actorID := name.actorID()
	h := last.head
	if h.etag == "" { // Not every driver tells the ETag of a write.
		if h, err = s.head(ctx, actorID); err != nil {
			return workingCopy{}, err
		}
	}
	read := func(key string) (*lanes.Row, error) { return s.row(ctx, actorID, key) }
	switch {
	case !h.exists():
		h.Name = name
		h.Incarnation = rand.Uint64() | 1
	case last.queue != nil && h.Write == last.head.Write:
		last.queue.Continue(read)
		return workingCopy{h, last.queue}, nil
	}
	return workingCopy{h, lanes.New(h.Head, read)}, nil
}

// prefetch concurrently reads the rows that requests for some members will need. It makes no bulk read, because some
// drivers report the rest of an interrupted one as missing, and the queue would then overwrite those rows.
func (s store) prefetch(ctx context.Context, w workingCopy, members []lanes.Member) error {
	actorID := w.head.actorID()
	for keys := w.queue.Unread(members); len(keys) > 0; keys = w.queue.Unread(members) {
		rows := make([]*lanes.Row, len(keys))
		var group errgroup.Group
		for i, key := range keys {
			group.Go(func() (err error) {
				rows[i], err = s.row(ctx, actorID, key)
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i, key := range keys {
			w.queue.Supply(key, rows[i])
		}
	}
	return nil
}

// confirm returns nil if nobody has written a queue since its head was read, so that all reads since are consistent.
func (s store) confirm(ctx context.Context, h *head) error {
	current, err := s.head(ctx, h.actorID())
	if err == nil && current.Write != h.Write {
		return errChanged
	}
	return err
}

// room returns how many rows a transaction may change beside the head.
func (s store) room() (int, error) {
	store, err := s.backend.ActorStore()
	limit := cmp.Or(max(store.MaxOperations, 0), maxOperations)
	if limit < minOperations {
		return 0, fmt.Errorf("the state store %s allows %d operations in a transaction, and a queue needs %d: raise that limit", store.Name, limit, minOperations)
	}
	return min(limit, maxOperations) - 1, err
}

// commit writes a head with the changed rows, unless the stored head has changed. It deletes the head of an empty queue.
// After a success, h is the stored head.
func (s store) commit(ctx context.Context, h *head, rows map[string]*lanes.Row) error {
	store, err := s.backend.ActorStore()
	if err != nil {
		return err
	}
	creates := !h.exists()
	h.Version = formatVersion
	h.Write = rand.Uint64() | 1
	fence := operation(store, headKey, h, h.IsEmpty())
	fence.ETag = h.etag
	fence.NewETag = new(string)
	if creates {
		fence.Concurrency = contrib.FirstWrite
	}
	// Redis restarts a key's ETags at 1 when the key is deleted and recreated. A delayed write to the deleted queue could
	// then match the new head's ETag, so ask the store for ETags that never repeat.
	followsUnique := !creates && store.NextETag(fence.ETag, fence.Metadata) != ""
	if store.Unique != nil && !followsUnique {
		maps.Copy(fence.Metadata, store.Unique.UniqueETags())
	}
	operations := []state.Operation{fence}
	for key, row := range rows {
		operations = append(operations, operation(store, key, row, row == nil))
	}
	if err := s.backend.TransactActorKeys(ctx, s.actorType, h.actorID(), operations); err != nil {
		return err
	}
	h.etag = cmp.Or(*fence.NewETag, store.NextETag(fence.ETag, fence.Metadata))
	return nil
}

func operation(store state.ActorStore, key string, value any, deletes bool) state.Operation {
	o := state.Operation{Type: string(contrib.OperationDelete), SaveRequest: state.SaveRequest{Key: key}}
	o.Metadata = make(map[string]string)
	if deletes {
		return o
	}
	o.Type = string(contrib.OperationUpsert)
	o.Value, _ = json.Marshal(value) // Rows have only strings, integers and booleans.
	if store.Expires {
		o.Metadata["ttlInSeconds"] = "-1"
	}
	return o
}
