package limiter

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
)

// BeginRefundable is Begin for work that may fail before it reaches the app. Then call refund once, which takes the
// starts back, and blocks for at most tryTimeout for each rate. Counting first keeps the rate if the sidecar dies.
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
	// A start that stays counted only lowers the rate for one period.
	_, _ = l.scheduler.Hold(ctx, schedulerext.Permit{Key: p.limit.key(), Lasts: -left})
}
