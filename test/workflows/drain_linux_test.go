package workflows

import (
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// New activities do not wait for the running one, and that is not repeated.
func TestAReplicaThatIsBeingStoppedGetsNoNewActivities(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*app){
		"a terminating pod": (*app).PreStop,
		"dapr stop": func(a *app) {
			entry, _ := rig.Registered(a.T, a.Home, a.Cmd.Process.Pid)
			pause, _ := entry.Pause()
			a.Call("PUT", instances.PausePath+"?stop=calls&wait=0s", "", instances.PauseHeader+": "+pause.Key).Is(a.T, 204, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := rig.NewMachine(t)
			caller := startApp(m, "shop", rig.Given{})
			caller.work(code{workflows: map[string]task.Workflow{"video": func(ctx *task.WorkflowContext) (any, error) {
				return nil, ctx.CallActivity("render", task.WithActivityAppID("studio")).Await(nil)
			}}})
			var first, second atomic.Int32
			open := make(chan struct{})
			old := startApp(m, "studio", rig.WithPreStop(rig.Given{}))
			old.work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
				first.Add(1)
				select {
				case <-open:
				case <-t.Context().Done():
				}
				return nil, nil
			}}})
			running := caller.run("video")
			caller.Await("the activity runs", func() bool { return first.Load() == 1 })
			startApp(m, "studio", rig.Given{}).work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
				second.Add(1)
				return nil, nil
			}}})

			stop(old)
			for range 10 {
				require.Equal(t, "COMPLETED", caller.result(caller.run("video")))
			}
			close(open)
			require.Equal(t, "COMPLETED", caller.result(running))
			require.Equal(t, []int32{1, 10}, []int32{first.Load(), second.Load()})
		})
	}
}
