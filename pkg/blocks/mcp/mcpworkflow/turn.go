package mcpworkflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// The parts of the names of the workflows.
const prefix, listSuffix, callInfix = reservedactor.MCPPrefix, ".ListTools", ".CallTool."

// failureType is the type of all failures of the workflows and their activities.
const failureType = "MCPError"

// Reserved reports whether a workflow or an activity is one of those that Servers runs.
func Reserved(name string) bool { return strings.HasPrefix(name, prefix) }

// operation is what the name of a workflow says. server is empty if the name has neither form.
type operation struct{ name, server, tool string }

func parse(name string) operation {
	rest := strings.TrimPrefix(name, prefix)
	if server, tool, _ := strings.Cut(rest, callInfix); tool != "" {
		return operation{name, server, tool}
	}
	if server, ok := strings.CutSuffix(rest, listSuffix); ok {
		return operation{name: name, server: server}
	}
	return operation{name: name}
}

func (op operation) calls() bool { return op.tool != "" }

// activity returns the name that Dapr gives to the workflow's activity.
func (op operation) activity() string {
	if op.calls() {
		return prefix + op.server + ".call-tool"
	}
	return prefix + op.server + ".list-tools"
}

func (op operation) notRegistered(why error) error {
	return fmt.Errorf("the workflow %.500q is not registered: %w", op.name, why)
}

// hooks returns the hooks on one side of the activity, and the name of their list.
func (op operation) hooks(m resource.MCPMiddleware, after bool) ([]resource.MCPHook, string) {
	switch {
	case op.calls() && after:
		return m.AfterCallTool, "afterCallTool"
	case op.calls():
		return m.BeforeCallTool, "beforeCallTool"
	case after:
		return m.AfterListTools, "afterListTools"
	}
	return m.BeforeListTools, "beforeListTools"
}

// payload is the input of each step: the JSON of the messages in Dapr's workflows/v1/mcp.proto. The generated types would
// turn all numbers of the arguments into floats.
type payload struct {
	Name      string          `json:"name,omitempty"`
	ToolName  string          `json:"toolName,omitempty"`
	Arguments json.RawMessage `json:"arguments,omitempty"`
	Result    []byte          `json:"result,omitempty"`
}

// step is a hook, or the activity.
type step struct {
	id int32
	// hook is nil for the activity, which has an execution.
	hook                     *resource.MCPHookWorkflow
	execution, input, output string
	ended                    bool
	failure                  *protos.TaskFailureDetails
}

// progress is what a history says. The steps run one after the other.
type progress struct {
	op        operation
	input     string
	steps     []step
	suspended bool
}

func (p *progress) last() *step {
	if len(p.steps) == 0 {
		return nil
	}
	return &p.steps[len(p.steps)-1]
}

func read(history []*protos.HistoryEvent) (p progress) {
	end := func(id int32, output *wrapperspb.StringValue, failure *protos.TaskFailureDetails) {
		if s := p.last(); s != nil && s.id == id && !s.ended {
			s.ended, s.output, s.failure = true, output.GetValue(), failure
		}
	}
	for _, event := range history {
		switch e := event.GetEventType().(type) {
		case *protos.HistoryEvent_ExecutionStarted:
			p.op, p.input = parse(e.ExecutionStarted.GetName()), e.ExecutionStarted.GetInput().GetValue()
		case *protos.HistoryEvent_ExecutionSuspended:
			p.suspended = true
		case *protos.HistoryEvent_ExecutionResumed:
			p.suspended = false
		case *protos.HistoryEvent_TaskScheduled:
			task := e.TaskScheduled
			p.steps = append(p.steps, step{id: event.GetEventId(), execution: task.GetTaskExecutionId(), input: task.GetInput().GetValue()})
		case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
			child := e.ChildWorkflowInstanceCreated
			hook := &resource.MCPHookWorkflow{WorkflowName: child.GetName(), AppID: event.GetRouter().GetTargetAppID()}
			p.steps = append(p.steps, step{id: event.GetEventId(), hook: hook, input: child.GetInput().GetValue()})
		case *protos.HistoryEvent_TaskCompleted:
			end(e.TaskCompleted.GetTaskScheduledId(), e.TaskCompleted.GetResult(), nil)
		case *protos.HistoryEvent_TaskFailed:
			end(e.TaskFailed.GetTaskScheduledId(), nil, cmp.Or(e.TaskFailed.GetFailureDetails(), new(protos.TaskFailureDetails)))
		case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
			end(e.ChildWorkflowInstanceCompleted.GetTaskScheduledId(), e.ChildWorkflowInstanceCompleted.GetResult(), nil)
		case *protos.HistoryEvent_ChildWorkflowInstanceFailed:
			failed := e.ChildWorkflowInstanceFailed
			end(failed.GetTaskScheduledId(), nil, cmp.Or(failed.GetFailureDetails(), new(protos.TaskFailureDetails)))
		}
	}
	return p
}

// Turn responds to a turn as a worker would. It returns nil if the workflow's name is not Reserved.
//
// It replays no code. It goes on from the last step, with those hooks of the current resource that have not run, so a
// change of the hooks does not break a running instance.
func (s *Servers) Turn(req *protos.WorkflowRequest) *protos.WorkflowResponse {
	if !Reserved(nameOf(req)) {
		return nil
	}
	res, p := &protos.WorkflowResponse{InstanceId: req.GetInstanceId()}, read(slices.Concat(req.GetPastEvents(), req.GetNewEvents()))
	last := p.last()
	if p.suspended || last != nil && !last.ended {
		return res
	}
	spec, err := s.spec(p.op)
	var action *protos.WorkflowAction
	if err == nil {
		action, err = p.next(spec.Middleware, s.appID)
	}
	if err != nil {
		action = ending(&protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, FailureDetails: failureOf(err)})
	}
	if last != nil {
		action.Id = last.id + 1
	}
	res.Actions = []*protos.WorkflowAction{action}
	return res
}

