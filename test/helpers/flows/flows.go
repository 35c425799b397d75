// Package flows has the workflow that the tests of faults, the benchmark and the cluster's test app run, and a checker
// for its histories. The workflow follows a Plan, which is its input.
package flows

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/task"
)

// Name is the name under which the workflow is registered.
const Name = "plan"

// Plan is the steps of one instance.
type Plan []Step

// Step is one part of a Plan. It does the first thing for which it has a field.
type Step struct {
	// Chain is a number of activities in a row, and FanOut a number of activities at once.
	Chain  int `json:"chain,omitempty"`
	FanOut int `json:"fanOut,omitempty"`
	// Timer is a time to sleep.
	Timer time.Duration `json:"timer,omitempty"`
	// Event is the name of an event to wait for, whose data is a Result. Meanwhile it is the custom status.
	Event string `json:"event,omitempty"`
	// Children run at once.
	Children []Plan `json:"children,omitempty"`
	// Anew continues as new with the remaining steps, and forgets the results so far.
	Anew bool `json:"anew,omitempty"`

	// Work is how long each activity takes.
	Work time.Duration `json:"work,omitempty"`
	// Fails makes each activity fail.
	Fails bool `json:"fails,omitempty"`
	// App runs the activities, if it is not the workflow's own.
	App string `json:"app,omitempty"`
}

// Result is the output of an activity, an event or a workflow. A workflow returns the sum of those it has received.
type Result struct {
	// Value follows from the plan.
	Value int `json:"value"`
	// Run is random for each run of an activity, so it tells which of two runs a workflow has seen.
	Run uint32 `json:"run"`
}

func (r *Result) add(other Result) { r.Value, r.Run = r.Value+other.Value, r.Run+other.Run }

// job is the input of the activity.
type job struct {
	Value int           `json:"value"`
	Work  time.Duration `json:"work,omitempty"`
	Fails bool          `json:"fails,omitempty"`
}

// Registry returns the workflow and its activity.
func Registry() (*task.TaskRegistry, error) { return registryWith(work) }

func registryWith(activity task.Activity) (*task.TaskRegistry, error) {
	r := task.NewTaskRegistry()
	if err := r.AddWorkflowN(Name, follow); err != nil {
		return nil, err
	}
	return r, r.AddActivityN("work", activity)
}

func work(ctx task.ActivityContext) (any, error) {
	var j job
	if err := ctx.GetInput(&j); err != nil {
		return nil, err
	}
	time.Sleep(j.Work)
	if j.Fails {
		return nil, errors.New("the service is down")
	}
	return Result{j.Value, rand.Uint32()}, nil
}

func follow(ctx *task.WorkflowContext) (any, error) {
	var plan Plan
	if err := ctx.GetInput(&plan); err != nil {
		return nil, err
	}
	var sum Result
	for i, step := range plan {
		if step.Anew {
			ctx.ContinueAsNew(plan[i+1:], task.WithKeepUnprocessedEvents())
			return nil, nil
		}
		if err := step.do(ctx, i, &sum); err != nil {
			return nil, fmt.Errorf("step %d: %w", i, err)
		}
	}
	return sum, nil
}

func (s Step) do(ctx *task.WorkflowContext, index int, sum *Result) error {
	call := func(i int) task.Task {
		options := []task.CallActivityOption{task.WithActivityInput(job{i + 1, s.Work, s.Fails})}
		if s.App != "" {
			options = append(options, task.WithActivityAppID(s.App))
		}
		return ctx.CallActivity("work", options...)
	}
	var tasks []task.Task
	switch {
	case s.Chain > 0:
		for i := range s.Chain {
			if err := collect(sum, call(i)); err != nil {
				return err
			}
		}
	case s.FanOut > 0:
		for i := range s.FanOut {
			tasks = append(tasks, call(i))
		}
	case s.Timer > 0:
		return ctx.CreateTimer(s.Timer).Await(nil)
	case s.Event != "":
		ctx.SetCustomStatus(s.Event)
		tasks = append(tasks, ctx.WaitForSingleEvent(s.Event, 24*time.Hour))
	default:
		for i, child := range s.Children {
			// The index of a step repeats after Anew, so a plan has children only on one side of it.
			id := string(ctx.ID) + "-" + strconv.Itoa(index) + "-" + strconv.Itoa(i)
			tasks = append(tasks, ctx.CallChildWorkflow(Name, task.WithChildWorkflowInstanceID(id), task.WithChildWorkflowInput(child)))
		}
	}
	return collect(sum, tasks...)
}

func collect(sum *Result, tasks ...task.Task) error {
	for _, t := range tasks {
		var r Result
		if err := t.Await(&r); err != nil {
			return err
		}
		sum.add(r)
	}
	return nil
}

// Value returns the Value of the plan's Result. Each event counts as 1.
func (p Plan) Value() (value int) {
	for _, s := range p.afterAnew() {
		n := s.Chain + s.FanOut
		value += n * (n + 1) / 2
		if s.Event != "" {
			value++
		}
		for _, child := range s.Children {
			value += child.Value()
		}
	}
	return value
}

// afterAnew returns the steps that the last history has.
func (p Plan) afterAnew() Plan {
	for i := len(p) - 1; i >= 0; i-- {
		if p[i].Anew {
			return p[i+1:]
		}
	}
	return p
}
