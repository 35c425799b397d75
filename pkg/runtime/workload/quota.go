package workload

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// quota is what the scheduler has said about the namespace at some time.
type quota struct {
	full string
	at   time.Time
	// replaced is closed when there is a newer one.
	replaced chan struct{}
}

func (t *Tracker) setQuota(full string) {
	close(t.quota.Swap(&quota{full: full, at: time.Now(), replaced: make(chan struct{})}).replaced)
}

// Full returns why the namespace may start no new workflow instance, or "". If the last response of the scheduler is
// older than a second, it asks again. Without a response, the namespace has room.
func (t *Tracker) Full(ctx context.Context) string {
	if t == nil {
		return ""
	}
	last := t.quota.Load()
	if time.Since(last.at) < interval {
		return last.full
	}
	goroutine.Wake(t.asked)
	select {
	case <-last.replaced:
	case <-ctx.Done():
	case <-time.After(askTimeout):
		t.setQuota("") // so the next starts do not wait as well
	}
	return t.quota.Load().full
}
