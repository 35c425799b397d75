package workflowcheck

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

// checkRerun strictly checks a rerun from the second step, with a worker that gives each step an input.
func checkRerun(t *testing.T, input func() string) Report {
	t.Helper()
	var recorded protos.WorkflowRequest
	require.NoError(t, prototext.Unmarshal([]byte(`pastEvents: [{workflowStarted {}}, {executionStarted {name: "order"}},
		{taskScheduled {name: "q" input {value: "`+uuid.NewString()+`"}}}, {workflowStarted {}}, {taskCompleted {}},
		{eventId: 1 taskScheduled {name: "q" rerunParentInstanceInfo {instanceID: "o1"}}}]`), &recorded))
	h, _ := newHub(t.Context(), nil, nil)
	defer close(h.items)
	go func() {
		for req := range h.items {
			res := new(protos.WorkflowResponse)
			if id, begins := map[int]int32{2: 0, 5: 1}[len(req.GetPastEvents())]; begins {
				res.Actions = []*protos.WorkflowAction{{Id: id, WorkflowActionType: &protos.WorkflowAction_ScheduleTask{
					ScheduleTask: &protos.ScheduleTaskAction{Name: "q", Input: wrapperspb.String(input())},
				}}}
			}
			h.complete(res)
		}
	}()
	c := &checker{
		Options: Options{TurnTimeout: time.Minute}, worker: &worker{hub: h},
		instances: make([]Instance, 1), outcomes: make([]outcome, 1), kept: []History{{Events: recorded.GetPastEvents()}},
	}
	for ; c.prepare(); c.round++ {
		lost, err := c.replay(t.Context(), 0)
		require.NoError(t, lost)
		require.NoError(t, err)
	}
	return newReport(Source{Instances: c.instances}, c.outcomes, workersdk.Of("grpc-dotnet"), true)
}

func TestOnlyARandomUUIDFailsARerun(t *testing.T) {
	assert.Zero(t, checkRerun(t, uuid.New().String).Failed)
	random := checkRerun(t, uuid.NewString)
	require.Len(t, random.Warnings, 1)
	assert.Equal(t, inputStamped, random.Warnings[0].Cause)
}
