package workers_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestReportNamesTheLimitAndItsHolders(t *testing.T) {
	const heldByActivity = ", held by the activity pay (in the instance i since 2000-01-01T00:00:00Z)"
	const heldByTurn = ", held by the workflow flow (in the instance i since 2000-01-01T00:00:00Z)"
	one := func(name string) []resource.ConcurrencyLimit {
		return []resource.ConcurrencyLimit{{Name: name, MaxConcurrent: 1}}
	}
	for want, c := range map[string]struct {
		turn     bool
		settings resource.Workflow
	}{
		"activityConcurrencyLimits (1 for pay across all replicas)":      {false, resource.Workflow{ActivityConcurrencyLimits: one("pay"), MaxConcurrentActivityInvocations: 5}},
		"maxConcurrentActivityInvocations (1 per sidecar)":               {false, resource.Workflow{MaxConcurrentActivityInvocations: 1}},
		"globalMaxConcurrentActivityInvocations (1 across all replicas)": {false, resource.Workflow{GlobalMaxConcurrentActivityInvocations: 1, MaxConcurrentActivityInvocations: 2}},
		"workflowConcurrencyLimits (1 for flow across all replicas)":     {true, resource.Workflow{WorkflowConcurrencyLimits: one("flow")}},
		"maxConcurrentWorkflowInvocations (1 per sidecar)":               {true, resource.Workflow{MaxConcurrentWorkflowInvocations: 1}},
		"globalMaxConcurrentWorkflowInvocations (1 across all replicas)": {true, resource.Workflow{GlobalMaxConcurrentWorkflowInvocations: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := workers.New(workers.Options{Limits: func() resource.Workflow { return c.settings }})
			connect(t, p, "", "")
			ctx, cancel := context.WithCancel(t.Context())
			want = "a slot of spec.workflow." + want
			for _, id := range []string{"i", "j", "k"} {
				switch {
				case c.turn:
					go p.RunWorkflow(ctx, &protos.WorkflowRequest{InstanceId: id, NewEvents: history("e", 1)})
				case id == "i":
					activity(ctx, p, "pay", 0)
				default:
					go p.Reserve(slots.WithClaim(ctx, &slots.Claim{Instance: id, Wait: ctx}), "pay")
				}
				time.Sleep(10 * time.Second)
			}
			report := p.Slots("", "k")
			require.Len(t, report.Tasks, 1, want)
			assert.Equal(t, 10*time.Second, time.Since(report.Tasks[0].Since))
			got := slots.CauseOf(report.Tasks[0], []slots.Report{report}, 0).String()
			if c.turn {
				assert.Equal(t, want+heldByTurn, got)
				d, _ := p.Delayed("k")
				assert.Equal(t, "a turn waits for "+want, d.Why)
			} else {
				assert.Equal(t, want+heldByActivity, got)
			}
			assert.Empty(t, p.Slots("other", "k").Tasks)

			cancel()
			synctest.Wait()
			assert.Empty(t, p.Slots("", "").Waiting)
		})
	}
}

func TestWaitForAFullWorkerIsReportedAndCanBeWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "grpc-node", "")
		wait, withdraw := context.WithCancelCause(t.Context())
		ctx := slots.WithClaim(t.Context(), &slots.Claim{Instance: "i", Wait: wait})
		for id := range int32(100) {
			activity(ctx, p, "pay", id)
		}
		last := activity(ctx, p, "ship", 100)
		report := p.Slots("", "i")
		causes := make(map[int32]string)
		for _, g := range report.Tasks {
			causes[g.TaskID] = slots.CauseOf(g, []slots.Report{report}, 0).String()
		}
		assert.Len(t, causes, 91)
		assert.Contains(t, causes[10], "its worker's pool (10 work items at once), held by the activity pay (10 tasks")
		assert.Contains(t, causes[100], "the workers' capacity (100 work items), held by the activity pay (100 tasks")

		withdraw(workers.ErrNoWorker)
		require.ErrorIs(t, (<-last).err, workers.ErrNoWorker)
		assert.Equal(t, 100, w.has())
		assert.Len(t, p.Slots("", "i").Tasks, 90)
	})
}
