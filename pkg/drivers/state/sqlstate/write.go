// Package sqlstate has what the state stores for PostgreSQL and MySQL share: how requests become batches of writes,
// and the form of their rows.
package sqlstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Write saves or deletes one key.
type Write struct {
	Key    string
	Delete bool
	// Value is JSON, unless Binary is set.
	Value  []byte
	Binary bool
	// ETag is that which the key must have, or "".
	ETag string
	// Expected is the value that a save with an ETag must find, or "". A table whose ETags never repeat may ignore it.
	Expected string
	// Create says that the key must have no value.
	Create bool
	// TTL is in seconds. It is nil if the value never expires.
	TTL *int
	// NewETag is not nil for the fence of a transaction of Sharer. Server.Commit stores the key's new ETag there.
	NewETag *string
	// Entry goes into the index of workflow instances with a fence, if it is not nil.
	Entry *instanceindex.Update

	// Guarded says that a conflict must roll the transaction back. Sharer sets it.
	Guarded bool
	// Call numbers the calls that share a transaction of Sharer.
	Call  int
	index int // among the writes of that call
}

// Conditional reports whether the write can have a conflict.
func (w *Write) Conditional() bool { return w.ETag != "" || w.Create }

// Table is the driver's part of a Writer, which calls it concurrently.
type Table interface {
	// Check returns an error for a write that cannot succeed. It may bring the ETag into the table's form.
	Check(ctx context.Context, w *Write) error
	// Execute applies the writes in one transaction, and returns the indexes of those whose condition is not met. If
	// allOrNone is set, it returns ErrConflict in their place and applies nothing. Only then may a key come twice.
	Execute(ctx context.Context, writes []Write, allOrNone bool) (conflicts []int, err error)
	// Aborted reports whether the server has rolled the transaction back because of another one.
	Aborted(err error) bool
	// Refused reports whether the server has rolled the transaction back because of the data of one write.
	Refused(err error) bool
}

// ErrConflict says that the condition of a write is not met.
var ErrConflict error = state.NewETagError(state.ETagMismatch, nil)

// Writer has the methods of a state store that write. It never sends a write again that may have been applied.
type Writer struct{ Table Table }

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (Writer) ReportsConflicts() {}

// Set implements state.Store.
func (w Writer) Set(ctx context.Context, r *state.SetRequest) error {
	return w.Multi(ctx, &state.TransactionalStateRequest{Operations: []state.TransactionalStateOperation{*r}})
}

// Delete implements state.Store.
func (w Writer) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return w.Multi(ctx, &state.TransactionalStateRequest{Operations: []state.TransactionalStateOperation{*r}})
}

// Multi implements state.TransactionalStore.
func (w Writer) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	if len(r.Operations) == 0 {
		return nil
	}
	writes, err := w.prepareAll(ctx, r.Operations)
	if err != nil {
		return err
	}
	_, err = w.execute(ctx, writes, true)
	return err
}

// BulkSet implements state.BulkStore.
func (w Writer) BulkSet(ctx context.Context, r []state.SetRequest, _ state.BulkStoreOpts) error {
	return bulk(ctx, w, r)
}

// BulkDelete implements state.BulkStore.
func (w Writer) BulkDelete(ctx context.Context, r []state.DeleteRequest, _ state.BulkStoreOpts) error {
	return bulk(ctx, w, r)
}

// SaveAll applies unconditional writes in one transaction.
func (w Writer) SaveAll(ctx context.Context, writes []Write) error {
	_, err := w.execute(ctx, writes, true)
	return err
}

func bulk[R state.TransactionalStateOperation](ctx context.Context, w Writer, requests []R) error {
	var errs []error
	for _, round := range driver.BatchRounds(requests) {
		writes := make([]Write, 0, len(round))
		for _, r := range round {
			write, err := w.Prepare(ctx, r)
			if err != nil {
				errs = append(errs, state.NewBulkStoreError(r.GetKey(), err))
				continue
			}
			writes = append(writes, write)
		}
		failed, err := w.executeEach(ctx, writes)
		if err != nil {
			return err
		}
		errs = append(errs, failed...)
	}
	return errors.Join(errs...)
}

