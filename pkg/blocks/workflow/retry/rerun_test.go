package retry_test

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

type request = protos.RerunWorkflowFromEventRequest

var source = []string{
	`workflowStarted{}`,
	`executionStarted{name:"order" workflowInstance{instanceId:"old"}}`,
	`eventId:0 childWorkflowInstanceCreated{instanceId:"old:0000"}`,
	`eventId:1 childWorkflowInstanceCreated{instanceId:"custom" input{value:"1"}}`,
	`eventId:2 timerCreated{externalEvent{name:"go"}}`,
	`workflowStarted{}`,
	`childWorkflowInstanceCompleted{taskScheduledId:0 signerCertificate:"of old"}`,
	`eventRaised{name:"go"}`,
	`eventId:3 taskScheduled{input{value:"3"}}`,
	`eventId:4 timerCreated{fireAt{seconds:5}}`,
	`workflowStarted{}`,
	`taskCompleted{taskScheduledId:3}`,
	`eventId:5 executionCompleted{workflowStatus:ORCHESTRATION_STATUS_COMPLETED}`,
}

func TestHistory(t *testing.T) {
	const again, start = ` rerunParentInstanceInfo{instanceID:"old"}}`, `executionStarted{name:"order" workflowInstance{instanceId:"new"}}`
	for name, c := range map[string]struct {
		req  *request
		want []string
	}{
		"an activity with another input": {&request{EventID: 3, OverwriteInput: true, Input: wrapperspb.String("x")}, []string{
			source[0], start, `eventId:1 childWorkflowInstanceCreated{instanceId:"new:0001" input{value:"1"}` + again, source[4],
			source[5], source[2], `childWorkflowInstanceCompleted{taskScheduledId:0}`, source[7],
			`eventId:3 taskScheduled{input{value:"x"}` + again, `eventId:4 timerCreated{fireAt{seconds:5}` + again,
		}},
		"a child with another ID and no input": {&request{EventID: 1, OverwriteInput: true, NewChildWorkflowInstanceID: new("kid")}, []string{
			source[0], start, `eventId:0 childWorkflowInstanceCreated{instanceId:"new:0000"` + again,
			`eventId:1 childWorkflowInstanceCreated{instanceId:"kid"` + again, `eventId:2 timerCreated{externalEvent{name:"go"}` + again,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c.req.SourceInstanceID = "old"
			old, now := historytest.History(t, source...), historytest.Minute(100)
			got, err := retry.RerunHistory(old, c.req, "new", now)
			require.NoError(t, err)
			require.Len(t, got, len(c.want))
			assert.Equal(t, historytest.Minute(0), got[0].GetTimestamp().AsTime(), "the workflow's clock must not change")
			assert.Equal(t, now, got[1].GetTimestamp().AsTime())
			assert.Equal(t, now, got[len(got)-1].GetTimestamp().AsTime())
			instance := got[1].GetExecutionStarted().GetWorkflowInstance()
			assert.NotEmpty(t, instance.GetExecutionId().GetValue())
			instance.ExecutionId = nil
			for i, want := range historytest.History(t, c.want...) {
				want.Timestamp = got[i].GetTimestamp()
				assert.True(t, proto.Equal(want, got[i]), "event %d is %v, want %v", i, got[i], want)
			}
			for i, want := range historytest.History(t, source...) {
				assert.True(t, proto.Equal(want, old[i]), "event %d of the source has changed", i)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	child := append([]string{`executionStarted{parentInstance{}}`}, source[2:]...)
	for text, c := range map[string]struct {
		history []string
		req     *request
		code    codes.Code
	}{
		"'old' is not in a terminal state":                                {source[:5], &request{}, codes.InvalidArgument},
		"'old': cannot rerun from child-workflows":                        {child, &request{}, codes.InvalidArgument},
		"does not have history event with ID '4294967295'":                {source, &request{EventID: 1<<32 - 1}, codes.NotFound},
		"cannot write input to timer event '4'":                           {source, &request{EventID: 4, OverwriteInput: true}, codes.InvalidArgument},
		"cannot set new child workflow instance ID on timer event '2'":    {source, &request{EventID: 2, NewChildWorkflowInstanceID: new("x")}, codes.InvalidArgument},
		"cannot set new child workflow instance ID on activity event '3'": {source, &request{EventID: 3, NewChildWorkflowInstanceID: new("x")}, codes.InvalidArgument},

		"target event '*protos.HistoryEvent_ExecutionCompleted' with ID '5' is not an event that can be rerun": {source, &request{EventID: 5}, codes.NotFound},
	} {
		c.req.SourceInstanceID = "old"
		_, err := retry.RerunHistory(historytest.History(t, c.history...), c.req, "new", historytest.Minute(0))
		assert.EqualError(t, err, status.Error(c.code, text).Error())
	}
}

func TestNewID(t *testing.T) {
	id, err := retry.NewRerunID(&request{SourceInstanceID: "old", NewInstanceID: new("new")})
	require.NoError(t, err)
	assert.Equal(t, "new", id)
	id, err = retry.NewRerunID(&request{SourceInstanceID: "old"})
	require.NoError(t, err)
	assert.Len(t, id, 36)
	for _, req := range []*request{{}, {SourceInstanceID: "old", NewInstanceID: new("old")}} {
		_, err = retry.NewRerunID(req)
		assert.Equal(t, codes.InvalidArgument, status.Code(err))
	}
}
