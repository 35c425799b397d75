package replay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// Checkpoint is a test of workflow code against a history: a worker replays the history up to some point, and must
// respond with the steps that were recorded next.
type Checkpoint struct {
	// Past and New are the events to send to the worker. Past shares memory with the history.
	//
	// All recorded events are in Past, and New is an empty turn. An SDK enables every patch that the code reaches on a new
	// event, so recorded events in New would send the code down branches that the instance never took.
	Past, New []*protos.HistoryEvent

	history history
	// steps is how many steps the history begins directly after Past. before is how many steps it begins within Past.
	steps, before int
	// patches names the patches that the history records up to this point. The worker must report them too.
	patches []string
}

// Checkpoints returns a checkpoint for each turn that has begun steps, and one for the end of the history. Code fits the
// history if Compare returns nil for all of them; the first mismatch is the one to report. A history without a start
// has none.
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
		steps := h[at:end].leadingSteps()
		if steps == 0 {
			continue
		}
		if progress.Started != nil && progress.Suspension == nil { // SDKs differ in their responses during a suspension
			// In a rerun, a child's creation can be recorded in the middle of a turn. The code may not have reached the turn's
			// patches at that point, so this checkpoint requires none.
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

// Again returns the events that make a worker repeat a turn to which it has responded. The turn's events become past
// events, so code that logs or counts only outside a replay does not do so twice.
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

// emptyTurn returns the events of a turn in which nothing happens, with the timestamp of the event at.
func emptyTurn(at *protos.HistoryEvent) []*protos.HistoryEvent {
	return []*protos.HistoryEvent{{EventId: -1, Timestamp: at.GetTimestamp(),
		EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}}
}

// Path is a place in the code of a workflow, between two steps.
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

// compare is Compare with a callback. For each recorded step that matches, fitting gets the step's index in the history
// and the worker's action.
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

	// Newer SDKs create an endless timer for a wait without a timeout, but a history from an older SDK lacks that timer.
	// So the recorded step 3 can be step 4 of the response. shift counts the timers that were skipped for this reason.
	var shift int32
	for _, at := range indexes {
		id, optional := h[at].GetEventId(), workflowhistory.Endless(h[at])
		for !optional && endless(byID[id+shift]) {
			shift++
		}
		a := byID[id+shift]
		if optional && !endless(a) {
			continue // Python lets a step replace a recorded endless timer. A stricter SDK fails the next checkpoint.
		}
		now := absent
		if a != nil {
			now = stepOfAction(a)
		}
		if was, _ := stepOfEvent(h[at]); !fits(was, now) {
			return h.changed(at, now)
		}
		fitting(at, a)
	}
	return nil
}
