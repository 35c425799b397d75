package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// bulkGet is the BulkGet of a driver.
type bulkGet func(context.Context, []contrib.GetRequest, contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error)

// ReadAll reads the keys in batches. It fails as soon as the values have more than maxSize bytes.
func (s *Store) ReadAll(ctx context.Context, get bulkGet, requests []contrib.GetRequest, parallelism, maxSize int) (all []contrib.BulkGetResponse, failure error) {
	parallel := s.Can.Batches.Parallel
	if parallelism < 1 {
		parallelism = DefaultParallelism
	} else if s.Can.Batches.Reads == 1 {
		parallel = parallelism
	}
	var mu sync.Mutex
	size := 0
	parts := driver.CutBatches(requests, s.Can.Batches.Reads, s.Can.Batches.Bytes, func(r *contrib.GetRequest) int { return len(r.Key) })
	driver.EachBatch(parts, parallel, func(part []contrib.GetRequest) bool {
		responses, err := outbound.Call(ctx, s.Target, opBulkGet, func(ctx context.Context) ([]contrib.BulkGetResponse, error) {
			// Some drivers need time for each unused unit of parallelism.
			return get(ctx, part, contrib.BulkGetOpts{Parallelism: min(parallelism, len(part))})
		})
		mu.Lock()
		defer mu.Unlock()
		all = append(all, responses...)
		for _, r := range responses {
			size += len(r.Data)
		}
		switch {
		case err != nil:
			failure = stateerr.BulkGet(s.Name, err)
		case size > maxSize:
			failure = stateerr.BulkSize(s.Name, MaxBulkSize)
		}
		return failure == nil
	})
	return all, failure
}

// write is a request that changes a key.
type write interface {
	contrib.SetRequest | contrib.DeleteRequest
	GetKey() string
}

func sizeOf[R write](r *R) int {
	size := len((*r).GetKey())
	if set, ok := any(r).(*contrib.SetRequest); ok {
		data, _ := set.Value.([]byte)
		text, _ := set.Value.(json.RawMessage)
		size += len(data) + len(text)
	}
	return size
}

// WriteAll writes the requests in batches, and those of one key in their order. It continues after an error, unless the
// store does not respond. It returns the requests that have failed.
func WriteAll[R write](ctx context.Context, s *Store, operation int, requests []R, send func(context.Context, []R) error) ([]R, error) {
	if len(requests) == 1 {
		return requests, DoWrite(ctx, s.Target, operation, func(ctx context.Context) error { return send(ctx, requests) })
	}
	var mu sync.Mutex
	var failed []R
	var errs []error
	unsent := len(requests)
	sendPart := func(part []R) bool {
		rest, err := writePart(ctx, s.Target, operation, part, send)
		mu.Lock()
		defer mu.Unlock()
		unsent -= len(part)
		if err != nil {
			failed = append(failed, rest...)
			errs = append(errs, err)
		}
		return !Unanswered(err) && !errors.Is(err, admission.ErrBusy) && ctx.Err() == nil
	}
	for _, round := range driver.BatchRounds(requests) {
		if !driver.EachBatch(driver.CutBatches(round, s.Can.Batches.Writes, s.Can.Batches.Bytes, sizeOf), s.Can.Batches.Parallel, sendPart) {
			break
		}
	}
	if unsent > 0 {
		errs = append(errs, ctx.Err(), fmt.Errorf("%d of %d entries were not sent", unsent, len(requests)))
	}
	if len(errs) == 0 {
		return nil, nil
	}
	return failed, bulkError{errors.Join(errs...)}
}

// bulkError has the errors of a bulk write. Its message names equal errors once, because drivers return one for each entry.
type bulkError struct{ all error }

func (e bulkError) Unwrap() error { return e.all }

func (e bulkError) Error() string {
	var lines []string
	counts := make(map[string]int)
	for line := range strings.SplitSeq(e.all.Error(), "\n") {
		if counts[line] == 0 {
			lines = append(lines, line)
		}
		counts[line]++
	}
	for i, line := range lines {
		if counts[line] > 1 {
			lines[i] = fmt.Sprintf("%s (%d times)", line, counts[line])
		}
	}
	return strings.Join(lines, "\n")
}

// writePart writes one batch. After an error, it returns the requests that failed. Declared retries repeat only these,
// because the etags of the others have changed.
func writePart[R write](ctx context.Context, t *outbound.Target, operation int, requests []R, send func(context.Context, []R) error) ([]R, error) {
	var rest atomic.Pointer[[]R] // atomic, because an attempt that timed out can still run during the next one
	rest.Store(&requests)
	err := DoWrite(ctx, t, operation, func(ctx context.Context) error {
		tried := *rest.Load()
		err := send(ctx, tried)
		if keys := failedKeys(err); len(keys) > 0 { // otherwise, the error does not say what failed
			if left := slices.DeleteFunc(slices.Clone(tried), func(r R) bool { return !keys[r.GetKey()] }); len(left) > 0 {
				rest.Store(&left)
			}
		}
		return err
	})
	return *rest.Load(), err
}

// failedKeys returns the keys that a bulk write could not write, or nil if the error does not name them.
func failedKeys(err error) map[string]bool {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return nil
	}
	keys := make(map[string]bool)
	for _, e := range joined.Unwrap() {
		var keyed contrib.BulkStoreError
		if !errors.As(e, &keyed) {
			return nil
		}
		keys[keyed.Key()] = true
	}
	return keys
}

// DefaultParallelism is how many keys of a batch a driver may read or write at the same time, if it sends them
// one by one.
const DefaultParallelism = 10

// MaxBulkSize limits the size of all values in a bulk response, in bytes. A request can
// name the same large value many times.
const MaxBulkSize = 64 << 20
