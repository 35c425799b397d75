package engine

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strconv"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

type event = protos.HistoryEvent

// historyIndex has what the engine needs to know of a history. It follows the history event by event, so that a turn
// costs the same however long the history is.
type historyIndex struct {
	workflowhistory.Progress
	steps workflowhistory.Steps
	// timers has the events of the timers that have neither fired nor been canceled, by their ids.
	timers  map[int32]*event
	version string
	patches []string
	// signals has the events that came from callers, so that a repeated call can be recognized.
	signals map[signal]bool
	// deliveries has the keys of the events that came from subscriptions and jobs.
	deliveries deliveries
	// hasStarting says that the history has a starting event.
	hasStarting bool
	// retries counts the reopenings. The last one has given retriedChildren, and the steps below retriedSteps precede it.
	retries         int
	retriedChildren map[int32]int64
	retriedSteps    int32
	// bytes is the encoded size of the history.
	bytes int
	// unconsumed measures the raised events that the worker may still buffer.
	unconsumed raised.Unconsumed
}

// signal identifies a raised event, a suspension or a resumption. The sidecar that takes the client's call gives the
// event a unique timestamp, so two equal signals are repetitions of one call.
type signal struct {
	nanos int64
	what  string
}

func signalOf(e *event) (s signal, ok bool) {
	switch t := e.GetEventType().(type) {
	case *protos.HistoryEvent_EventRaised:
		s.what = t.EventRaised.GetName() + "\x00" + fingerprint(t.EventRaised.GetInput().GetValue()) + string(workflowhistory.AddedField(e, raised.DeliveryKeysField, raised.DeliveryKeysVersion))
	case *protos.HistoryEvent_ExecutionSuspended:
		s.what = "suspend"
	case *protos.HistoryEvent_ExecutionResumed:
		s.what = "resume"
	default:
		return s, false
	}
	s.nanos = e.GetTimestamp().AsTime().UnixNano()
	return s, true
}

func fingerprint(text string) string {
	h := fnv.New64a()
	h.Write([]byte(text))
	return strconv.FormatUint(h.Sum64(), 36)
}

func newHistoryIndex(history []*event) *historyIndex {
	x := &historyIndex{signals: make(map[signal]bool), timers: make(map[int32]*event)}
	x.extend(history)
	return x
}

// extend follows more events.
func (x *historyIndex) extend(events []*event) {
	for _, e := range events {
		_, endsWait := x.steps.TimeoutOf(e, nil)
		x.Add(e)
		x.addStep(e)
		for _, r := range workflowhistory.Reopenings(e) {
			x.retries++
			x.retriedChildren, x.retriedSteps = r.Children, x.steps.NextID()
		}
		if s, ok := signalOf(e); ok {
			x.signals[s] = true
		}
		x.hasStarting = x.hasStarting || raised.IsStarting(e)
		x.deliveries.add(deliveryKeysOf(e))
		if version := e.GetWorkflowStarted().GetVersion(); version != nil {
			x.version = cmp.Or(x.version, version.GetName())
			x.patches = appendNew(x.patches, version.GetPatches())
		}
		size := proto.Size(e)
		x.bytes += size
		x.unconsumed.Add(e, size, endsWait)
	}
}

func (x *historyIndex) addStep(e *event) {
	if ended, ok := x.steps.Add(e); ok && !ended.StillFires {
		delete(x.timers, ended.ID)
	}
	if _, id, ok := dedup.Of(e); ok {
		delete(x.timers, id)
	}
	if isTimerCreated(e) && x.steps.Awaits(dedup.KindTimer, e.GetEventId()) {
		x.timers[e.GetEventId()] = e
	}
}

// newEvents returns those of the waiting events that belong in the history: each result once, and only for an open step.
//
// The start, suspensions and resumptions come before all other events, so that a worker gets no event while it is
// suspended. Those that change nothing are left out: SDKs lose what follows a second suspension, and Python's fails at
// a second resumption.
func (x *historyIndex) newEvents(waiting []*event) []*event {
	var first []*event
	others := make([]*event, 0, len(waiting))
	done := make(map[int32]bool)
	isSuspended := x.Suspension != nil
	for _, e := range waiting {
		if kind, id, ok := dedup.Of(e); ok {
			if x.steps.Awaits(kind, id) && !done[id] {
				done[id] = true
				others = append(others, e)
			}
			continue
		}
		timeoutID, endsWait := x.steps.TimeoutOf(e, done)
		switch {
		case endsWait && x.steps.Cancels(e.GetEventRaised().GetName(), timeoutID):
			done[timeoutID] = true
			others = append(others, e)
		case e.GetExecutionStarted() != nil:
			if x.Started == nil {
				first = append(first, e)
			}
		case isSuspendOrResume(e):
			suspends := e.GetExecutionSuspended() != nil
			if suspends != isSuspended {
				first = append(first, e)
				isSuspended = suspends
			}
		default:
			others = append(others, e)
		}
	}
	return slices.Insert(others, 0, first...)
}

// stepEvent returns the event of the history that has begun a step, or nil.
func (x *historyIndex) stepEvent(history []*event, id int32) *event {
	if s, ok := x.steps.Get(id); ok && s.At >= 0 {
		return history[s.At]
	}
	return nil
}

// isResult reports whether an event ends a step: an activity, a child or a timer.
func isResult(e *event) bool {
	_, _, ok := dedup.Of(e)
	return ok
}

func isSuspendOrResume(e *event) bool {
	return e.GetExecutionSuspended() != nil || e.GetExecutionResumed() != nil
}

// firstStart returns the ExecutionStarted of a record, or nil.
func firstStart(history, inbox []*event) *event {
	return workflowhistory.ProgressOf(history).Start(inbox)
}

const (
	pending    = protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING
	running    = protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING
	suspended  = protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED
	stalled    = protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
	completed  = protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED
	failed     = protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
	terminated = protos.OrchestrationStatus_ORCHESTRATION_STATUS_TERMINATED
	continued  = protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW
)

func hasEnded(s protos.OrchestrationStatus) bool {
	return s != pending && s != running && s != suspended && s != stalled
}

// appendNew appends the names that the list lacks.
func appendNew(list, names []string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
