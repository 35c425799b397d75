package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Condition has the options of a write.
type Condition struct {
	// ETag is the version that the stored value must have. Empty means any. A save with "-1" fails if the
	// key has a value.
	ETag string
	// Concurrency is "first-write", "last-write" or "". With first-write and no ETag,
	// the write fails if the key has a value. With last-write, ETag is ignored.
	Concurrency string
	// Consistency is "eventual", "strong" or "", which means the store's default.
	Consistency string
	// Metadata is passed to the driver, such as ttlInSeconds.
	Metadata map[string]string
}

// SaveRequest sets the value of a key.
type SaveRequest struct {
	Key string
	// Value must not be changed after the call.
	Value []byte
	// JSON is true if Value is JSON. The store may then change its format, for queries. Other values are stored
	// unchanged.
	JSON bool
	// ContentType is passed to the driver. It may be empty.
	ContentType string
	Condition
}

// Operation is one step of a transaction.
type Operation struct {
	// Type is "upsert" or "delete". A delete ignores Value, JSON and ContentType.
	Type string
	SaveRequest
	// NewETag marks a transaction's first operation as its fence, if it is not nil. That operation must have a condition,
	// and transactions with fences of different keys must share no key. After a fence's upsert has succeeded, NewETag
	// gets the ETag of the key, if the driver is a FencedWriter.
	NewETag *string
}

// Save writes values. If one write fails, the others can still succeed.
func (s *Store) Save(ctx context.Context, requests []SaveRequest) error {
	sets := make([]contrib.SetRequest, len(requests))
	for i := range requests {
		if requests[i].Key == "" {
			return stateerr.EmptyKeyToSave(s.Name)
		}
		key, err := s.DriverKey(requests[i].Key)
		if err != nil {
			return err
		}
		if err := s.checkSave(&requests[i].Condition); err != nil {
			return err
		}
		if sets[i], err = s.setRequest(key, &requests[i]); err != nil {
			return stateerr.Save(s.Name, err)
		}
	}
	if len(sets) == 0 {
		return nil
	}
	unsaved, err := WriteAll(ctx, s, OpSet, sets, s.SetAll)
	if err != nil {
		return stateerr.Save(s.Name, s.explain(ctx, unsaved, err))
	}
	return nil
}

// SetAll sends one batch to the driver.
func (s *Store) SetAll(ctx context.Context, sets []contrib.SetRequest) error {
	if len(sets) == 1 {
		return s.Driver.Set(ctx, &sets[0])
	}
	return s.Driver.BulkSet(ctx, sets, contrib.BulkStoreOpts{Parallelism: DefaultParallelism})
}

// Transact executes all operations or none. It publishes no events.
func (s *Store) Transact(ctx context.Context, operations []Operation, metadata map[string]string) (err error) {
	if s.Can.Transactional == nil {
		return stateerr.NoTransactions(s.Name)
	}
	if s.Can.MaxOperations > 0 && len(operations) > s.Can.MaxOperations {
		return stateerr.TooMany(s.Name, len(operations), s.Can.MaxOperations)
	}
	steps := make([]contrib.TransactionalStateOperation, len(operations))
	for i := range operations {
		o := &operations[i]
		key := s.Prefix
		if o.Key != "" { // Dapr allows an empty key in a transaction
			key, err = s.DriverKey(o.Key)
		} else {
			err = s.checkKey(key)
		}
		if err != nil {
			return err
		}
		switch contrib.OperationType(o.Type) {
		case contrib.OperationUpsert:
			if err := s.checkSave(&o.Condition); err != nil {
				return err
			}
			steps[i], err = s.setRequest(key, &o.SaveRequest)
		case contrib.OperationDelete:
			if err := s.CheckETag(&o.Condition); err != nil {
				return err
			}
			steps[i], err = DriverDelete(key, &o.Condition)
		default:
			return stateerr.UnknownOperation(o.Type)
		}
		if err != nil {
			return stateerr.Transaction(s.Name, err)
		}
	}
	if len(steps) == 0 {
		return nil
	}

	if s.Can.FencedWriter != nil && operations[0].NewETag != nil {
		err = s.transactFenced(ctx, steps, operations[0].NewETag)
	} else {
		err = DoWrite(ctx, s.Target, opTransaction, func(ctx context.Context) error {
			return s.Can.Transactional.Multi(ctx, &contrib.TransactionalStateRequest{Operations: steps, Metadata: metadata})
		})
	}
	if err != nil {
		return stateerr.Transaction(s.Name, err)
	}
	return nil
}

func (s *Store) transactFenced(ctx context.Context, steps []contrib.TransactionalStateOperation, newETag *string) error {
	var written atomic.Pointer[string] // an attempt that timed out can still run
	err := DoWrite(ctx, s.Target, opTransaction, func(ctx context.Context) error {
		etag, err := s.Can.FencedWriter.MultiFenced(ctx, steps)
		if err == nil {
			written.Store(&etag)
		}
		return err
	})
	if err == nil {
		*newETag = *written.Load()
	}
	return err
}

