package workflow

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// noteIdleTurn tells "dapr run" of the mistakes that a turn without actions can show.
func (b *Block) noteIdleTurn(req *protos.WorkflowRequest, res *protos.WorkflowResponse) {
	if !b.o.Symptoms.Notifies() || len(res.GetActions()) > 0 {
		return
	}
	b.o.Symptoms.Expect()
	b.lastIdle.Store(new(req.GetInstanceId()))
	for _, e := range req.GetNewEvents() {
		name := e.GetEventRaised().GetName()
		if name == "" {
			continue
		}
		if meant := b.unmatched.MeantEvent(name); meant != "" { // A later step may still wait for this name.
			b.o.Symptoms.Notify(symptom.Notice{
				Kind: symptom.NoticeHint, Title: "no step has taken the event " + name + " yet", Cause: "did you mean " + meant + "?", Instance: req.GetInstanceId(),
			})
		}
	}
}

// hintAtUnknownWait tells "dapr run" if the instance of the last idle turn has no open step. With an SDK that records only
// waits with a timeout, a wait for an event looks like an await that the SDK never resumes. So this source finds no symptom.
func (b *Block) hintAtUnknownWait(ctx context.Context) []symptom.Symptom {
	id := b.lastIdle.Swap(nil)
	if id == nil || !b.pool.HasSDK(func(sdk workersdk.SDK) bool { return sdk.AwaitsAnyTask }) {
		return nil
	}
	instance, err := b.records.Load(ctx, *id)
	if err != nil || len(instance.Inbox) > 0 || len(workflowhistory.OpenStepsOf(instance.History)) > 0 {
		return nil
	}
	if p := workflowhistory.ProgressOf(instance.History); p.Ended == nil && p.Stall == nil && p.Suspension == nil {
		b.o.Symptoms.Notify(symptom.Notice{
			Kind: symptom.NoticeHint, Title: "the workflow " + p.Started.GetExecutionStarted().GetName() + " waits without an open step", Instance: *id,
			Cause:  "that is right if it waits for an event",
			Remedy: "otherwise it awaits a task that is not from its context, such as Task.Delay: use a timer or an activity",
		})
	}
	return nil
}
