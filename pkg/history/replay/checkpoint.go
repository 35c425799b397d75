package replay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Checkpoint is a test of workflow code against a history: a worker replays the history up to some point, and must
// respond with the steps that were recorded next.
type Checkpoint struct {
	// Past and New are the events to send to the worker. Past shares memory with the history.
	//
	// All recorded events are in Past, and New has only a WorkflowStarted event. The reason is that IsPatched returns
	// true for every patch while an SDK processes new events. Recorded events in New would therefore send the code down
	// patched branches that the instance never took.
	Past, New []*protos.HistoryEvent

	history history
	// steps counts the steps (activities, timers and so on) that the history records directly after the replayed events
	// in Past. The worker must respond with these steps. before counts the steps within Past.
	steps, before int
	// patches names the patches (branches behind IsPatched) that the instance had taken up to this checkpoint. A worker
	// that replays the history must report the same patches, or its code does not match.
	patches []string
}

// Checkpoints splits a history into replay tests: one for each turn in which the workflow began steps, and one for the
// end of the history. Code matches the history if Compare returns nil for every checkpoint. Otherwise, report the first
// mismatch. A history without an ExecutionStarted event has no checkpoints.
func Checkpoints(events []*protos.HistoryEvent) []Checkpoint {
	var (
		all      []Checkpoint
		progress workflowhistory.Progress
		patches  []string
		turn     *protos.HistoryEvent
		before   int
	)
	h := history(events)
	add := func(at, steps int, patches []string) {
		begin := emptyTurn(cmp.Or(turn, progress.Started))
		all = append(all, Checkpoint{Past: h[:at:at], New: begin, history: h, steps: steps, before: before, patches: patches})
	}
	end := h.end()
	for at := 0; at < end; at++ {
		e := h[at]
		progress.Add(e)
		if started := e.GetWorkflowStarted(); started != nil {
			turn, patches = e, append(patches, started.GetVersion().GetPatches()...)
		}
		if workflowhistory.IsAhead(e) {
			all = nil // No code begins the earlier steps in their turns.
		}
		steps := h[at:end].leadingSteps()
		if steps == 0 {
			continue
		}
		// Steps that were recorded while the instance was suspended are not tested, because the SDKs respond
		// differently to a replay that ends during a suspension.
		if progress.Started != nil && progress.Suspension == nil {
			// A checkpoint normally requires the worker to report all patches of the turn. But a rerun's history can
			// record the creation of a child workflow in the middle of a turn. A replay that stops there may not have
			// reached the turn's IsPatched calls yet, so such a checkpoint requires no patches.
			if next := at + steps; next < end && h[next].GetWorkflowStarted() == nil {
				add(at, steps, nil)
			} else {
				add(at, steps, patches)
			}
		}
		at += steps - 1
		before += steps
	}
	if progress.Started != nil {
		add(end, 0, patches)
	}
	return all
}

// Again returns the past and new events of a request that makes a worker repeat the turn req. The new events of req
// become past events, so the SDK treats them as a replay. Code that logs or counts only when it is not replaying
// therefore does not do so twice.
func Again(req *protos.WorkflowRequest, response *protos.WorkflowResponse) (past, events []*protos.HistoryEvent) {
	patches := distinct(response.GetVersion().GetPatches())
	for _, e := range req.GetPastEvents() {
		recorded := e.GetWorkflowStarted().GetVersion().GetPatches()
		patches = slices.DeleteFunc(patches, func(patch string) bool { return slices.Contains(recorded, patch) })
	}
	first := req.GetNewEvents()[0]
	begin := emptyTurn(first)
	if len(patches) > 0 {
		begin[0].GetWorkflowStarted().Version = &protos.WorkflowVersion{Patches: patches}
	}
	return slices.Concat(req.GetPastEvents(), begin, req.GetNewEvents()[1:]), emptyTurn(first)
}

// emptyTurn returns new events that make a worker run the workflow's code without delivering anything to it: a single
// WorkflowStarted event. Its timestamp is copied from the given event.
func emptyTurn(at *protos.HistoryEvent) []*protos.HistoryEvent {
	return []*protos.HistoryEvent{{EventId: -1, Timestamp: at.GetTimestamp(),
		EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}}
}

// Path identifies a transition between two consecutive steps in one version of a workflow, such as from the activity
// "reserve" to the activity "charge".
type Path struct {
	workflow, version string
	from, to          Step
}

