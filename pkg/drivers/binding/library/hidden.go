package library

import (
	"context"
	"sync"
	"time"

	"github.com/dapr/kit/logger"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// SQS and Azure Storage queues give an event to another replica after its visibility timeout, and the library's drivers
// never extend that. Their wrappers do, for as long as the handler has the event.

// hider keeps the events of one binding hidden.
type hider struct {
	log     logger.Logger
	warning rate.Sometimes
}

func newHider(l logger.Logger) *hider {
	return &hider{log: l, warning: rate.Sometimes{Interval: time.Hour}}
}

// keepHidden calls extend three times in each visibility timeout until ctx ends, so one failure does no harm. While the app
// is down, the timeout expires, and another replica can take the event.
func (h *hider) keepHidden(ctx context.Context, timeout time.Duration, extend func() error) {
	for timeout > 0 && backoff.Sleep(ctx, timeout/3) {
		if binding.AppIsDown(ctx) {
			continue
		}
		if err := extend(); err != nil {
			h.warn(ctx, err)
		}
	}
}

// warn logs an error, unless the handler has ended meanwhile.
func (h *hider) warn(ctx context.Context, err error) {
	if ctx.Err() == nil {
		h.warning.Do(func() {
			h.log.Warnf("cannot extend the visibility timeout, so the event of a slow handler may arrive again: %v", err)
		})
	}
}

// besideHandler runs f until stop, which waits for it. The context of f outlives that of Read, as a running event does.
func besideHandler(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
