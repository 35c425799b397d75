package engine_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/workers"
)

func TestInstancesWithoutAWorkerLeaveTheMemoryAndDoNotRetry(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		const count = 5
		var connected atomic.Bool
		env.answer = func(context.Context, *protos.WorkflowResponse) error {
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
		var status testhooks.Status
		env.engine().Probe(t.Context(), testhooks.Probe{}, &status)
		assert.Contains(t, fmt.Sprint(status), "waits for a worker")

		connected.Store(true)
		env.deploy(simple)
		for i := range count {
			assert.Equal(t, `"done"`, env.output(fmt.Sprint(i)))
		}
	})
}