// Path returns the steps just before and after the checkpoint, such as "reserve, then charge". Checkpoints of different
// instances have equal paths if they test the same transition in the same workflow version.
func (c Checkpoint) Path() Path {
	path := Path{workflow: c.history.workflow(), version: Version(c.Past)}
	for _, e := range slices.Backward(c.Past) {
		if step, begins := stepOfEvent(e); begins {
			path.from = step
			break
		}
	}
	if c.steps > 0 {
		path.to, _ = stepOfEvent(c.history[len(c.Past)])
	}
	return path
}

// end returns how many leading events of the history the code must be able to replay. It leaves out the completion
// event, everything since a suspension that is still in force, and a last turn that failed or terminated the instance.
func (h history) end() int {
	progress := workflowhistory.ProgressOf(h)
	switch ended := progress.Ended.GetExecutionCompleted(); {
	case ended == nil && progress.Suspension != nil:
		return slices.Index(h, progress.Suspension)
	case ended == nil:
		return len(h)
	}
	end := slices.Index(h, progress.Ended)
	if progress.Status(nil) == protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED {
		// Ignore steps that began in the turn that completed the workflow. No worker ever replayed them, and some SDKs omit
		// them.
		for end > 0 && h[end-1:end].leadingSteps() > 0 {
			end--
		}
		return end
	}
	for end > 0 && h[end].GetWorkflowStarted() == nil {
		end--
	}
	return h[:end].end()
}

func (h history) leadingSteps() int {
	for i, e := range h {
		if _, begins := stepOfEvent(e); !begins {
			return i
		}
	}
	return len(h)
}

// Compare returns how a worker's response to the checkpoint differs from the history, or nil. It ignores inputs, which
// Comparison checks.
//
// Extra steps in the response are no mismatch. Either the history records them later, where another checkpoint compares
// them, or they are new and the instance will run them.
func (c Checkpoint) Compare(response *protos.WorkflowResponse) *Mismatch {
	return c.compare(response, func(int, *protos.WorkflowAction) {})
}

// compare returns how a worker's response differs from the steps that the history records at this checkpoint, or nil.
// For each step whose kind and name match, compare calls fitting with the step's index in the history and the worker's
// action, so that the caller can compare the inputs too.
func (c Checkpoint) compare(response *protos.WorkflowResponse, fitting func(int, *protos.WorkflowAction)) *Mismatch {
	h, actions := c.history, sorted(response)
	if m := h.diagnose(len(c.Past), actions); m != nil {
		return m
	}
	for _, a := range actions {
		if end := a.GetCompleteWorkflow(); end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED {
			line, _, _ := strings.Cut(strings.TrimSpace(end.GetFailureDetails().GetErrorMessage()), "\n")
			return h.mismatch(Throws, cmp.Or(line, end.GetFailureDetails().GetErrorType()))
		}
	}
	if difference := Patches(c.patches, response.GetVersion().GetPatches()); difference != "" {
		return h.mismatch(PatchChanged, difference)
	}
	return c.compareSteps(actions, fitting)
}

func (c Checkpoint) compareSteps(actions []*protos.WorkflowAction, fitting func(int, *protos.WorkflowAction)) *Mismatch {
	h, absent := c.history, Step{Kind: Missing}
	byID := make(map[int32]*protos.WorkflowAction, len(actions))
	for _, a := range actions {
		if a.GetCompleteWorkflow() != nil {
			absent.Kind = End
		} else {
			byID[a.GetId()] = a
		}
	}
	indexes := make([]int, c.steps)
	for i := range indexes {
		indexes[i] = len(c.Past) + i
	}
	// Sort the steps by number, because Dapr records them in the order of the worker's response, which can be arbitrary.
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(h[a].GetEventId(), h[b].GetEventId()) })

	// When a workflow waits for an event without a timeout, newer SDKs create a timer that never fires, and older SDKs
	// create none. The timer takes a sequence number, so step 3 of an old history can be step 4 of a new SDK's
	// response. shift counts these extra timers, and is added to the recorded numbers.
	var shift int32
	for _, at := range indexes {
		id, optional := h[at].GetEventId(), workflowhistory.Endless(h[at])
		for !optional && endless(byID[id+shift]) {
			shift++
		}
		a := byID[id+shift]
		if optional && !endless(a) {
			// The history has the never-firing timer of a wait without a timeout, and the code no longer creates that
			// timer. The Python SDK tolerates this, so it is no mismatch here. An SDK that does not will fail when it
			// replays the timer at the next checkpoint.
			continue
		}
		if a == nil {
			return h.changed(at, absent)
		}
		if !h.fits(at, a) {
			return h.changed(at, stepOfAction(a))
		}
		if m := h.renamedWait(at, a.GetCreateTimer()); m != nil {
			return m
		}
		fitting(at, a)
	}
	return nil
}
