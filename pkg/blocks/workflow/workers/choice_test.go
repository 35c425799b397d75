package workers_test

import (
	"testing"
	"testing/synctest"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func TestATurnForOneWorkerWaitsForItAndHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		defer p.Close()
		wanted, other := connect(t, p, "grpc-node", ""), connect(t, p, "grpc-node", "")
		id := p.Responsive()[0]
		for i := range int32(200) {
			activity(t.Context(), p, "fills them", i)
		}
		finishOne := func(w *worker) {
			require.NoError(t, p.CompleteActivity(result((<-w.items).GetActivityRequest().GetTaskId(), "")))
		}
		failed := make(chan error)
		run := func(instance string) {
			_, _, err := p.RunWorkflowOn(t.Context(), &protos.WorkflowRequest{InstanceId: instance}, id, true)
			failed <- err
		}
		go run("first")
		go run("second")
		synctest.Wait()
		activity(t.Context(), p, "behind them", 200)

		finishOne(other)
		assert.Equal(t, 100, other.has())
		for range 100 {
			assert.NotNil(t, (<-other.items).GetActivityRequest())
		}
		finishOne(wanted)
		assert.Equal(t, 100, wanted.has())

		wanted.disconnect()
		require.ErrorIs(t, <-failed, workers.ErrWorkerGone)
		require.ErrorIs(t, <-failed, workers.ErrWorkerGone)
		other.disconnect()
	})
}

// If the worker had lost its copy, it would ask for the whole history in place of a part.
func TestATurnForOneWorkerHasAllItsEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		defer p.Close()
		w := connect(t, p, "", stateful)
		for _, n := range []int{2, 5} {
			go func() {
				_, _, err := p.RunWorkflowOn(t.Context(), &protos.WorkflowRequest{InstanceId: "i", PastEvents: history("x", n)}, p.Responsive()[0], true)
				assert.NoError(t, err)
			}()
			assert.Len(t, (<-w.items).GetWorkflowRequest().GetPastEvents(), n)
			require.NoError(t, p.CompleteWorkflow(respond("i", "", "")))
			synctest.Wait()
		}
	})
}
