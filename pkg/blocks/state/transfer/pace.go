package transfer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// This file adapts a transfer to a server that is slow, or that throttles. All calls of a transfer can be repeated.

const (
	// callTimeout replaces a shorter timeout of the component, which is meant for the app's small requests.
	callTimeout = time.Minute
	// throttleRetries is how often a call that may be throttled is repeated. The pauses add up to about five minutes.
	throttleRetries = 40
	// briefRetries replaces it where a failure has another remedy. The pauses add up to about two seconds.
	briefRetries = 4
	// partDivisor divides the size of parts after a failure, so that four failures lead from a whole batch to one row.
	partDivisor = 8
)

// mayPass reports whether a pause could help. Services report throttling in many ways, such as by a timeout of their own,
// and a bulk read has only the text of a key's error. So it is true of all failures of the server but silence.
func mayPass(err error) bool {
	return !errclass.Of(err).BlamesCaller() && !errors.Is(err, outbound.ErrTimeout)
}

// patient returns the store with the timeout and the retries of a transfer. A declared timeout still replaces that timeout,
// and declared retries come first. The number of calls in flight is limited, so each pause lowers the rate.
func patient(s *store.Store, retries int) *store.Store {
	if s.Can.Unthrottled {
		retries = min(retries, briefRetries)
	}
	target := *s.Target
	target.Timeout = max(target.Timeout, callTimeout)
	target.Retry = resiliency.Policy{MaxRetries: retries, Wait: resiliency.Persistent.Wait, Retryable: mayPass}
	view := *s
	view.Target = &target
	return &view
}

// partSize is how many rows of a batch go to a store at once. The zero value means all. It is safe for concurrent use.
type partSize struct{ rows atomic.Int64 }

// inParts calls do for consecutive parts of the rows, and repeats a failed part in smaller ones. That gets below a timeout
// of the server or of a policy, and finds the row that a server refuses. With an error, it returns the first row that
// is not done.
func inParts[R any](ctx context.Context, s *store.Store, size *partSize, rows []R, do func(*store.Store, []R) error) (failed R, _ error) {
	size.rows.CompareAndSwap(0, stateapi.MaxBatchRows)
	for len(rows) > 0 {
		limit := size.rows.Load()
		n := min(limit, int64(len(rows)))
		retries := briefRetries
		if n == 1 {
			retries = throttleRetries
		}
		switch err := do(patient(s, retries), rows[:n]); {
		case err == nil:
			rows = rows[n:]
			size.rows.CompareAndSwap(limit, min(limit+n/(4*partDivisor)+1, stateapi.MaxBatchRows))
		case n == 1 || ctx.Err() != nil:
			return rows[0], err
		default:
			size.rows.Store(max(n/partDivisor, 1))
		}
	}
	return failed, nil
}

// keepingExpiry returns Store.SetAll for the writes of rows. It computes each time to live when the write is sent, which
// for a throttled store can be minutes after the batch has arrived.
func keepingExpiry(s *store.Store, rows []driver.Row) func(context.Context, []contrib.SetRequest) error {
	type place struct{ key, partition string }
	expiring := make(map[place]*driver.Row)
	for i := range rows {
		if row := &rows[i]; !row.Expires.IsZero() {
			expiring[place{row.Key, row.Partition}] = row
		}
	}
	return func(ctx context.Context, sets []contrib.SetRequest) error {
		sets = slices.Clone(sets) // an attempt that timed out can still read them
		for i := range sets {
			if row := expiring[place{sets[i].Key, sets[i].Metadata["partitionKey"]}]; row != nil {
				sets[i].Metadata = maps.Clone(sets[i].Metadata)
				sets[i].Metadata["ttlInSeconds"] = strconv.Itoa(*row.TTL())
			}
		}
		return s.SetAll(ctx, sets)
	}
}
