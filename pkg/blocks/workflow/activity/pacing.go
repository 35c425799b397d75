package activity

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

const (
	// maxPaces limits the activities whose paces are remembered, because other apps can send any name.
	maxPaces = 1000
	// maxExcused limits the tasks whose excuses are remembered.
	maxExcused = 10_000
	// A result that waits still takes memory, here or in its worker. So a run reserves the usual size of its input and result before
	// it begins, if that exceeds largePayloads bytes.
	largePayloads = 16 << 10
	// An average follows about the last averagedRuns runs.
	averagedRuns = 8
)

// pace slows the activities with one name down to what the components and the memory of this sidecar carry.
type pace struct {
	window        *admission.Window
	input, result averageSize
}

// averageSize is a moving average of bytes. It is safe for concurrent use.
type averageSize struct{ atomic.Int64 }

func (a *averageSize) observe(size int) {
	old := a.Load()
	a.Store(old + (int64(size)-old)/averagedRuns) // A concurrent sample may be lost.
}

func (e *executor) paceOf(name string) *pace {
	e.mu.Lock()
	defer e.mu.Unlock()
	if known, ok := e.paces.Get(name); ok {
		return known.(*pace)
	}
	p := &pace{window: e.o.Load.NewWindow()}
	e.paces.Add(name, p)
	return p
}

// awaitPace waits until another activity with a name may begin. For example, if input and result average 1 MiB together, a
// budget of 32 MiB admits 32 runs at once. awaitPace fails only when ctx ends. Otherwise the caller calls leave once, with
// false unless the activity has run and succeeded.
func (e *executor) awaitPace(ctx context.Context, name string) (leave func(succeeded bool), err error) {
	p := e.paceOf(name)
	var memory *budget.Permit
	if expected := p.input.Load() + p.result.Load(); expected > largePayloads {
		if memory, err = e.runBytes.Acquire(ctx, classOf(name), "", expected); err != nil {
			return nil, ctx.Err()
		}
	}
	pass, err := p.window.Enter(ctx)
	if err != nil {
		memory.Release()
		return nil, err
	}
	return func(succeeded bool) {
		pass.Leave(!succeeded)
		memory.Release()
	}, nil
}

// runObserved runs an activity on a worker, and records the sizes of its input and result in its pace. A failure that this
// sidecar's overload may have caused becomes a temporary error if callerAllows, which says that the workflow's app has an entry
// of activityRetries for the activity. Even one whose own request was refused may have charged a customer before that.
func (e *executor) runObserved(ctx context.Context, appID string, callerAllows bool, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	p := e.paceOf(req.GetName())
	p.input.observe(len(req.GetInput().GetValue()) + proto.Size(req.GetPropagatedHistory()))
	run := e.o.Load.WatchWithoutOutages()
	res, err := e.runFor(ctx, appID, req)
	if err != nil {
		return nil, err
	}
	p.result.observe(len(res.GetResult().GetValue()))
	task := taskRef{appID, req.GetWorkflowInstance().GetInstanceId(), req.GetTaskId()}
	failure := res.GetFailureDetails()
	if failure != nil && run.Overloaded() && callerAllows && !e.o.Failures().Forbids(req.GetName(), failure) {
		return res, e.excuse(ctx, task, failure)
	}
	e.excused.Remove(task)
	return res, nil
}

// taskRef names a task for its excuses.
type taskRef struct {
	appID, instanceID string
	id                int32
}

// excuse returns a temporary error in place of a failure during an overload, or nil if the task has no excuse left. The
// owner then repeats the activity, and the workflow sees nothing. The task keeps its slot until the overload has passed, so
// that no other begins in vain.
func (e *executor) excuse(ctx context.Context, task taskRef, failure *protos.TaskFailureDetails) error {
	known, _ := e.excused.Get(task)
	excuses, _ := known.(admission.Excuses)
	err := fmt.Errorf("the activity has failed with %.300q; %w", workflowhistory.FailureText(failure), admission.ErrOverloaded)
	if !excuses.Cover(err) {
		e.excused.Remove(task)
		return nil
	}
	e.excused.Add(task, excuses)
	excuses.Pause(ctx, e.o.Load)
	return err
}
