package mcpworkflow_test

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/resource"
)

const (
	call, list = "dapr.internal.mcp.m.CallTool.a.b", "dapr.internal.mcp.m.ListTools"
	result     = `{"content":[]}`
)

// instance plays the engine for one workflow.
type instance struct {
	t       *testing.T
	servers *mcpworkflow.Servers
	history []*protos.HistoryEvent
}

func start(t *testing.T, name, input, hooks string) *instance {
	t.Helper()
	in := &instance{t: t, servers: mcpworkflow.New("app", nil), history: []*protos.HistoryEvent{{
		EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: name, Input: wrapperspb.String(input)}},
	}}}
	in.setHooks(hooks)
	return in
}

func (in *instance) setHooks(hooks string) {
	loaded, err := resource.Parse("f.yaml", []byte(
		"{apiVersion: dapr.io/v1alpha1, kind: MCPServer, metadata: {name: m}, spec: {endpoint: {stdio: {command: x, timeout: 1ms}}, middleware: {"+hooks+"}}}"))
	require.NoError(in.t, err)
	require.NoError(in.t, in.servers.Apply(in.t.Context(), &resource.Settings{Resources: loaded}))
}

// turn records the next action, and describes it.
func (in *instance) turn() string {
	actions := in.servers.Turn(&protos.WorkflowRequest{PastEvents: in.history}).GetActions()
	if len(actions) == 0 {
		return "waits"
	}
	state := &protos.WorkflowRuntimeState{InstanceId: "i", StartEvent: new(protos.ExecutionStartedEvent)}
	_, err := runtimestate.NewApplier("app", "default").Actions(state, nil, actions, nil, nil)
	require.NoError(in.t, err)
	in.history = append(in.history, state.GetNewEvents()...)
	a := actions[0]
	switch child, end := a.GetCreateChildWorkflow(), a.GetCompleteWorkflow(); {
	case child != nil:
		return strings.TrimPrefix(a.GetRouter().GetTargetAppID()+"/", "/") + child.GetName() + " " + child.GetInput().GetValue()
	case end.GetFailureDetails() != nil:
		return "fails " + end.GetFailureDetails().GetErrorMessage()
	case end != nil:
		return "returns " + end.GetResult().GetValue()
	}
	return "activity " + a.GetScheduleTask().GetInput().GetValue()
}

// after ends the last step, with a failure if the output is "!", and takes the next turn.
func (in *instance) after(output string) string {
	last, e := in.history[len(in.history)-1], new(protos.HistoryEvent)
	id, value := last.GetEventId(), wrapperspb.String(output)
	switch {
	case last.GetTaskScheduled() != nil:
		e.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id, Result: value}}
	case output == "!":
		e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{
			TaskScheduledId: id, FailureDetails: &protos.TaskFailureDetails{ErrorMessage: "denied"},
		}}
	default:
		e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceCompleted{ChildWorkflowInstanceCompleted: &protos.ChildWorkflowInstanceCompletedEvent{
			TaskScheduledId: id, Result: value,
		}}
	}
	in.history = append(in.history, e)
	return in.turn()
}

func encoded(text string) string { return `"` + base64.StdEncoding.EncodeToString([]byte(text)) + `"` }

func TestHooksOfACall(t *testing.T) {
	in := start(t, call, `{"toolName":"other","arguments":{"n":12345678901234567891}}`, `
		beforeCallTool: [{workflow: {workflowName: a, appID: app}}, {workflow: {workflowName: a}, mutate: true}, {workflow: {workflowName: a, appID: other}}],
		afterCallTool: [{workflow: {workflowName: b}, mutate: true}, {workflow: {workflowName: a}}]`)
	const head = `{"name":"m","toolName":"a.b","arguments":`
	require.Equal(t, "a "+head+`{"n":12345678901234567891}}`, in.turn())
	require.Equal(t, "waits", in.turn())
	require.Equal(t, "a "+head+`{"n":12345678901234567891}}`, in.after(`{"arguments":{"n":1}}`))
	require.Equal(t, "other/a "+head+`{"n":2}}`, in.after(`{"toolName":"other","arguments":{"n":2}}`))
	require.Equal(t, "activity "+head+`{"n":2}}`, in.after(""))
	require.Equal(t, "b "+head+`{"n":2},"result":`+encoded(result)+"}", in.after(result))
	require.Equal(t, "a "+head+`{"n":2},"result":`+encoded(`{"content":[1]}`)+"}", in.after(`{"result":`+encoded(`{"content":[1]}`)+"}"))
	require.Equal(t, `returns {"content":[1]}`, in.after(result))
}

