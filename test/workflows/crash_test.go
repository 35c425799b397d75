package workflows

import (
	"context"
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
	"github.com/hyperdapr/dapr/test/rig"
	"github.com/hyperdapr/dapr/test/tier"
)

func TestAnActivityThatCrashesItsWorkerIsNamedAndGoesOnAfterAFix(t *testing.T) {
	tier.Second(t, "waits for three recoveries")
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	began := make(chan struct{}, 10)
	deploy := func(merge task.Activity) (stop func()) {
		return a.work(code{
			workflows: map[string]task.Workflow{
				"report": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("merge").Await(nil) },
			},
			activities: map[string]task.Activity{"merge": merge},
		})
	}
	for i := range 3 {
		crash := deploy(func(task.ActivityContext) (any, error) {
			began <- struct{}{}
			<-t.Context().Done()
			return nil, context.Canceled
		})
		if i == 0 {
			a.run("report", api.WithInstanceID("r"))
		}
		a.Await("the activity runs", func() bool { return len(began) > i })
		crash()
	}

	const why = "the activity merge (instance r) was running each of the 3 times that its worker disconnected"
	assert.Contains(t, fmt.Sprint(getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("r", workflowapi.ExplainPart)).Waits), why)
	found := getJSON[symptom.Report](a, symptom.Path).Symptoms
	require.Len(t, found, 1)
	assert.Equal(t, symptom.Subject{Kind: symptom.Crash, Name: "merge", Reason: "activity"}, found[0].Subject)
	assert.Equal(t, "r", found[0].Instance)

	deploy(func(task.ActivityContext) (any, error) { return "merged", nil })
	assert.Equal(t, "COMPLETED", a.result("r"))
}
