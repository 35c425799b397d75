package fenced

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/dapr/components-contrib/state/utils"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// A transaction with keys in several hash slots is committed by one write in the slot of the owner key: that stores
// the operations in a journal, and names it in the owner key. Then each slot gets its part, behind its own fence, and a
// last write deletes the journal. An activation that finds a journal repeats these steps before it reads or writes.
//
// A hash tag in each key would need fewer writes. But this way the keys stay Dapr's, so there is nothing to migrate,
// and the data can still move to Dapr, to an earlier release, or to a standalone Redis.

// journalKey is how the key of a journal begins, and journalVersion the version of its format.
const (
	journalKey     = "__dapr_journal"
	journalVersion = 1
)

// journal is the value of that key.
type journal struct {
	Version    uint32   `json:"version"`
	Operations []change `json:"operations"`
	// Written is when the times to live of the operations have begun. Journals of earlier releases lack it.
	Written time.Time `json:"written,omitzero"`
}

// change is an operation in a journal. Keys and values can have any bytes.
type change struct {
	Type        string            `json:"type"`
	Key         []byte            `json:"key"`
	Value       []byte            `json:"value,omitempty"`
	JSON        bool              `json:"json,omitempty"`
	ContentType string            `json:"contentType,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
}

// journalOf returns the key for the journal of an actor, or "" if all keys of the actor are in one slot.
func journalOf(store state.ActorStore, actorType, id string) string {
	if suffix := store.SlotSuffix(actorType, id, journalKey, OwnerKey); suffix != "" {
		return journalKey + suffix
	}
	return ""
}

// encodeJournal refuses what the store would refuse, because every later activation would fail on it.
func encodeJournal(operations []state.Operation) ([]byte, error) {
	j := journal{Version: journalVersion, Operations: make([]change, len(operations)), Written: time.Now().UTC()}
	for i := range operations {
		o := &operations[i]
		if o.ETag != "" || o.Concurrency != "" {
			return nil, fmt.Errorf("%w: the operation on %.100q has a condition, and the transaction has keys in several hash slots", ErrInvalid, o.Key)
		}
		j.Operations[i] = change{Type: o.Type, Key: []byte(o.Key)}
		if o.Type == remove {
			continue
		}
		if _, err := utils.ParseTTL(o.Metadata); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if o.JSON && len(o.Value) > 0 && !json.Valid(o.Value) {
			return nil, fmt.Errorf("%w: the value of %.100q is not JSON", ErrInvalid, o.Key)
		}
		j.Operations[i] = change{Type: o.Type, Key: []byte(o.Key), Value: o.Value, JSON: o.JSON, ContentType: o.ContentType, Metadata: o.Metadata}
	}
	return json.Marshal(j)
}

// readJournal returns the journal that the owner key names. It has no operations if there is none.
func (s *Store) readJournal(ctx context.Context, actorType, id string, o owner) ([]state.Operation, error) {
	if o.Journal == "" {
		return nil, nil
	}
	item, err := s.backend.GetActorKey(ctx, actorType, id, string(o.Journal))
	if err != nil || len(item.Data) == 0 {
		return nil, err
	}
	var j journal
	if err := json.Unmarshal(item.Data, &j); err != nil || j.Version != journalVersion {
		return nil, fmt.Errorf("the key %.200q of actor %s/%s is damaged, or a newer sidecar has written it: upgrade this one, or delete the key", o.Journal, actorType, id)
	}
	operations := make([]state.Operation, len(j.Operations))
	for i, c := range j.Operations {
		operations[i] = state.Operation{Type: c.Type, SaveRequest: state.SaveRequest{
			Key: string(c.Key), Value: c.Value, JSON: c.JSON, ContentType: c.ContentType, Condition: state.Condition{Metadata: c.Metadata},
		}}
		if !j.Written.IsZero() {
			age(&operations[i], time.Since(j.Written))
		}
	}
	return operations, nil
}

// age subtracts the time that an operation has spent in a journal from its time to live. If none is left, the operation
// becomes a delete.
func age(o *state.Operation, spent time.Duration) {
	ttl, _ := utils.ParseTTL(o.Metadata) // encodeJournal has checked it
	if ttl == nil || *ttl <= 0 {
		return
	}
	left := *ttl - int(max(spent, 0)/time.Second)
	if left <= 0 {
		*o = state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: o.Key}}
		return
	}
	o.Metadata[utils.MetadataTTLKey] = strconv.Itoa(left)
}

// commitJournal executes a transaction of several parts. s must be locked, and own the actor.
func (s *State) commitJournal(ctx context.Context, operations []state.Operation, parts []part) error {
	store, err := s.store.backend.ActorStore()
	if err != nil {
		return err
	}
	value, err := encodeJournal(operations)
	if err != nil {
		return err
	}
	key := journalOf(store, s.actorType, s.id)
	if err := s.commit(ctx, key, []state.Operation{lasting(key, value)}); err != nil {
		return err
	}
	s.unfinished = true
	// The transaction is committed already. After an error, the app would apply its change a second time.
	_ = s.finish(ctx, key, parts)
	return nil
}

// replayJournal finishes the transaction that an earlier call or activation has committed. s must be locked.
func (s *State) replayJournal(ctx context.Context) error {
	o, err := s.readOwn(ctx)
	if err != nil {
		return err
	}
	if o.Journal == "" {
		s.unfinished = false
		return nil
	}
	operations, err := s.store.readJournal(ctx, s.actorType, s.id, o)
	if err != nil {
		return err
	}
	parts, err := s.bySlot(operations)
	if err != nil {
		return err
	}
	return s.finish(ctx, string(o.Journal), parts)
}

// finish writes the parts of a journal to their keys, and deletes it.
func (s *State) finish(ctx context.Context, key string, parts []part) error {
	if err := s.writeSlots(ctx, parts); err != nil {
		return err
	}
	last := []state.Operation{{Type: remove, SaveRequest: state.SaveRequest{Key: key}}}
	for _, p := range parts {
		if p.slot == nil {
			last = append(last, p.operations...)
		}
	}
	err := s.commit(ctx, "", last)
	s.unfinished = err != nil
	return err
}

// fromJournal returns the value that a transaction has committed, if that may not have reached the key.
func (s *Store) fromJournal(ctx context.Context, actorType, id, key string) (item state.Item, found bool, err error) {
	store, err := s.backend.ActorStore()
	if err != nil || journalOf(store, actorType, id) == "" {
		return item, false, err
	}
	o, err := s.readOwner(ctx, actorType, id)
	if err != nil {
		return item, false, err
	}
	operations, err := s.readJournal(ctx, actorType, id, o)
	for _, operation := range slices.Backward(operations) {
		if operation.Key == key {
			return state.Item{Key: key, Data: operation.Value}, true, nil
		}
	}
	return item, false, err
}