// executeEach returns an error for each write that has failed, or err if it cannot tell. If the server refuses the data
// of a write, it halves the batch until that write is alone.
func (w Writer) executeEach(ctx context.Context, writes []Write) (failed []error, err error) {
	if len(writes) == 0 {
		return nil, nil
	}
	conflicts, err := w.execute(ctx, writes, false)
	switch {
	case err == nil:
		for _, i := range conflicts {
			failed = append(failed, state.NewBulkStoreError(writes[i].Key, ErrConflict))
		}
		return failed, nil
	case !w.Table.Refused(err):
		return nil, err
	case len(writes) == 1:
		return []error{state.NewBulkStoreError(writes[0].Key, err)}, nil
	}
	for half := range slices.Chunk(writes, (len(writes)+1)/2) {
		more, err := w.executeEach(ctx, half)
		if err != nil {
			return nil, err
		}
		failed = append(failed, more...)
	}
	return failed, nil
}

// sortForLocks puts the fences first, and otherwise sorts by key, because transactions that lock their rows in the same
// order cannot deadlock.
func sortForLocks(writes []Write) {
	slices.SortStableFunc(writes, func(a, b Write) int {
		switch {
		case a.NewETag != nil && b.NewETag == nil:
			return -1
		case a.NewETag == nil && b.NewETag != nil:
			return 1
		}
		return strings.Compare(a.Key, b.Key)
	})
}

// execute sorts the writes. It retries after a deadlock with another writer, or a serialization failure.
func (w Writer) execute(ctx context.Context, writes []Write, allOrNone bool) ([]int, error) {
	const attempts = 20
	sortForLocks(writes)
	for attempt := 1; ; attempt++ {
		conflicts, err := w.Table.Execute(ctx, writes, allOrNone)
		if err == nil || attempt == attempts || !w.Table.Aborted(err) {
			return conflicts, err
		}
		if !backoff.Sleep(ctx, backoff.Jitter(time.Duration(attempt*attempt)*time.Millisecond)) {
			return nil, err
		}
	}
}

func (w Writer) prepareAll(ctx context.Context, operations []state.TransactionalStateOperation) (writes []Write, err error) {
	writes = make([]Write, len(operations))
	for i, o := range operations {
		if writes[i], err = w.Prepare(ctx, o); err != nil {
			return nil, err
		}
	}
	return writes, nil
}

// Prepare returns the checked write for an operation.
func (w Writer) Prepare(ctx context.Context, o state.TransactionalStateOperation) (write Write, err error) {
	var etag *string
	switch r := o.(type) {
	case state.SetRequest:
		etag = r.ETag
		write, err = toSave(&r)
	case state.DeleteRequest:
		etag = r.ETag
		write = Write{Key: r.Key, Delete: true, Entry: instanceindex.UpdateOf(r.Key, r.Metadata)}
	default:
		err = fmt.Errorf("unsupported operation: %s", o.Operation())
	}
	if err != nil {
		return Write{}, err
	}
	if write.Key == "" {
		return Write{}, errors.New("the key is empty")
	}
	if etag != nil {
		write.ETag = *etag
	}
	err = w.Table.Check(ctx, &write)
	return write, err
}

func toSave(r *state.SetRequest) (w Write, err error) {
	if err := state.CheckRequestOptions(r.Options); err != nil {
		return Write{}, err
	}
	w = Write{Key: r.Key, Create: !r.HasETag() && r.Options.Concurrency == state.FirstWrite, Entry: instanceindex.UpdateOf(r.Key, r.Metadata)}
	w.Expected = r.Metadata[stateapi.ExpectedValue]
	if w.TTL, err = utils.ParseTTL(r.Metadata); err != nil {
		return Write{}, fmt.Errorf("error parsing TTL: %w", err)
	}
	if w.TTL != nil && *w.TTL <= 0 {
		w.TTL = nil
	}
	if w.Value, w.Binary = r.Value.([]byte); !w.Binary {
		w.Value, err = json.Marshal(r.Value)
	}
	if w.Value == nil { // the clients would send NULL
		w.Value = []byte{}
	}
	return w, err
}
