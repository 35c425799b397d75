package simulation

import (
	"errors"
	"fmt"
	"strings"
	"time"

	sdk "github.com/dapr/durabletask-go/task"
)

// registry has the code of an app's worker: the workflow "run" and the activity "work".
func (a *app) registry() *sdk.TaskRegistry {
	r := sdk.NewTaskRegistry()
	if err := errors.Join(r.AddWorkflowN("run", a.interpret), r.AddActivityN("work", a.work)); err != nil {
		panic(err)
	}
	return r
}

func (a *app) interpret(ctx *sdk.WorkflowContext) (any, error) {
	var p program
	if err := ctx.GetInput(&p); err != nil {
		return nil, err
	}
	for i, s := range p.Steps {
		p.Results = append(p.Results, a.begin(ctx, s)())
		if s.Op == opContinue {
			ctx.ContinueAsNew(program{Steps: p.Steps[i+1:], Results: p.Results}, sdk.WithKeepUnprocessedEvents())
			return nil, nil
		}
	}
	return strings.Join(p.Results, " "), nil
}

// begin starts a step, and returns a function that awaits its result.
func (a *app) begin(ctx *sdk.WorkflowContext, s step) (await func() string) {
	id := fmt.Sprint(ctx.ID, "_", s.Number)
	var result string
	var t sdk.Task
	switch s.Op {
	case opSleep:
		t, result = ctx.CreateTimer(s.Time), string(opSleep)
	case opWait:
		t = ctx.WaitForSingleEvent(signal, s.Time)
	case opExpire:
		t = ctx.WaitForSingleEvent("nothing", s.Time)
	case opActivity:
		t = ctx.CallActivity("work", a.activityOptions(id, s)...)
	case opChild, opSpawn:
		options := []sdk.ChildWorkflowOption{sdk.WithChildWorkflowInstanceID(id), sdk.WithChildWorkflowInput(program{Steps: s.Steps})}
		if s.App != a.id {
			options = append(options, sdk.WithChildWorkflowAppID(s.App))
		}
		t = ctx.CallChildWorkflow("run", options...)
	case opAll:
		return a.beginAll(ctx, s.Steps)
	}
	return func() string {
		if s.Op == opSpawn || s.Op == opContinue {
			return string(s.Op)
		}
		err := t.Await(&result)
		switch {
		case s.Op == opExpire && errors.Is(err, sdk.ErrTaskCanceled):
			return string(opExpire)
		case err != nil && s.Failures == always:
			return "failed"
		case err != nil:
			return "error: " + err.Error()
		case s.Op == opChild:
			return "(" + result + ")"
		case s.Op == opWait: // each attempt of the sender has a number
			return strings.TrimRight(result, "0123456789")
		}
		return result
	}
}

func (a *app) beginAll(ctx *sdk.WorkflowContext, steps []step) (await func() string) {
	var begun []func() string
	for _, s := range steps {
		begun = append(begun, a.begin(ctx, s))
	}
	return func() string {
		var results []string
		for _, await := range begun {
			results = append(results, await())
		}
		return "(" + strings.Join(results, " ") + ")"
	}
}

type activityInput struct {
	ID   string `json:"id"`
	Step step   `json:"step"`
}

func (a *app) activityOptions(id string, s step) []sdk.CallActivityOption {
	options := []sdk.CallActivityOption{sdk.WithActivityInput(activityInput{id, s})}
	if s.App != a.id {
		options = append(options, sdk.WithActivityAppID(s.App))
	}
	if s.Retried {
		options = append(options, sdk.WithActivityRetryPolicy(&sdk.RetryPolicy{MaxAttempts: 100, InitialRetryInterval: 2 * time.Second}))
	}
	return options
}

func (a *app) work(ctx sdk.ActivityContext) (any, error) {
	var in activityInput
	if err := ctx.GetInput(&in); err != nil {
		return nil, err
	}
	attempt := a.world.countAttempt(in.ID)
	a.world.note(a.name(), "runs the activity %s, attempt %d", in.ID, attempt)
	fails, takes := attempt <= in.Step.Failures, in.Step.Time
	if fails && in.Step.Hangs {
		takes = 2 * activityTimeout
	}
	sleep(ctx.Context(), takes)
	if fails {
		return nil, errors.New("the activity has failed as planned")
	}
	return fmt.Sprint(in.Step.Number, "@", a.id), nil
}
