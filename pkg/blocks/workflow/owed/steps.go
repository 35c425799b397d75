package owed

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Record is a view of a committed record.
type Record struct {
	History  []*protos.HistoryEvent
	Steps    *workflowhistory.Steps
	Attempts failures.Attempts
	// Waiting returns the events that no turn has taken.
	Waiting func() []*protos.HistoryEvent
}

// Change describes a commit, or a recovery if From is Unknown. A commit that begins a history comes from Running.
type Change struct {
	From, To Phase
	// Reopens says that a retry has removed failures, so that children are awaited again.
	Reopens bool
	// OnlyChildren says that a recovery sends neither activities nor events again, because their sender knows that they have left.
	OnlyChildren bool
	// Events are appended to the history, and Attempts begin.
	Events   []*protos.HistoryEvent
	Attempts failures.Attempts
	// Before has the attempts before the change. One that was held may still run, even at a replica that only a former owner knew.
	Before failures.Attempts
}

// Step is an activity, a child or an event to send.
type Step struct {
	// At is its index in the history.
	At int
	// Recovered says that it may have been started before.
	Recovered bool
}

// NewDuty returns the duty for a kind of work if the change alters it, and otherwise 0.
func (c Change) NewDuty(k Kind) Duty {
	if c.From.Duty(k) == c.To.Duty(k) {
		return 0
	}
	return c.To.Duty(k)
}

// Ends reports whether the change ends the execution, or recovers one that has ended.
func (c Change) Ends() bool { return c.To.Ended() && !c.From.Ended() }

// resends reports whether a recovery sends steps with this duty. A held activity is sent as suspended, which only finds its run.
func (d Duty) resends() bool { return d == Run || d == Hold }

// starts reports whether the change sends its new steps of a kind.
func (c Change) starts(k Kind) bool { return c.To.Duty(k).resends() || c.To.Duty(k) == Once }

// releases reports whether the change sends the earlier steps of a kind. An instance that ends in its queue sends none.
func (c Change) releases(k Kind) bool {
	endsInQueue := c.From == Queued && c.Ends()
	wereSent := c.From.Duty(k).resends() && (k != Child || !c.Reopens)
	wereSent = wereSent || c.OnlyChildren && k != Child
	return c.To.Duty(k).resends() && !wereSent && !endsInQueue
}

func (c Change) releasesAny() bool {
	return c.releases(Activity) || c.releases(Child) || c.releases(Event)
}

// kindOf returns the kind of the step that an event begins, if such steps are sent after their commit.
func kindOf(e *event) (_ Kind, isSent bool) {
	switch e.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		return Activity, true
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		return Child, true
	case *protos.HistoryEvent_EventSent:
		return Event, true
	}
	return 0, false
}

// ToSend returns the steps to send after the change that has led to the record, in the order of the history. It visits
// only the new steps and attempts, unless the new phase releases earlier ones.
func (r Record) ToSend(c Change) []Step {
	firstNew := len(r.History) - len(c.Events)
	candidates := r.pending(r.affectedBy(c))
	steps := make([]Step, 0, len(candidates))
	for _, at := range candidates {
		kind, _ := kindOf(r.History[at])
		_, isAttempt := c.Attempts[r.History[at].GetEventId()]
		isNew := at >= firstNew || isAttempt
		if c.releases(kind) || isNew && c.starts(kind) {
			steps = append(steps, Step{At: at, Recovered: !isNew || c.Before[r.History[at].GetEventId()].Held()})
		}
	}
	return steps
}

// affectedBy returns the indexes of the open steps that a change may have to send, in ascending order.
func (r Record) affectedBy(c Change) (open []int) {
	if c.releasesAny() {
		return r.Steps.Open()
	}
	add := func(id int32) {
		if step, ok := r.Steps.Get(id); ok && !step.Done {
			open = append(open, step.At)
		}
	}
	for id := range c.Attempts {
		add(id)
	}
	for _, e := range c.Events {
		if _, isSent := kindOf(e); isSent {
			add(e.GetEventId())
		}
	}
	slices.Sort(open)
	return slices.Compact(open)
}

// Pending returns the indexes of the open steps of a kind that are neither paused nor held, and whose results do not wait for a turn.
// The kind is Activity, Child or Event.
func (r Record) Pending(k Kind) []int {
	return slices.DeleteFunc(r.pending(r.Steps.Open()), func(at int) bool {
		kind, _ := kindOf(r.History[at])
		return kind != k
	})
}

func (r Record) pending(open []int) []int {
	if len(open) == 0 {
		return nil
	}
	arrived := make(map[int32]bool)
	for _, e := range r.Waiting() {
		if _, id, ok := dedup.Of(e); ok {
			arrived[id] = true
		}
	}
	return slices.DeleteFunc(open, func(at int) bool {
		_, isSent := kindOf(r.History[at])
		id := r.History[at].GetEventId()
		return !isSent || arrived[id] || r.Attempts[id].Paused()
	})
}
