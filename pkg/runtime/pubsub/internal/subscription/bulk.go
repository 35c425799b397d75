package subscription

import (
	"cmp"
	"time"
)

// The defaults of a subscription with bulkSubscribe.
const (
	defaultBatch = 100
	DefaultWait  = time.Second
	// MaxBatch limits the batch size that a subscription can request.
	MaxBatch = 10_000
)

// BatchSize returns how many events the subscription wants in one request.
func (s *Subscription) BatchSize() int {
	return min(max(cmp.Or(s.BulkSubscribe.MaxMessagesCount, defaultBatch), 1), MaxBatch)
}

// BatchWait returns how long the subscription lets an event wait for others.
func (s *Subscription) BatchWait() time.Duration {
	return cmp.Or(time.Duration(s.BulkSubscribe.MaxAwaitDurationMs)*time.Millisecond, DefaultWait)
}
