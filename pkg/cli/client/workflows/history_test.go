package workflows

import (
	"cmp"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func eachOf(t *testing.T, use func(*protos.HistoryEvent), lines ...string) {
	t.Helper()
	for _, line := range lines {
		e := &protos.HistoryEvent{}
		require.NoError(t, prototext.Unmarshal([]byte(line), e))
		e.Timestamp = cmp.Or(e.GetTimestamp(), &timestamppb.Timestamp{Seconds: 1})
		use(e)
	}
}

func TestASuspensionOutlastsAStallInTheHistory(t *testing.T) {
	var rows timeline
	var statuses []string
	eachOf(t, func(e *protos.HistoryEvent) { statuses = append(statuses, rows.next(e).Status) },
		`workflowStarted{}`, `executionStarted{}`, `executionSuspended{}`, `executionStalled{}`, `workflowStarted{}`, `executionResumed{}`, `executionTerminated{}`)
	assert.Equal(t, []string{"PENDING", "RUNNING", "SUSPENDED", "STALLED", "SUSPENDED", "RUNNING", "TERMINATED"}, statuses)
}

func TestAnEventEndsTheStepOfItsTimeout(t *testing.T) {
	b := newCourseBuilder()
	eachOf(t, b.add, `eventId:0 timerCreated{externalEvent{name:"go"}}`, `eventId:1 timerCreated{externalEvent{name:"go"}}`, `eventRaised{name:"Go"}`)
	first, second := b.Steps[0].Last(), b.Steps[1].Last()
	assert.True(t, first.Cancelled)
	assert.NotZero(t, first.End)
	assert.Zero(t, second.End)
}
