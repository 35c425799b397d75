package limiter

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// BeginRefundable counts the start of work against its rate limits, as Begin does, and returns a function that undoes
// the count. Call refund once if the work fails before it reaches the app. refund blocks for at most tryTimeout per
// rate limit.
//
// Counting only after a successful delivery would need no refund. But a crash between the delivery and the count would
// leave work uncounted, and the replicas could exceed the rate.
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
	// A negative duration asks the scheduler to stop counting one start against the rate limit. An error is ignored,
	// because the limit then merely allows one start fewer for one period.
	_, _ = l.scheduler.Hold(ctx, schedulerapi.Permit{Key: p.limit.key(), Lasts: -left})
}
