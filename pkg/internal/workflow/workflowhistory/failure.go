package workflowhistory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
)

// FailureText returns the message of a failure, or its type if it has none, as Python's TimeoutError. failure may be nil.
func FailureText(failure *protos.TaskFailureDetails) string {
	return cmp.Or(failure.GetErrorMessage(), failure.GetErrorType())
}

// FailedStep is an activity or a child workflow whose last result is a failure.
type FailedStep struct {
	ID int32
	// Child is the name of a child's workflow, and "" for an activity. Message is the FailureText of the result.
	Child, Message string
}

// FatalStep returns the index of the step that has caused a workflow's failure, or -1. Among equal steps, the first wins.
//
// No SDK records the cause, but they put the step's message into the error that they raise in the workflow. Some add the
// step's number, which tells apart the tasks of a fan-out. Otherwise the longest message wins, since it may contain a
// shorter one. For a child, the .NET SDK gives only the name.
func FatalStep(failure *protos.TaskFailureDetails, failed []FailedStep) int {
	best, message := -1, failure.GetErrorMessage()
	for i, s := range failed {
		if strings.Contains(message, fmt.Sprintf("#%d failed: %s", s.ID, s.Message)) {
			return i
		}
		if s.Message != "" && strings.Contains(message, s.Message) && (best < 0 || len(s.Message) > len(failed[best].Message)) {
			best = i
		}
	}
	if best >= 0 {
		return best
	}
	return slices.IndexFunc(failed, func(s FailedStep) bool {
		return s.Child != "" && strings.Contains(message, "Child workflow '"+s.Child+"' failed")
	})
}
