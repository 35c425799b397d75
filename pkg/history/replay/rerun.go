package replay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A rerun copies the beginning of another instance's history, but has a new instance ID and execution ID. SDKs derive
// their deterministic UUIDs from those IDs, so even unchanged code gives the copied steps different inputs. Replaying
// with the original IDs is impossible, because the history does not keep both of them.

// copiedPart describes the leading events that a rerun has copied from its original instance. It is zero if the
// instance is no rerun.
type copiedPart struct {
	events int
	// instance is the ID of the new workflow instance that the rerun has created, not that of the original.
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

// explains reports whether the rerun's new IDs account for a changed input: the step was copied, and its input differs
// only in UUIDs and the instance ID. For example, "bill-order1" becomes "bill-order2" in the rerun order2.
func (p copiedPart) explains(r recorded) bool {
	if r.at >= p.events || r.was.app != r.now.app {
		return false
	}
	// Where the new input has the rerun's instance ID, the recorded input has the original's ID, which is not known
	// here. So each occurrence of the rerun's ID matches any text. The inputs are split at quotes, so that such a match
	// cannot extend beyond one JSON string.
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