// noVersion is the etag with which apps create a key only if it is missing. No value has it, and Dapr's drivers for
// Redis, MongoDB, Cosmos DB and Table Storage accept any etag for a missing key.
const noVersion = "-1"

func (s *Store) setRequest(key string, r *SaveRequest) (contrib.SetRequest, error) {
	set := contrib.SetRequest{
		Key:      key,
		ETag:     r.etag(),
		Metadata: s.lifetime(r.Metadata),
		Options:  contrib.SetStateOption{Concurrency: r.Concurrency, Consistency: r.Consistency},
	}
	if set.HasETag() && r.ETag == noVersion {
		set.ETag, set.Options.Concurrency = nil, cmp.Or(r.Concurrency, contrib.FirstWrite)
	}
	if r.ContentType != "" {
		set.ContentType = &r.ContentType
	}
	switch {
	case s.Cipher != nil:
		set.Value = s.Cipher.Encrypt(r.Value)
	case r.JSON:
		set.Value = json.RawMessage(r.Value)
	case r.Value == nil: // SQL drivers would write NULL
		set.Value = []byte{}
	default:
		set.Value = r.Value
	}
	return set, contrib.CheckRequestOptions(set.Options) // some drivers do not check them
}

// checkSave refuses a save with an option that the driver would ignore. Two callers could both win a first-write.
func (s *Store) checkSave(c *Condition) error {
	if c.Concurrency == contrib.FirstWrite && !s.Can.Has(contrib.FeatureETag) {
		return stateerr.NoETags(s.Name)
	}
	return cmp.Or(s.CheckETag(c), s.checkTTL(c.Metadata))
}

// CheckETag refuses a write with an ETag that the driver would ignore.
func (s *Store) CheckETag(c *Condition) error {
	if c.etag() != nil && !s.Can.Has(contrib.FeatureETag) {
		return stateerr.NoETags(s.Name)
	}
	return nil
}

// DriverDelete returns the driver's request to delete a whole key. It fails if an option is invalid.
func DriverDelete(key string, c *Condition) (contrib.DeleteRequest, error) {
	r := contrib.DeleteRequest{
		Key:      key,
		ETag:     c.etag(),
		Metadata: c.Metadata,
		Options:  contrib.DeleteStateOption{Concurrency: c.Concurrency, Consistency: c.Consistency},
	}
	return r, contrib.CheckRequestOptions(r.Options)
}

func (c *Condition) etag() *string {
	if c.ETag == "" || c.Concurrency == contrib.LastWrite {
		return nil
	}
	return &c.ETag
}

// Unanswered reports whether err may mean that no response arrived. In that case, the database may have executed the
// write.
func Unanswered(err error) bool {
	cutOff := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(net.Error))
	return cutOff || errors.Is(err, outbound.ErrTimeout) || errors.Is(err, driver.ErrUnconfirmed)
}

// DoWrite is outbound.Do for a write. If a declared retry finds a conflict, the previous attempt may have caused it.
// That holds even after a refused connection, which may have been only the last of a client's own attempts.
func DoWrite(ctx context.Context, t *outbound.Target, operation int, write func(context.Context) error) error {
	var sent, responded atomic.Int32 // an attempt that timed out can still run
	err := outbound.Do(ctx, t, operation, func(ctx context.Context) error {
		sent.Add(1)
		err := write(ctx)
		if ctx.Err() == nil && !Unanswered(err) {
			responded.Add(1)
		}
		return err
	})
	if err == nil || sent.Load() < 2 {
		return err
	}
	err = driver.ReplaceUnconfirmed(err)
	if responded.Load() < sent.Load() && !Unanswered(err) { // some drivers have no ETagError for a first-write
		return fmt.Errorf("%w: an earlier attempt got no response: %w", err, driver.ErrUnconfirmed)
	}
	return err
}

// explain returns an ETagError if a first-write failed because the key has a value.
// Many drivers return some other error then, and the app could not know why the
// write failed. If the write may have succeeded, the value may be its own, and that is no conflict.
func (s *Store) explain(ctx context.Context, unsaved []contrib.SetRequest, err error) error {
	var etag *contrib.ETagError
	if s.Can.ReportsConflicts || errors.As(err, &etag) || Unanswered(err) {
		return err
	}
	for _, set := range unsaved {
		if set.Options.Concurrency != contrib.FirstWrite || set.HasETag() {
			continue
		}
		got, getErr := outbound.Call(ctx, s.Target, OpGet, func(ctx context.Context) (*contrib.GetResponse, error) {
			return s.Driver.Get(ctx, &contrib.GetRequest{Key: set.Key, Metadata: set.Metadata})
		})
		switch {
		case getErr != nil:
			return err // the store has another problem, and each read could take as long
		case got != nil && len(got.Data) > 0:
			return contrib.NewETagError(contrib.ETagMismatch, err)
		}
	}
	return err
}
