package sqlite

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error { return s.transact(ctx, *r) }

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error { return s.transact(ctx, *r) }

// BulkSet implements state.BulkStore.
func (s *Store) BulkSet(ctx context.Context, r []state.SetRequest, _ state.BulkStoreOpts) error {
	return writeEach(ctx, s, r, setOperation)
}

// BulkDelete implements state.BulkStore.
func (s *Store) BulkDelete(ctx context.Context, r []state.DeleteRequest, _ state.BulkStoreOpts) error {
	return writeEach(ctx, s, r, deleteOperation)
}

// BatchLimits implements driver.BatchLimiter. A batch is one transaction.
func (*Store) BatchLimits() driver.BatchLimits {
	return driver.BatchLimits{Writes: maxGroupOperations, Bytes: maxGroupBytes}
}

// writeEach executes the requests in one commit. Each has its own result.
func writeEach[R state.StateRequest](ctx context.Context, s *Store, requests []R, encode func(*R) (operation, error)) error {
	var errs []error
	var keys []string
	var group []*write
	for i, r := range requests {
		o, err := encode(&requests[i])
		if err != nil {
			errs = append(errs, state.NewBulkStoreError(r.GetKey(), err))
			continue
		}
		keys = append(keys, r.GetKey())
		group = append(group, &write{ctx: ctx, operations: []operation{o}, done: make(chan error, 1)})
	}
	if len(group) == 0 {
		return errors.Join(errs...)
	}
	if err := acquire(ctx, s.writer); err != nil {
		return err
	}
	s.lead(group...)
	for i, w := range group {
		if err := <-w.done; err != nil {
			errs = append(errs, state.NewBulkStoreError(keys[i], err))
		}
	}
	return errors.Join(errs...)
}

// Multi implements state.TransactionalStore.
func (s *Store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	return s.transact(ctx, r.Operations...)
}

// transact checks and encodes the requests before it waits for its turn, so that no other write waits for that.
func (s *Store) transact(ctx context.Context, requests ...state.TransactionalStateOperation) (err error) {
	operations := make([]operation, 0, len(requests))
	var entries []operation // they follow all writes, whose triggers mark them
	for _, request := range requests {
		var next operation
		switch r := request.(type) {
		case state.SetRequest:
			next, err = setOperation(&r)
		case state.DeleteRequest:
			next, err = deleteOperation(&r)
		default:
			err = fmt.Errorf("unsupported operation: %s", request.Operation())
		}
		if err != nil {
			return err
		}
		operations = append(operations, next)
		if update := instanceindex.UpdateOf(request.GetKey(), request.GetMetadata()); update != nil {
			more, err := s.entryOperations(ctx, update)
			if err != nil {
				return err
			}
			entries = append(entries, more...)
		}
	}
	return s.write(ctx, append(operations, entries...))
}

// operation is one run of a prepared statement.
type operation struct {
	statement int
	arguments []any
	size      int // of the value, in bytes
}

// conditional reports whether it is a conflict if the operation changes no row.
func (o operation) conditional() bool {
	return o.statement == insertRow || o.statement == updateRow || o.statement == deleteVersion
}

func setOperation(r *state.SetRequest) (o operation, err error) {
	if err := state.CheckRequestOptions(r.Options); err != nil {
		return o, err
	}
	if r.Key == "" {
		return o, errors.New("missing key in set option")
	}
	var lifetime any
	switch ttl, err := utils.ParseTTL(r.Metadata); {
	case err != nil:
		return o, fmt.Errorf("error parsing TTL: %w", err)
	case ttl != nil && *ttl > 0:
		lifetime = fmt.Sprintf("+%d seconds", *ttl)
	}
	value, binary := r.Value.([]byte)
	if binary {
		value = base64.StdEncoding.AppendEncode(nil, value)
	} else if value, err = json.Marshal(r.Value); err != nil {
		return o, err
	}
	statement, etag := upsertRow, ""
	switch {
	case r.HasETag():
		statement, etag = updateRow, seededETag(*r.ETag, r.Metadata)
	case r.Options.Concurrency == state.FirstWrite:
		statement, etag = insertRow, seededETag("", r.Metadata)
	}
	o = operation{statement, []any{string(value), binary, cmp.Or(etag, uuid.NewString()), lifetime, r.Key}, len(value)}
	if statement == updateRow {
		o.arguments = append(o.arguments, *r.ETag)
	}
	return o, nil
}

func deleteOperation(r *state.DeleteRequest) (o operation, err error) {
	switch err := state.CheckRequestOptions(r.Options); {
	case err != nil:
		return o, err
	case r.Key == "":
		return o, errors.New("missing key in delete operation")
	case r.HasETag():
		return operation{statement: deleteVersion, arguments: []any{r.Key, *r.ETag}}, nil
	}
	return operation{statement: deleteRow, arguments: []any{r.Key}}, nil
}
