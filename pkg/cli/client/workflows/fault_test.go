package workflows_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestOnlyAStepThatIsRepeatedCountsAsRetrying(t *testing.T) {
	due := time.Unix(99, 0)
	var (
		running   = &workflows.Attempt{}
		completed = &workflows.Attempt{End: due}
		failed    = &workflows.Attempt{End: due, Failed: true, Error: "down"}
		pausing   = &workflows.Attempt{End: due, Failed: true, Error: "down", RetryAt: due}
	)
	ninth := []workflowapi.Wait{{EventID: new(int32(0)), Attempt: workflowapi.Attempt{Number: 9, Max: 20, LastError: "down", Next: due}}}
	held := []workflowapi.Wait{{EventID: new(int32(0)), Attempt: workflowapi.Attempt{Number: 2, LastError: "down", Postponed: true}}}
	type steps = [][]*workflows.Attempt
	for name, c := range map[string]struct {
		status string
		steps  steps
		waits  []workflowapi.Wait
		want   *workflows.FaultRetry
	}{
		"the first attempt":       {"RUNNING", steps{{running}}, nil, nil},
		"a caught failure":        {"RUNNING", steps{{pausing, failed}, {running}}, nil, nil},
		"a successful retry":      {"RUNNING", steps{{pausing, completed}}, nil, nil},
		"a terminated instance":   {"TERMINATED", steps{{pausing}}, nil, nil},
		"a result after the wait": {"RUNNING", steps{{completed}}, ninth, nil},
		"a held activity":         {"RUNNING", steps{{running}}, held, nil},
		"a policy's pause":        {"RUNNING", steps{{pausing, pausing}}, nil, &workflows.FaultRetry{Attempt: 3, Due: due}},
		"a policy's attempt":      {"RUNNING", steps{{pausing, running}}, nil, &workflows.FaultRetry{Attempt: 2}},
		"activityRetries":         {"RUNNING", steps{{running}}, ninth, &workflows.FaultRetry{Attempt: 9, Max: 20, Due: due}},
		"a fan-out":               {"RUNNING", steps{{pausing}, {pausing, pausing, running}, {running}}, nil, &workflows.FaultRetry{Attempt: 3, Others: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			var course workflows.Course
			for _, attempts := range c.steps {
				course.Steps = append(course.Steps, &workflows.Step{Kind: workflows.ActivityStep, Name: "charge", Attempts: attempts})
			}
			f := workflows.FaultOf(workflowapi.Explanation{Instance: workflowapi.Instance{Status: c.status}, Waits: c.waits}, course)
			if c.want == nil {
				assert.Nil(t, f)
				return
			}
			require.NotNil(t, f)
			assert.Equal(t, c.want, f.Retry)
			assert.Equal(t, "activity charge: down", f.Step+": "+f.Cause())
		})
	}
}

func TestAFaultIsTheInnermostFatalError(t *testing.T) {
	e := workflowapi.Explanation{
		Instance: workflowapi.Instance{Status: "FAILED", Failure: "'totl'"}, ErrorType: "KeyError", StackTrace: "outer",
		FailedSteps: []workflowapi.FailedStep{{Kind: "child", Name: "pay", InstanceID: "p1", Cause: &workflowapi.FailedStep{
			Kind: "activity", Name: "charge", Attempts: 3, ErrorType: "OSError", ErrorMessage: "down", StackTrace: "inner",
		}}},
	}
	assert.Equal(t, &workflows.Fault{Type: "KeyError", Message: "'totl'", Stack: "outer"}, workflows.FaultOf(e, workflows.Course{}))
	e.FailedSteps[0].Fatal = true
	want := &workflows.Fault{Step: "activity charge", Child: "p1", Type: "OSError", Message: "down", Stack: "inner", Failures: 3}
	assert.Equal(t, want, workflows.FaultOf(e, workflows.Course{}))
}

func TestCause(t *testing.T) {
	const rpc = "<_InactiveRpcError of RPC that terminated with:\n\tstatus = StatusCode.NOT_FOUND\n\tdetails = \"no \"db\"\"\n\tdebug_error_string = \"x"
	for _, c := range [][3]string{
		{"KeyError", "'totl'", "KeyError: 'totl'"},
		{"TimeoutError", "TimeoutError", "TimeoutError"},
		{"Error", "", "Error"},
		{"TaskFailedError", "Sub-orchestration task #1 failed: a:0001: Activity task #12 failed: bank: down", "bank: down"},
		{"TaskFailedError", "a: Activity task #1 failed: ", "a: Activity task #1 failed:"},
		{"*errors.errorString", "task failed with an error: down", "down"},
		{"", "Task 'charge' (#0) failed with an unhandled exception: down", "down"},
		{"Dapr.Workflow.WorkflowTaskFailedException", "Task failed: down", "down"},
		{"Refund", "no refund after a: Activity task #1 failed: down", "Refund: no refund after a: Activity task #1 failed: down"},
		{"DaprGrpcError", rpc + "\"\n> for a", `DaprGrpcError: no "db" (NOT_FOUND) for a`},
		{"", rpc + "…", `no "db" (NOT_FOUND)`},
	} {
		f := workflows.Fault{Type: c[0], Message: c[1]}
		assert.Equal(t, c[2], f.Cause())
	}
}
