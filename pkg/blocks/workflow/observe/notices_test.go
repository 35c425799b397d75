package observe_test

import (
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestAFailureAndAStallNameTheUsersLine(t *testing.T) {
	var out strings.Builder
	recorder := diagnostics.New(telemetry.Discard())
	recorder.EnableNotices(telemetry.NewLogger(&out, telemetry.LogOptions{}))
	o := observe.New(observe.Options{Symptoms: recorder})
	start := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{
		ExecutionStarted: &protos.ExecutionStartedEvent{Name: "checkout", WorkflowInstance: &protos.WorkflowInstance{InstanceId: "order-7"}},
	}}
	failure := &protos.TaskFailureDetails{ErrorType: "KeyError", ErrorMessage: "'totl'", StackTrace: wrapperspb.String(`  File "app.py", line 12, in checkout`)}
	for title, happen := range map[string]func(){
		"checkout has failed": func() { o.Ended(start, protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, failure, time.Now()) },
		"checkout is stalled": func() { o.Stalled(start, failures.Stall(failure)) },
	} {
		out.Reset()
		happen()
		for _, want := range []string{title, "order-7", "KeyError", "'totl'", "app.py:12 in checkout"} {
			require.Contains(t, out.String(), want)
		}
	}
}
