package workflows

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The first worker never finishes the turn that has the result, so only the stop can store that.
func TestAStopRecordsTheResultsThatItHasWaitedFor(t *testing.T) {
	t.Parallel()
	var charges atomic.Int32
	stopping := make(chan struct{})
	shop := func(afterCharge func()) code {
		return code{
			workflows: map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) {
				err := ctx.CallActivity("charge").Await(nil)
				afterCharge()
				return nil, err
			}},
			activities: map[string]task.Activity{"charge": func(task.ActivityContext) (any, error) {
				charges.Add(1)
				select {
				case <-stopping:
				case <-t.Context().Done():
				}
				return nil, nil
			}},
		}
	}
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{})
	a.work(shop(func() { <-t.Context().Done() }))
	id := a.run("order")
	a.Await("the charge runs", func() bool { return charges.Load() == 1 })

	entry, _ := rig.Registered(t, a.Home, a.Cmd.Process.Pid)
	pause, _ := entry.Pause()
	var stop sync.WaitGroup
	stop.Go(func() {
		stopped := a.Call(http.MethodPut, instances.PausePath+"?stop=calls&wait=1m", "", instances.PauseHeader+": "+pause.Key)
		assert.Equal(t, http.StatusNoContent, stopped.Status)
	})
	a.WaitLog("the app is being stopped")
	close(stopping)
	stop.Wait()
	a.Kill()

	a = startApp(m, "shop", rig.Given{})
	a.work(shop(func() {}))
	assert.Equal(t, "COMPLETED", a.result(id))
	assert.EqualValues(t, 1, charges.Load())
}