func TestOutputsOfHooks(t *testing.T) {
	const hook, changed = "[{workflow: {workflowName: h}, mutate: true}]", `{"tools":[1]}`
	for _, tt := range []struct{ name, list, output, want string }{
		{call, "beforeCallTool", "!", `returns {"content":[{"type":"text","text":"the beforeCallTool hook h: denied"}],"isError":true}`},
		{call, "beforeCallTool", "", "so it must return its input"},
		{call, "beforeCallTool", `{"city":"Oslo"}`, "so it must return its input"},
		{call, "afterCallTool", "!", "fails the afterCallTool hook h: denied"},
		{call, "afterCallTool", "null", "fails the afterCallTool hook h: it has mutate, so it must return its input"},
		{list, "beforeListTools", "!", "fails the beforeListTools hook h: denied"},
		{list, "beforeListTools", "7", `activity {"name":"m"}`},
		{list, "afterListTools", "!", "fails the afterListTools hook h: denied"},
		{list, "afterListTools", changed, "so it must return its input"},
		{list, "afterListTools", `{"name":"m","result":` + encoded("{") + "}", "so it must return its input"},
		{list, "afterListTools", `{"name":"m","result":` + encoded(changed) + "}", "returns " + changed},
	} {
		in := start(t, tt.name, "", tt.list+": "+hook)
		if in.turn(); strings.HasPrefix(tt.list, "after") {
			in.after(result)
		}
		assert.Contains(t, in.after(tt.output), tt.want, tt)
	}
}

func TestHooksChangeDuringACall(t *testing.T) {
	in := start(t, call, "", `beforeCallTool: [{workflow: {workflowName: a}}, {workflow: {workflowName: b}}]`)
	require.Regexp(t, "^a ", in.turn())
	in.setHooks(`beforeCallTool: [{workflow: {workflowName: c}}, {workflow: {workflowName: a}}]`)
	require.Regexp(t, "^c ", in.after(""))
	require.Regexp(t, "^activity ", in.after(""))
	in.setHooks(`beforeCallTool: [{workflow: {workflowName: d}}]`)
	require.Equal(t, "returns "+result, in.after(result))
}

func TestWrongStarts(t *testing.T) {
	assert.Contains(t, start(t, call, `{"arguments":[1]}`, "").turn(), `returns {"content":[{"type":"text","text":"the input must be a JSON object such as`)
	assert.Contains(t, start(t, "dapr.internal.mcp.n.ListTools", "", "").turn(), `is not registered: the app app has no MCPServer "n"`)
	assert.Contains(t, start(t, "dapr.internal.mcp.m.CallTool", "", "").turn(), "is not registered: the names are")
	in := start(t, "order", "", "")
	assert.Nil(t, in.servers.Turn(&protos.WorkflowRequest{NewEvents: in.history}))
}

func TestActivityRunsOnlyForItsWorkflow(t *testing.T) {
	in := start(t, call, "", "")
	in.turn()
	task := in.history[1].GetTaskScheduled()
	require.Equal(t, "dapr.internal.mcp.m.call-tool", task.GetName())
	own := &protos.ActivityRequest{Name: task.GetName(), Input: task.GetInput(), TaskExecutionId: task.GetTaskExecutionId()}
	run := func(history []*protos.HistoryEvent, req *protos.ActivityRequest) string {
		res, err := in.servers.Run(t.Context(), history, req)
		require.NoError(t, err)
		return res.GetResult().GetValue() + res.GetFailureDetails().GetErrorMessage()
	}
	assert.Contains(t, run(in.history, own), "the tool a.b of the MCPServer m: not connected after 1ms")
	other := proto.CloneOf(own)
	other.Input = wrapperspb.String(`{"arguments":{"n":1}}`)
	assert.Contains(t, run(in.history, other), "is reserved")
	assert.Contains(t, run(nil, own), "is reserved")
	in.history[0].GetExecutionStarted().Name = "m.CallTool.a.b"
	assert.Contains(t, run(in.history, own), "is reserved")
}

// Whatever the caller and the hooks write, a call ends with a failure or with a JSON object.
func FuzzCall(f *testing.F) {
	f.Add(`{"arguments":{"a":1}}`, `{"arguments":{}}`, `{"result":`+encoded(result)+`}`)
	f.Add(``, `{"Arguments": {}}`, `"{\"content\":1}"`)
	f.Add(`[`, `7`, "\xff")
	f.Fuzz(func(t *testing.T, input, before, after string) {
		const hook = "[{workflow: {workflowName: h}, mutate: true}]"
		in := start(t, call, input, "beforeCallTool: "+hook+", afterCallTool: "+hook)
		got := in.turn()
		for _, output := range []string{before, result, after} {
			if !strings.HasPrefix(got, "returns ") {
				got = in.after(output)
			}
		}
		if output, ok := strings.CutPrefix(got, "returns "); ok {
			require.NoError(t, json.Unmarshal([]byte(output), new(map[string]json.RawMessage)))
		} else {
			require.Regexp(t, "^fails ", got)
		}
	})
}