func nameOf(req *protos.WorkflowRequest) string {
	for _, events := range [][]*protos.HistoryEvent{req.GetPastEvents(), req.GetNewEvents()} {
		for _, e := range events {
			if started := e.GetExecutionStarted(); started != nil {
				return started.GetName()
			}
		}
	}
	return ""
}

// next returns the action after the last step, which has ended. An error fails the workflow.
func (p *progress) next(m resource.MCPMiddleware, appID string) (*protos.WorkflowAction, error) {
	activity := slices.IndexFunc(p.steps, func(s step) bool { return s.hook == nil })
	after := activity >= 0
	hooks, list := p.op.hooks(m, after)
	hooks, mutate := slices.Clone(hooks), false
	for _, ran := range p.steps[activity+1:] {
		i := slices.IndexFunc(hooks, func(h resource.MCPHook) bool {
			return ran.hook != nil && h.Workflow.WorkflowName == ran.hook.WorkflowName && cmp.Or(h.Workflow.AppID, appID) == cmp.Or(ran.hook.AppID, appID)
		})
		if mutate = i >= 0 && hooks[i].Mutate; i >= 0 {
			hooks = slices.Delete(hooks, i, i+1)
		}
	}
	data, err := p.payload(mutate, after)
	if last := p.last(); err != nil && last != nil && last.hook != nil {
		err = fmt.Errorf("the %s hook %s: %w", list, last.hook.WorkflowName, err)
	}
	switch {
	case err != nil && p.op.calls() && !after: // a model can read this result, and try something else
		return completion(errorResult(err)), nil
	case err != nil:
		return nil, err
	case len(hooks) == 0 && after:
		return completion(data.Result), nil
	}
	input, err := json.Marshal(data)
	if err != nil {
		return nil, err
	}
	if len(hooks) == 0 {
		return &protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_ScheduleTask{ScheduleTask: &protos.ScheduleTaskAction{
			Name: p.op.activity(), Input: wrapperspb.String(string(input)), TaskExecutionId: uuid.NewString(),
		}}}, nil
	}
	hook := hooks[0].Workflow
	action := &protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_CreateChildWorkflow{
		CreateChildWorkflow: &protos.CreateChildWorkflowAction{Name: hook.WorkflowName, Input: wrapperspb.String(string(input))},
	}}
	if cmp.Or(hook.AppID, appID) != appID {
		action.Router = &protos.TaskRouter{TargetAppID: &hook.AppID}
	}
	return action, nil
}

// payload returns the input of the next step. mutate says that the output of the last hook counts.
func (p *progress) payload(mutate, after bool) (data payload, err error) {
	last := p.last()
	if last != nil {
		if last.failure != nil {
			return data, errors.New(workflowhistory.FailureText(last.failure))
		}
		if err := json.Unmarshal([]byte(cmp.Or(last.input, "null")), &data); err != nil {
			return data, fmt.Errorf("the input of the last step: %w", err)
		}
	}
	data.Name, data.ToolName = p.op.server, p.op.tool
	var given payload
	switch {
	case last == nil && p.op.calls():
		var input struct{ Arguments json.RawMessage } // other fields may have any type
		err = json.Unmarshal([]byte(cmp.Or(p.input, "null")), &input)
		if data.Arguments = orEmpty(input.Arguments); err != nil || !isObject(data.Arguments) {
			return data, errors.New(`the input must be a JSON object such as {"arguments": {"city": "Oslo"}}`)
		}
	case last != nil && last.hook == nil:
		data.Result = []byte(last.output)
	case mutate && after:
		if json.Unmarshal([]byte(last.output), &given) != nil || !isObject(given.Result) {
			return data, errors.New(`it has mutate, so it must return its input, with the base64 of a JSON object as "result"`)
		}
		data.Result = given.Result
	case mutate && p.op.calls():
		if json.Unmarshal([]byte(last.output), &given) != nil || !isObject(given.Arguments) {
			return data, errors.New(`it has mutate, so it must return its input, with a JSON object as "arguments"`)
		}
		data.Arguments = given.Arguments
	}
	return data, nil
}

func isObject(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) && json.Valid(text)
}

func orEmpty(arguments json.RawMessage) json.RawMessage {
	if len(arguments) == 0 || string(arguments) == "null" {
		return json.RawMessage("{}")
	}
	return arguments
}

// errorResult returns a CallToolResult.
func errorResult(err error) json.RawMessage {
	text, _ := json.Marshal(err.Error()) // a string has a JSON form
	return fmt.Appendf(nil, `{"content":[{"type":"text","text":%s}],"isError":true}`, text)
}

func failureOf(err error) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: failureType, ErrorMessage: strings.ToValidUTF8(err.Error(), "\uFFFD")}
}

func completion(result []byte) *protos.WorkflowAction {
	return ending(&protos.CompleteWorkflowAction{
		WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED, Result: wrapperspb.String(strings.ToValidUTF8(string(result), "\uFFFD")),
	})
}

func ending(end *protos.CompleteWorkflowAction) *protos.WorkflowAction {
	return &protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: end}}
}
