package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	sdk "github.com/dapr/durabletask-go/task"

	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// registry has the code of an app's worker. All workflows have the same, and so have all activities.
func (k worker) registry() *sdk.TaskRegistry {
	r := sdk.NewTaskRegistry()
	err := errors.Join(r.AddWorkflowN("run", k.interpret), r.AddWorkflowN(limitedWorkflow, k.interpret),
		r.AddWorkflowN(fragileWorkflow, k.interpret), r.AddActivityN(flaky, k.work),
		r.AddActivityN("work", k.work), r.AddActivityN(metered, k.work), r.AddActivityN(paced, k.work))
	if k.hasReleasedWorkflow() {
		err = errors.Join(err, r.AddWorkflowN(releasedWorkflow, k.interpret))
	}
	if err != nil {
		panic(err)
	}
	return r
}

func (k worker) interpret(ctx *sdk.WorkflowContext) (any, error) {
	var p program
	if err := ctx.GetInput(&p); err != nil {
		return nil, err
	}
	ctx.SetCustomStatus("begun")
	if isEntity(string(ctx.ID)) {
		if err := k.collect(ctx, p.Ignores); err != nil {
			return nil, err
		}
	}
	for i, s := range p.Steps {
		p.Results = append(p.Results, k.begin(ctx, s)())
		if message, failed := strings.CutPrefix(p.Results[len(p.Results)-1], "error: "); failed && s.Flaky {
			return nil, errors.New(message)
		}
		if s.Op == opContinue {
			rest := program{Steps: p.Steps[i+1:], Results: p.Results, Fails: p.Fails}
			if s.Pays {
				pay(ctx, rest)
			}
			ctx.ContinueAsNew(rest, sdk.WithKeepUnprocessedEvents())
			return nil, nil
		}
	}
	ctx.SetCustomStatus(lastCustomStatus)
	if all := strings.Join(p.Results, " "); p.Fails || strings.Contains(all, serviceDown) || strings.Contains(all, purgedDuringRetry) {
		return nil, errors.New(plannedFailure + strings.Join(p.Results, " "))
	}
	return strings.Join(p.Results, " "), nil
}

// begin starts a step, and returns a function that awaits its result.
func (k worker) begin(ctx *sdk.WorkflowContext, s step) (await func() string) {
	id := fmt.Sprint(ctx.ID, "_", s.Number)
	var result string
	var t sdk.Task
	due := ctx.CurrentTimeUtc.Add(s.Time).Truncate(time.Microsecond) // the precision of the scheduler
	switch s.Op {
	case opSleep:
		t, result = ctx.CreateTimer(s.Time), string(opSleep)
	case opWait:
		t = k.waitForSignal(ctx, s.Time)
	case opWaitTwice:
		return k.waitTwice(ctx, s.Time)
	case opExpire:
		t = ctx.WaitForSingleEvent("nothing", s.Time)
	case opActivity:
		t = ctx.CallActivity(s.activity(), k.activityOptions(string(ctx.ID), s)...)
	case opChild, opSpawn:
		options := []sdk.ChildWorkflowOption{sdk.WithChildWorkflowInstanceID(id), sdk.WithChildWorkflowInput(program{Steps: s.Steps, Fails: s.Failures == always})}
		if s.App != k.app.id {
			options = append(options, sdk.WithChildWorkflowAppID(s.App))
		}
		t = ctx.CallChildWorkflow(workflowOf(id), options...)
	case opCrash:
		k.crash(string(ctx.ID))
	case opDawdle:
		if !ctx.IsReplaying {
			time.Sleep(slowTurnTime)
		}
		return s.result
	case opAbandon:
		k.beginAll(ctx, s.Steps)
		return s.result
	case opAll:
		return k.beginAll(ctx, s.Steps)
	case opDuring:
		return func() string { return k.runDuring(ctx, s.Steps[0], s.Steps[1:]) }
	}
	return func() string {
		if s.Op == opSpawn || s.Op == opContinue || s.Op == opCrash {
			return string(s.Op)
		}
		err := t.Await(&result)
		switch {
		case (s.Op == opSleep || s.Op == opExpire) && ctx.CurrentTimeUtc.Before(due):
			return "early"
		case s.Op == opExpire && errors.Is(err, sdk.ErrTaskCanceled):
			return string(opExpire)
		case err != nil && s.Failures == always && isPlanned(s, err):
			return "failed"
		case err != nil:
			return "error: " + err.Error()
		case s.Op == opChild:
			return "(" + result + ")"
		case s.Op == opWait: // each attempt of the sender has a number
			return strings.TrimRight(result, "0123456789")
		}
		return strings.TrimSuffix(result, tooLate) // checkTimeouts knows whether a fault explains that
	}
}

