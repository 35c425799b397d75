package workflows

import (
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/test/rig"
)

func TestANewReplicaTakesTheBacklogOfAnotherApp(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	given := rig.Given{Config: configuration(`{workflow: {maxConcurrentActivityInvocations: 1}}`)}
	caller := startApp(m, "shop", rig.Given{})
	caller.work(code{workflows: map[string]task.Workflow{"video": func(ctx *task.WorkflowContext) (any, error) {
		return nil, ctx.CallActivity("render", task.WithActivityAppID("studio")).Await(nil)
	}}})
	var first, second atomic.Int32
	open := make(chan struct{})
	startApp(m, "studio", given).work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
		first.Add(1)
		select {
		case <-open:
		case <-t.Context().Done():
		}
		return nil, nil
	}}})
	ids := make([]api.InstanceID, 10)
	for i := range ids {
		ids[i] = caller.run("video")
	}
	caller.Await("the first replica is full", func() bool { return first.Load() == 1 })

	startApp(m, "studio", given).work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
		second.Add(1)
		return nil, nil
	}}})
	caller.Await("the second replica has run all others", func() bool { return second.Load() >= 9 })
	close(open)
	for _, id := range ids {
		assert.Equal(t, "COMPLETED", caller.result(id))
	}
	assert.EqualValues(t, 10, first.Load()+second.Load())
}
