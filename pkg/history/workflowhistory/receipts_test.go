package workflowhistory_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// leftAfter counts what is left after one turn with some events, a step, and the bytes of its receipts.
func leftAfter(events int, receipts string) [2]int {
	turn := &protos.HistoryEvent{EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}
	turn.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 10006, protowire.BytesType), receipts))
	history := []*protos.HistoryEvent{turn}
	for range events {
		history = append(history, &protos.HistoryEvent{EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "go"}}})
	}
	history = append(history, &protos.HistoryEvent{EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{}}})
	unconsumed, undecided := workflowhistory.BufferOf(history, func(*protos.HistoryEvent) bool { return true }).Left()
	return [2]int{len(unconsumed), len(undecided)}
}

func TestStoredReceipts(t *testing.T) {
	assert.Equal(t, [2]int{3, 0}, leftAfter(3, "\x01"))
	assert.Equal(t, [2]int{1, 0}, leftAfter(3, "\x01\x02\x03"))
	assert.Equal(t, [2]int{1, 1}, leftAfter(3, "\x01\x01\x03\x02\x01"))
	assert.Equal(t, [2]int{0, 3}, leftAfter(3, "\x02\x02\x03"), "a newer format")
	assert.Equal(t, [2]int{0, 3}, leftAfter(3, ""), "an older sidecar")
	assert.Equal(t, [2]int{0, 0}, leftAfter(1, ""), "the only input has begun the step")
}

func FuzzReceipts(f *testing.F) {
	f.Add("\x01\x02\x03\x7f")
	f.Fuzz(func(t *testing.T, receipts string) {
		left := leftAfter(3, receipts)
		assert.LessOrEqual(t, left[0]+left[1], 3)
	})
}

func TestTheRunsOfLongIDsAreDistinctAndNoLonger(t *testing.T) {
	of := func(end string) string {
		return workflowhistory.RunID(&protos.WorkflowInstance{InstanceId: strings.Repeat("€", 341) + end}, workflowhistory.FailedRun)
	}
	assert.LessOrEqual(t, len(of("a")), 1024)
	assert.True(t, utf8.ValidString(of("a")))
	assert.NotEqual(t, of("a"), of("b"))
}
