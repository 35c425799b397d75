package activity_test

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
)

func TestLargeResultsOfAFirstFanOutWaitAtTheWorker(t *testing.T) {
	const count = 20
	for _, given := range []struct {
		hasLimit   bool
		size, read int
	}{{true, 500_000, 3}, {true, 50_000, count}, {false, 500_000, count}} {
		withCluster(t, func(t *testing.T, c *cluster) {
			var r *activity.Runner
			var read atomic.Int64
			o := c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
				time.Sleep(5 * time.Second)
				done, err := r.AdmitResult(t.Context(), given.size)
				assert.NoError(t, err)
				time.AfterFunc(time.Millisecond, done)
				read.Add(1)
				return &protos.ActivityResponse{Result: wrapperspb.String(strings.Repeat("x", given.size))}
			})
			if !given.hasLimit {
				o.Load = nil
			}
			o.Deliver = func(ctx context.Context, _, _, _ string, _ *protos.HistoryEvent) error {
				<-ctx.Done()
				return ctx.Err()
			}
			r = activity.New(o)
			defer r.Close()
			for i := range int32(count) {
				r.Start(task("e", i, false))
			}
			time.Sleep(20 * time.Second)
			assert.EqualValues(t, given.read, read.Load())
			time.Sleep(5 * time.Minute)
			assert.EqualValues(t, count, read.Load(), "results that hang do not hold up the others for ever")
		})
	}
}

// The Python SDK sends a result once, with a deadline of 30 s.
func TestAResultIsReadBeforeItsWorkerGivesUp(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		r := activity.New(c.alone(nil))
		defer r.Close()
		for range 20 {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				_, err := r.AdmitResult(ctx, 500_000) // none is stored
				assert.NoError(t, cmp.Or(err, ctx.Err()))
			}()
		}
		time.Sleep(2 * time.Minute)
	})
}

func TestAResultThatWaitsAtTheWorkerDoesNotTimeOut(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		const count, size, limit = 20, 500_000, 10 * time.Second
		watcher := timeouts.New("shop", func(string) timeouts.Limit { return timeouts.Limit{Duration: limit} }, clock.RealClock{}, false)
		var r *activity.Runner
		var inTime, timedOut atomic.Int64
		o := c.alone(func(req *protos.ActivityRequest) *protos.ActivityResponse {
			began, read := time.Now(), make(chan struct{})
			if hangs := req.GetTaskId() == 0; !hangs {
				time.AfterFunc(5*time.Second, func() {
					done, err := r.AdmitResult(t.Context(), size)
					assert.NoError(t, err)
					close(read)
					time.AfterFunc(time.Millisecond, done)
				})
			}
			_, run := watcher.Begin(t.Context(), req)
			if run.Await(read, func() time.Time { return began }) != nil {
				timedOut.Add(1)
				return new(protos.ActivityResponse)
			}
			inTime.Add(1)
			return &protos.ActivityResponse{Result: wrapperspb.String(strings.Repeat("x", size))}
		})
		o.HoldTimeouts = watcher.Hold
		storeIsBack := time.Now().Add(2 * limit)
		o.Deliver = func(context.Context, string, string, string, *protos.HistoryEvent) error {
			time.Sleep(time.Until(storeIsBack))
			return nil
		}
		r = activity.New(o)
		defer r.Close()
		for i := range int32(count) {
			r.Start(task("e", i, false))
		}
		time.Sleep(limit + time.Second)
		defer watcher.Hold()() // a later result, which delays none of these timeouts
		time.Sleep(limit)
		assert.EqualValues(t, count-1, inTime.Load())
		assert.EqualValues(t, 1, timedOut.Load())
	})
}

func TestAWorkerThatHangsWithinAResultDelaysATimeoutOnlyBriefly(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		watcher := timeouts.New("shop", func(string) timeouts.Limit { return timeouts.Limit{Duration: time.Second} }, clock.RealClock{}, false)
		o := c.alone(nil)
		o.HoldTimeouts = watcher.Hold
		r := activity.New(o)
		defer r.Close()
		done, err := r.AdmitResult(t.Context(), 500_000)
		require.NoError(t, err)
		defer done()
		began := time.Now()
		_, run := watcher.Begin(t.Context(), new(protos.ActivityRequest))
		require.Error(t, run.Await(nil, func() time.Time { return began }))
		assert.Equal(t, 30*time.Second, time.Since(began))
	})
}
