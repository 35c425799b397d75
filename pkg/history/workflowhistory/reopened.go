package workflowhistory

import (
	"encoding/json"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// reopeningField is the field of a WorkflowStarted that stores a Reopening, after the version of the format.
const (
	reopeningField   = 10022
	reopeningVersion = 1
)

// Reopening is the record of one "dapr workflow retry" of a failed or stalled instance. Its JSON is stored.
type Reopening struct {
	Time time.Time `json:"-"`
	// ErrorType and Error describe the error with which the instance had failed or stalled.
	ErrorType string `json:"errorType,omitempty"`
	Error     string `json:"error,omitempty"`
	// Steps has the first of the steps whose failures were removed, and Count says how many there were.
	Steps []ReopenedStep `json:"steps,omitempty"`
	Count int            `json:"count,omitempty"`
	// Ahead says that the history before it records steps earlier than the code asks for them, as in a sliding window.
	Ahead bool `json:"ahead,omitempty"`
	// Children has the open children that existed at the time, by the IDs of their steps. The value identifies the failure
	// from which the child must continue, or is 0.
	Children  map[int32]int64 `json:"children,omitempty"`
	Abandoned Abandoned       `json:"abandoned,omitempty"`
}

// Abandoned has the open activities for which the code did not wait at a retry, by the IDs of their steps. The value counts
// their failed attempts. Only retries from before holds have it.
type Abandoned map[int32]int

// LastAbandoned returns what the last retry of a history has abandoned.
func LastAbandoned(history []*protos.HistoryEvent) (last Abandoned) {
	for _, r := range Reopenings(history...) {
		last = r.Abandoned
	}
	return last
}

// LeavesOut reports whether an activity with so many failed attempts is abandoned, and no attempt has begun since.
func (a Abandoned) LeavesOut(id int32, failed int) bool {
	then, ok := a[id]
	return ok && failed <= then
}

// ReopenedStep is an activity or a child workflow whose failure a retry has removed.
type ReopenedStep struct {
	ID        int32     `json:"id"`
	Name      string    `json:"name"`
	Failed    time.Time `json:"failed"`
	ErrorType string    `json:"errorType,omitempty"`
	Error     string    `json:"error,omitempty"`
}

// Event returns the empty turn that stores the record.
func (r Reopening) Event() *protos.HistoryEvent {
	e := &protos.HistoryEvent{EventId: -1, Timestamp: timestamppb.New(r.Time),
		EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}
	encoded, _ := json.Marshal(r) // Only a time after the year 9999 fails.
	AddField(e, reopeningField, reopeningVersion, encoded)
	return e
}

// IsReopening reports whether an event comes from Reopening.Event.
func IsReopening(e *protos.HistoryEvent) bool {
	return e.GetWorkflowStarted() != nil && AddedField(e, reopeningField, reopeningVersion) != nil
}

// Reopenings returns the records in some events, the oldest first.
func Reopenings(events ...*protos.HistoryEvent) (all []Reopening) {
	for _, e := range events {
		if IsReopening(e) {
			r := Reopening{Time: e.GetTimestamp().AsTime()}
			_ = json.Unmarshal(AddedField(e, reopeningField, reopeningVersion), &r) // A damaged record still has its time.
			all = append(all, r)
		}
	}
	return all
}

// IsAhead reports whether an event stores a Reopening with Ahead.
func IsAhead(e *protos.HistoryEvent) bool { return IsReopening(e) && Reopenings(e)[0].Ahead }
