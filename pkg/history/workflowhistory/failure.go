package workflowhistory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

// FailureText returns the message of a failure, or its type if it has none, as Python's TimeoutError. failure may be nil.
func FailureText(failure *protos.TaskFailureDetails) string {
	return cmp.Or(failure.GetErrorMessage(), failure.GetErrorType())
}

// FailedStep is an activity or a child workflow whose last result is a failure.
type FailedStep struct {
	ID int32
	// Child is the name of a child's workflow, and "" for an activity. Message is the FailureText of the result, and Type
	// the type of its error.
	Child, Message, Type string
}

// quotedPrefix is how many characters of a long message count as a quote, because a stall keeps only the beginning of its error.
const quotedPrefix = 500

// quoteIn returns the step's message, or its beginning, if a text contains that. Otherwise it returns "".
func (s FailedStep) quoteIn(text string) string {
	whole := strings.TrimSpace(s.Message)
	for _, quote := range []string{whole, fmt.Sprintf("%.*s", quotedPrefix, whole)} {
		if strings.Contains(text, quote) {
			return quote
		}
	}
	return ""
}

// FatalStep returns the index of the step that has caused a workflow's failure, or -1. Among equal steps, the first wins.
//
// No SDK records the cause, but they put the step's message into the error that they raise in the workflow. Some add the
// step's number, which tells apart the tasks of a fan-out. Otherwise the longest message wins, since it may contain a
// shorter one. For a child, the .NET SDK gives only the name. The error of a fan-out may name no step at all, so the
// newest failure must be the first.
func FatalStep(failure *protos.TaskFailureDetails, failed []FailedStep) int {
	text := strings.TrimSpace(failure.GetErrorMessage())
	best, longest := -1, 0
	for i, s := range failed {
		quote, number := s.quoteIn(text), fmt.Sprintf("#%d failed:", s.ID)
		isNumbered := quote != "" && strings.Contains(text, number+" "+quote)
		if isNumbered || s.lacksMessage() && strings.HasSuffix(text, number) {
			return i
		}
		if len(quote) > longest {
			best, longest = i, len(quote)
		}
	}
	if best >= 0 {
		return best
	}
	if len(failed) > 0 && workersdk.IsFailedFanOut(text) {
		return 0
	}
	// For an error without a message, an SDK says "task failed with an error: ", or nothing.
	quotesNothing := failure != nil && (text == "" || strings.HasSuffix(text, ":"))
	return slices.IndexFunc(failed, func(s FailedStep) bool {
		namesChild := s.Child != "" && strings.Contains(text, "Child workflow '"+s.Child+"' failed")
		return namesChild || quotesNothing && s.lacksMessage()
	})
}

func (s FailedStep) lacksMessage() bool { return s.Message == s.Type }
