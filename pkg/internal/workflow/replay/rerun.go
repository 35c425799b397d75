package replay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// A rerun has a new instance ID and a new execution ID, from which SDKs derive their deterministic UUIDs. So unchanged
// code gives other inputs to the steps that the rerun has copied. The former IDs cannot be replayed, because the history
// lacks the execution ID, and after a rerun of a rerun may lack the instance ID too.

// copiedPart is the beginning of a history that a rerun has copied. It is zero for any other instance.
type copiedPart struct {
	events int
	// instance is the ID of the rerun.
	instance string
}

func (h history) copiedPart() copiedPart {
	for at, e := range slices.Backward(h) {
		if isRepeatedByRerun(e) {
			return copiedPart{at, workflowhistory.ProgressOf(h).Started.GetExecutionStarted().GetWorkflowInstance().GetInstanceId()}
		}
	}
	return copiedPart{}
}

func isRepeatedByRerun(e *protos.HistoryEvent) bool {
	return cmp.Or(e.GetTaskScheduled().GetRerunParentInstanceInfo(), e.GetTimerCreated().GetRerunParentInstanceInfo(),
		e.GetChildWorkflowInstanceCreated().GetRerunParentInstanceInfo()) != nil
}

// explains reports whether a step is copied, and differs only in UUIDs and where the code passes the instance's ID.
func (p copiedPart) explains(r recorded) bool {
	if r.at >= p.events || r.was.app != r.now.app {
		return false
	}
	// Splitting at quotes keeps the former ID within one JSON string.
	recordedParts := strings.Split(withoutUUIDs(r.was.input), `"`)
	currentParts := strings.Split(withoutUUIDs(r.now.input), `"`)
	id := withoutUUIDs(p.instance)
	return slices.EqualFunc(currentParts, recordedParts, func(now, was string) bool { return matches(now, id, was) })
}

// matches reports whether a text fits a pattern, in which each wildcard stands for any text.
func matches(pattern, wildcard, text string) bool {
	if wildcard == "" || !strings.Contains(pattern, wildcard) {
		return pattern == text
	}
	literals := strings.Split(pattern, wildcard)
	last := len(literals) - 1
	rest, ok := strings.CutPrefix(text, literals[0])
	for i := 1; ok && i < last; i++ {
		_, rest, ok = strings.Cut(rest, literals[i])
	}
	return ok && strings.HasSuffix(rest, literals[last])
}