func (k worker) waitForSignal(ctx *sdk.WorkflowContext, timeout time.Duration) sdk.Task {
	if k.app.world.settings.has(dotnetWorker) {
		return sdkmock.DotNetWait(ctx, signal, timeout)
	}
	return ctx.WaitForSingleEvent(signal, timeout)
}

// waitTwice gives the event to a wait that the history lacks. The recorded wait needs its timeout, unless a fault has
// made the client send the event again.
func (k worker) waitTwice(ctx *sdk.WorkflowContext, timeout time.Duration) (await func() string) {
	unrecorded := k.waitForSignal(ctx, -1)
	recorded := k.waitForSignal(ctx, timeout)
	return func() string {
		if err := recorded.Await(nil); err != nil && !errors.Is(err, sdk.ErrTaskCanceled) {
			return "error: " + err.Error()
		}
		if err := unrecorded.Await(nil); err != nil {
			return "error: " + err.Error()
		}
		return string(opWaitTwice)
	}
}

// isPlanned reports whether a step has the error of its code. A fault can make an activity time out instead.
func isPlanned(s step, err error) bool {
	if s.Op == opChild {
		return strings.HasSuffix(err.Error(), plannedFailure+program{Steps: s.Steps}.result())
	}
	return strings.HasSuffix(err.Error(), fmt.Sprint(plannedFailure, s.Number)) || strings.Contains(err.Error(), timeoutType)
}

func (k worker) beginAll(ctx *sdk.WorkflowContext, steps []step) (await func() string) {
	var begun []func() string
	for _, s := range steps {
		begun = append(begun, k.begin(ctx, s))
	}
	return func() string {
		var results []string
		for _, await := range begun {
			results = append(results, await())
		}
		return "(" + strings.Join(results, " ") + ")"
	}
}

func (k worker) runDuring(ctx *sdk.WorkflowContext, background step, others []step) string {
	await := k.begin(ctx, background)
	var results []string
	for _, s := range others {
		result := k.begin(ctx, s)()
		if strings.HasPrefix(result, "error: ") {
			return result
		}
		results = append(results, result)
	}
	return "(" + await() + " " + strings.Join(results, " ") + ")"
}

type activityInput struct {
	Instance string `json:"instance"`
	Step     step   `json:"step"`
}

func (k worker) activityOptions(instanceID string, s step) []sdk.CallActivityOption {
	options := []sdk.CallActivityOption{sdk.WithActivityInput(activityInput{instanceID, s})}
	if s.App != k.app.id {
		options = append(options, sdk.WithActivityAppID(s.App))
	}
	if s.Retried {
		options = append(options, sdk.WithActivityRetryPolicy(&sdk.RetryPolicy{MaxAttempts: 100, InitialRetryInterval: 2 * time.Second}))
	}
	return options
}

func (k worker) work(ctx sdk.ActivityContext) (any, error) {
	var in activityInput
	if err := ctx.GetInput(&in); err != nil {
		return nil, err
	}
	w, s := k.app.world, in.Step
	id := fmt.Sprint(in.Instance, "_", s.Number)
	if s.NeedsService && !w.treeOf(in.Instance).isRepaired {
		return nil, errors.New(serviceDown)
	}
	attempt := w.countAttempt(id)
	w.note(k.name, "runs the activity %s, attempt %d", id, attempt)
	result, fails, takes := fmt.Sprint(s.Number, "@", k.app.id), attempt <= s.Failures, s.Time
	if fails && s.Hangs {
		result, fails, takes = result+tooLate, false, 2*activityTimeout
	}
	defer w.beginRun(&workerRun{kind: activityRun, pod: k.pod, instance: in.Instance, name: s.activity(), step: id, task: ctx.GetTaskID()}, min(takes, activityTimeout))()
	if s.Crashes {
		k.crash(in.Instance)
	}
	sleep(ctx.Context(), takes)
	if s.Saves {
		if status, body := k.send(http.MethodPost, statePath, saveOf(id)); status != http.StatusNoContent {
			return nil, fmt.Errorf("the save has got %d: %s", status, body)
		}
	}
	if fails {
		return nil, errors.New(fmt.Sprint(plannedFailure, s.Number))
	}
	return result, nil
}
