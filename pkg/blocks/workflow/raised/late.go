package raised

import (
	"bytes"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// The inbox of a failed instance saves the late events that a retry needs: results and raised events. The failure of a
// child is not needed, because the child has it. A termination in that inbox is a veto, which forbids the retry.

const (
	// maxLateEvents and maxLateBytes limit the raised events. The open steps limit the results.
	maxLateEvents = 1000
	maxLateBytes  = 1 << 20
	// overflow is the input of a veto that stands for lost events. Any other veto has none.
	overflow = "overflow"
)

// IsPassedOn reports whether an event in the inbox of an ended instance is on its way to another instance.
func IsPassedOn(e *event) bool { return MayStart(e) || IsKept(e) }

// IsSuccess reports whether an event is the successful result of an activity or a child.
func IsSuccess(e *event) bool {
	return e.GetTaskCompleted() != nil || e.GetChildWorkflowInstanceCompleted() != nil
}

// IsNeededLate reports whether an event is a result that a failed instance saves.
func IsNeededLate(e *event) bool { return IsSuccess(e) || e.GetTaskFailed() != nil }

// ForRetry returns what a failed instance adds to its inbox for some late events.
func ForRetry(inbox []*event, late ...*event) (added []*event) {
	if VetoOf(inbox) != "" {
		return nil
	}
	var volume Volume
	for _, e := range inbox {
		volume.Add(e)
	}
	for _, e := range late {
		switch {
		case e.GetExecutionTerminated() != nil:
			return veto(e, nil)
		case IsNeededLate(e):
			added = append(added, e)
		case e.GetEventRaised() != nil && !IsStarting(e) && !hasCopy(inbox, e):
			volume.Add(e)
			if volume.Events > maxLateEvents || volume.Bytes > maxLateBytes {
				return Overflow(e)
			}
			added = append(added, e)
		}
	}
	return added
}

func hasCopy(inbox []*event, e *event) bool {
	key := workflowhistory.AddedField(e, DeliveryKeysField, DeliveryKeysVersion)
	return slices.ContainsFunc(inbox, func(other *event) bool {
		if len(key) > 0 {
			return bytes.Equal(key, workflowhistory.AddedField(other, DeliveryKeysField, DeliveryKeysVersion))
		}
		return e.GetTimestamp().GetNanos() == other.GetTimestamp().GetNanos() && proto.Equal(e, other)
	})
}

// Overflow returns what a failed instance adds to its inbox in place of an event that it cannot save.
func Overflow(lost *event) []*event { return veto(lost, wrapperspb.String(overflow)) }

func veto(cause *event, input *wrapperspb.StringValue) []*event {
	stop := &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: &protos.ExecutionTerminatedEvent{Input: input}}
	return []*event{{EventId: -1, Timestamp: cause.GetTimestamp(), EventType: stop}}
}

// VetoOf returns why the inbox of a failed instance forbids a retry, as a clause in which "it" is the instance, or "".
func VetoOf(inbox []*event) string {
	for _, e := range inbox {
		switch stop := e.GetExecutionTerminated(); {
		case stop.GetInput().GetValue() == overflow:
			return "it had no room for an event that arrived after its failure, and would go on without it"
		case stop != nil:
			return "it was terminated after its failure"
		}
	}
	return ""
}

// HasLateSignal reports whether the inbox of a failed instance has a late raised event or a veto.
func HasLateSignal(inbox []*event) bool {
	return VetoOf(inbox) != "" || slices.ContainsFunc(inbox, func(e *event) bool { return e.GetEventRaised() != nil && !IsPassedOn(e) })
}

// Suspension returns the suspension that the inbox of a failed instance needs beside its late events, if it lacks one.
// It tells sidecars of every release that those events are no unfinished work. A retry removes it.
func Suspension(inbox []*event) []*event {
	at := slices.IndexFunc(inbox, func(e *event) bool { return !IsPassedOn(e) })
	if at < 0 || workflowhistory.ProgressOf(inbox).Suspension != nil {
		return nil
	}
	suspended := &protos.HistoryEvent_ExecutionSuspended{ExecutionSuspended: new(protos.ExecutionSuspendedEvent)}
	return []*event{{EventId: -1, Timestamp: inbox[at].GetTimestamp(), EventType: suspended}}
}
