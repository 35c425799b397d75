package dotnet

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Context is the SDK's WorkflowContext, for one turn.
type Context struct {
	InstanceID string

	// seed is the execution ID of the work item.
	seed         string
	now          time.Time
	steps, guids int32
	// pending has the actions that the history lacks, and results the outcomes, by the numbers of their steps.
	pending   map[int32]*protos.WorkflowAction
	results   map[int32]*Task
	waits     []wait
	buffered  []*protos.HistoryEvent
	continued *protos.CompleteWorkflowAction

	// suspend pauses the running branch, and stops end all branches.
	suspend func(*Task) bool
	stops   []func()
}

type wait struct {
	name string
	task *Task
}

// resultOf also keeps a result that precedes the call of its step.
func (c *Context) resultOf(step int32) *Task {
	if c.results[step] == nil {
		c.results[step] = new(Task)
	}
	return c.results[step]
}

func (c *Context) begin(action *protos.WorkflowAction) *Task {
	action.Id = c.steps
	c.steps++
	task := c.resultOf(action.Id)
	if !task.done || action.GetScheduleTask() == nil {
		c.pending[action.Id] = action
	}
	return task
}

func (c *Context) guid(counter int32, name string) string {
	return uuid.NewSHA1(uuid.Nil, fmt.Appendln(nil, c.seed, c.InstanceID, counter, name)).String()
}

// NewGUID derives a GUID from the execution ID, the instance ID and a counter.
func (c *Context) NewGUID() string {
	c.guids++
	return c.guid(c.guids, "")
}

// CallActivity begins an activity, whose TaskExecutionKey follows from its number and name.
func (c *Context) CallActivity(name, input string) *Task {
	call := &protos.ScheduleTaskAction{Name: name, Input: wrapperspb.String(input), TaskExecutionId: c.guid(c.steps, name)}
	return c.begin(&protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_ScheduleTask{ScheduleTask: call}})
}

// CallWithRetries begins an activity with a retry policy. Each pause names the first attempt.
func (c *Context) CallWithRetries(name, input string, attempts int, pause time.Duration) *Task {
	return c.callWithRetries(name, input, attempts, pause, func(error) bool { return true })
}

// CallWithPythonRetries is CallWithRetries with the policy of the Python SDK, which retries no NonRetryableError.
func (c *Context) CallWithPythonRetries(name, input string, attempts int, pause time.Duration) *Task {
	return c.callWithRetries(name, input, attempts, pause, func(err error) bool {
		e, ok := errors.AsType[*Exception](err)
		return !ok || e.causeType != "NonRetryableError"
	})
}

func (c *Context) callWithRetries(name, input string, attempts int, pause time.Duration, isRetried func(error) bool) *Task {
	origin := &protos.CreateTimerAction_ActivityRetry{ActivityRetry: &protos.TimerOriginActivityRetry{TaskExecutionId: c.guid(c.steps, name)}}
	return c.Async(func() (string, error) {
		for attempt := 1; ; attempt++ {
			result, err := c.Await(c.CallActivity(name, input))
			if err == nil || attempt >= attempts || !isRetried(err) {
				return result, err
			}
			_, _ = c.Await(c.timer(pause, &protos.CreateTimerAction{Origin: origin}))
		}
	})
}

// CallChild begins a child workflow, with a new GUID if id is empty. Its error does not say why the child has failed.
func (c *Context) CallChild(name, id, input string) *Task {
	if id == "" {
		id = c.NewGUID()
	}
	call := &protos.CreateChildWorkflowAction{Name: name, InstanceId: id, Input: wrapperspb.String(input)}
	return c.Async(func() (string, error) {
		result, err := c.Await(c.begin(&protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_CreateChildWorkflow{CreateChildWorkflow: call}}))
		if err != nil {
			return "", taskFailed("Child workflow '"+name+"' failed", "")
		}
		return result, nil
	})
}

// CreateTimer begins a timer.
func (c *Context) CreateTimer(delay time.Duration) *Task {
	return c.timer(delay, &protos.CreateTimerAction{Origin: &protos.CreateTimerAction_CreateTimer{CreateTimer: new(protos.TimerOriginCreateTimer)}})
}

func (c *Context) timer(delay time.Duration, timer *protos.CreateTimerAction) *Task {
	timer.FireAt = timestamppb.New(c.now.Add(delay))
	if delay < 0 {
		timer.FireAt = timestamppb.New(time.Date(9999, 12, 31, 23, 59, 59, 999_999_999, time.UTC))
	}
	return c.begin(&protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_CreateTimer{CreateTimer: timer}})
}

// Wait begins a wait for an event, which the history does not record.
func (c *Context) Wait(name string) *Task {
	task := new(Task)
	c.waits = append(c.waits, wait{name, task})
	matches := func(e *protos.HistoryEvent) bool { return strings.EqualFold(e.GetEventRaised().GetName(), name) }
	if i := slices.IndexFunc(c.buffered, matches); i >= 0 {
		task.finish(c.buffered[i].GetEventRaised().GetInput().GetValue(), nil)
		c.buffered = slices.Delete(c.buffered, i, i+1)
	}
	return task
}

// WaitWithin begins a wait with a timer, even if the event is buffered. A negative timeout never ends, and zero always fails.
func (c *Context) WaitWithin(name string, timeout time.Duration) *Task {
	canceled := &Exception{Type: "System.Threading.Tasks.TaskCanceledException", Message: "A task was canceled."}
	if timeout == 0 {
		return &Task{done: true, err: canceled}
	}
	timer := c.timer(timeout, &protos.CreateTimerAction{Origin: &protos.CreateTimerAction_ExternalEvent{ExternalEvent: &protos.TimerOriginExternalEvent{Name: name}}})
	task := c.Wait(name)
	timer.whenDone(func() { task.finish("", canceled) })
	return task
}

// SendEvent raises an event at another instance. It cannot be awaited.
func (c *Context) SendEvent(id, name, data string) {
	event := &protos.SendEventAction{Instance: &protos.WorkflowInstance{InstanceId: id}, Name: name, Data: wrapperspb.String(data)}
	c.begin(&protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_SendEvent{SendEvent: event}})
}

// ContinueAsNew restarts the instance with an input and the buffered events.
func (c *Context) ContinueAsNew(input string) {
	c.continued = &protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW, Result: wrapperspb.String(input)}
	c.begin(completion(c.continued))
}
