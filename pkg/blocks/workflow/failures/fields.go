package failures

import (
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// These fields are added to Dapr's messages, and are stored.
const (
	attemptField    = 10020
	stackTraceField = 10021
)

// maxStackTrace limits the stack trace of a stall, in bytes.
const maxStackTrace = 8 << 10

// SetAttempt notes in the failure of a step how many attempts have failed before it. It leaves other events, and the failure of a
// first attempt, unchanged.
func SetAttempt(result *protos.HistoryEvent, failed int) {
	if failed > 0 && Is(result) {
		workflowhistory.AddField(result, attemptField, version, protowire.AppendVarint(nil, uint64(failed)))
	}
}

// AttemptOf returns the number of SetAttempt, or 0.
func AttemptOf(result *protos.HistoryEvent) int {
	failed, _ := protowire.ConsumeVarint(workflowhistory.AddedField(result, attemptField, version))
	return int(failed)
}

// Stall returns the stall for an uncaught error, with its stack trace.
func Stall(failure *protos.TaskFailureDetails) *protos.ExecutionStalledEvent {
	stall := workflowhistory.FailureStall(failure)
	if trace := failure.GetStackTrace().GetValue(); trace != "" {
		workflowhistory.AddField(stall, stackTraceField, version, []byte(printable.Head(trace, maxStackTrace)))
	}
	return stall
}

// StackTraceOf returns the stack trace of a Stall, or "". stall may be nil.
func StackTraceOf(stall *protos.ExecutionStalledEvent) string {
	return string(workflowhistory.AddedField(stall, stackTraceField, version))
}
