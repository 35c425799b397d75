package engine_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

func TestInstancesWithoutAWorkerLeaveTheMemoryAndDoNotRetry(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		const count = 5
		var connected atomic.Bool
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			if !connected.Load() {
				return workers.ErrNoWorker
			}
			return nil
		}
		for i := range count {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			require.NoError(t, env.engine().Create(ctx, &protos.CreateInstanceRequest{Name: "chain", InstanceId: fmt.Sprint(i)}))
			cancel()
		}
		turns := env.turns.Load()
		time.Sleep(5 * time.Minute)
		assert.Equal(t, turns, env.turns.Load())
		assert.Zero(t, env.engine().Count(workflowType))
		assert.NotContains(t, env.log.String(), "WARN")
		var status testapi.Status
		env.engine().Probe(t.Context(), testapi.Probe{}, &status)
		assert.Contains(t, fmt.Sprint(status), "waits for a worker")

		connected.Store(true)
		env.deploy(simple)
		for i := range count {
			assert.Equal(t, `"done"`, env.output(fmt.Sprint(i)))
		}
	})
}

func TestASlowWorkerDoesNotGetAllStoredStartsAtOnce(t *testing.T) {
	withSDK(t, sdks["Go"], simple, func(t *testing.T, env *environment) {
		const count = 800
		var connected atomic.Bool
		var open atomic.Int64
		env.respond = func(ctx context.Context, _ *protos.WorkflowResponse) error {
			if !connected.Load() {
				return workers.ErrNoWorker
			}
			open.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}
		for i := range count {
			require.NoError(t, env.create("chain", fmt.Sprint(i)))
		}
		synctest.Wait()
		connected.Store(true)
		env.deploy(simple)
		env.engine().Recovery().Resync()
		time.Sleep(100 * time.Millisecond)
		assert.Less(t, open.Load(), int64(count))
		time.Sleep(time.Minute)
		assert.EqualValues(t, count, open.Load(), "turns that hang do not stop the recovery")
	})
}
