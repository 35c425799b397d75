package limiter

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
)

// BeginRefundable is Begin for work that may fail before it reaches the app. After such a failure, call refund once, so
// that the work does not count against the rates. refund blocks for at most tryTimeout per rate. Counting only after the
// delivery would let a crash in between exceed the rate.
func (all Permits) BeginRefundable(ctx context.Context) (refund func(), err error) {
	if err := all.Begin(ctx); err != nil || len(all) == 0 {
		return func() {}, err
	}
	began := all[0].limiter.clock.Now()
	return func() {
		for _, p := range all {
			if p.limit.Period > 0 {
				p.refund(began)
			}
		}
	}, nil
}

func (p *Permit) refund(began time.Time) {
	l := p.limiter
	left := l.withMargin(p.limit.Period) - l.clock.Since(began)
	if left <= 0 {
		return
	}
	l.local.Refund(p.limit.key(), left)
	if p.releaseShared == nil {
		return
	}
	ctx, cancel := context.WithTimeout(l.starts.life, tryTimeout)
	defer cancel()
	// A negative duration asks the scheduler for a refund. If that fails, the rate merely allows one start fewer for one
	// period.
	_, _ = l.scheduler.Hold(ctx, schedulerext.Permit{Key: p.limit.key(), Lasts: -left})
}
