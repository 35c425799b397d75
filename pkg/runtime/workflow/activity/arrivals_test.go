package activity_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/activity"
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
