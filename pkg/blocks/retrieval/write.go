package retrieval

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// MaxWait limits the wait_timeout of a write.
const MaxWait = 24 * time.Hour

var errWaitExpired = errors.New("the write may still take effect, but it was not complete within options.waitTimeout")

// Write says when a write returns. A driver whose writes are complete when they return can ignore it.
type Write struct {
	// Wait is how long a driver with a queue waits until the write is complete. With 0, it returns once the write
	// is queued.
	Wait time.Duration
	// ContinueAsync makes such a driver report a queued write after Wait. Without it, the context ends after Wait.
	ContinueAsync bool
	// Resume is the position that the previous call of DeleteMatching has returned, and empty in the first call.
	Resume string
}

// ReadOptions checks the options of a write, which may be nil, against the request's deadline and the target's policy.
func ReadOptions(ctx context.Context, o *proto119.IndexingOptionsAlpha1, target *outbound.Target) (Write, *Mistake) {
	const field, waitField = "options", "options.wait_timeout"
	switch o.GetMode() {
	case proto119.IndexingMode_INDEXING_MODE_WAIT_FOR_COMPLETION:
	case proto119.IndexingMode_INDEXING_MODE_UNSPECIFIED, proto119.IndexingMode_INDEXING_MODE_RETURN_ON_ACCEPTANCE:
		if o.GetWaitTimeout() != nil || o.GetOnWaitTimeout() != 0 {
			return Write{}, Mistakef(field, "waitTimeout and onWaitTimeout need the mode INDEXING_MODE_WAIT_FOR_COMPLETION")
		}
		return Write{}, nil
	default:
		return Write{}, Mistakef(field, "the mode %d is unknown", o.GetMode())
	}
	w := Write{Wait: o.GetWaitTimeout().AsDuration()}
	if w.Wait <= 0 || w.Wait > MaxWait {
		return w, Mistakef(field, "INDEXING_MODE_WAIT_FOR_COMPLETION needs a positive waitTimeout of at most %v", MaxWait)
	}
	w.ContinueAsync = o.GetOnWaitTimeout() == proto119.IndexingWaitTimeoutAction_INDEXING_WAIT_TIMEOUT_ACTION_CONTINUE_ASYNC
	if !w.ContinueAsync && o.GetOnWaitTimeout() != proto119.IndexingWaitTimeoutAction_INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST {
		return w, Mistakef(field, "INDEXING_MODE_WAIT_FOR_COMPLETION needs onWaitTimeout: INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST or INDEXING_WAIT_TIMEOUT_ACTION_CONTINUE_ASYNC")
	}
	if deadline, ok := ctx.Deadline(); ok && w.Wait >= time.Until(deadline) {
		return w, Mistakef(waitField, "waitTimeout is %v: it must end before the deadline of the request", w.Wait)
	}
	if p := target.Declared(); p != nil && p.Timeout > 0 {
		if most := p.Timeout - max(p.Timeout/10, 100*time.Millisecond); w.Wait > most {
			return w, Mistakef(waitField, "waitTimeout is %v: the store's resiliency timeout of %v allows at most %v", w.Wait, p.Timeout, max(most, 0))
		}
	}
	return w, nil
}

// CallWrite is outbound.Call for a write. The wait extends the component's own timeout. Any error is an *apierror.Error.
func CallWrite[R any](ctx context.Context, target *outbound.Target, operation int, w Write, f func(context.Context) (R, error)) (R, error) {
	extended := *target
	extended.Timeout += w.Wait
	result, err := outbound.Call(ctx, &extended, operation, func(ctx context.Context) (R, error) {
		if w.Wait == 0 || w.ContinueAsync {
			return f(ctx)
		}
		ctx, cancel := context.WithTimeoutCause(ctx, w.Wait, errWaitExpired)
		defer cancel()
		result, err := f(ctx)
		if err != nil && errors.Is(context.Cause(ctx), errWaitExpired) {
			err = errWaitExpired
		}
		return result, err
	})
	return result, FromDriver(err)
}

// Ack returns the acknowledgement of a write.
func Ack(queued bool) proto119.IndexAck {
	if queued {
		return proto119.IndexAck_INDEX_ACK_QUEUED
	}
	return proto119.IndexAck_INDEX_ACK_COMPLETED
}
