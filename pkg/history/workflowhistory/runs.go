package workflowhistory

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
)

// The kinds of records that an execution leaves under an ID of their own.
const (
	// FailedRun is a failed execution that a successor has replaced.
	FailedRun = "failed"
	// KeptEvents has the events that an execution may or may not have consumed.
	KeptEvents = "events"
)

const (
	// shortID is a length in bytes that every state store accepts for the ID of an instance.
	shortID = 80
	// failedRunField is the field of a start event that names the last FailedRun of its ID, after the version of the format.
	failedRunField   = 10008
	failedRunVersion = 1
)

// RunID returns the ID of such a record. A long ID does not grow, because stores limit the length of keys.
func RunID(of *protos.WorkflowInstance, kind string) string {
	id := of.GetInstanceId()
	sum := sha256.Sum256([]byte(id + "\x00" + of.GetExecutionId().GetValue()))
	suffix := fmt.Sprintf("-%s-%x", kind, sum[:8])
	kept := min(len(id), max(len(id), shortID)-len(suffix))
	return strings.ToValidUTF8(id[:kept], "") + suffix
}

// OriginOf returns the ID under which a record of some kind has run, or "" if it is not of that kind. start may be nil.
func OriginOf(id string, start *protos.HistoryEvent, kind string) string {
	of := start.GetExecutionStarted().GetWorkflowInstance()
	if id == of.GetInstanceId() || id != RunID(of, kind) {
		return ""
	}
	return of.GetInstanceId()
}

// LastFailedRun returns the ID of the last FailedRun before a start event, or "". start may be nil.
func LastFailedRun(start *protos.HistoryEvent) string {
	return string(AddedField(start, failedRunField, failedRunVersion))
}

// SetLastFailedRun gives a new start event its LastFailedRun, unless that is "".
func SetLastFailedRun(start *protos.HistoryEvent, id string) {
	if id != "" {
		AddField(start, failedRunField, failedRunVersion, []byte(id))
	}
}
