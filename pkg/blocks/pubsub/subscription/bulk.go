package subscription

import (
	"cmp"
	"time"
)

// These constants are the defaults and the limit for the batches of a subscription with bulkSubscribe.
const (
	defaultBatch = 100
	DefaultWait  = time.Second
	// MaxBatch limits the batch size that a subscription can request.
	MaxBatch = 10_000
)

// BatchSize returns the most events that a bulk subscription gets in one request: its maxMessagesCount, which defaults
// to 100 and is capped at MaxBatch.
func (s *Subscription) BatchSize() int {
	return min(max(cmp.Or(s.BulkSubscribe.MaxMessagesCount, defaultBatch), 1), MaxBatch)
}

// BatchWait returns how long a bulk subscription waits for a batch to fill: its maxAwaitDurationMs, by default 1 s.
func (s *Subscription) BatchWait() time.Duration {
	return cmp.Or(time.Duration(s.BulkSubscribe.MaxAwaitDurationMs)*time.Millisecond, DefaultWait)
}
