package replay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// Checkpoint is a point of a history at which a worker's answer can be compared with what followed.
type Checkpoint struct {
	// Past and New are the events of the request. They share memory with the history.
	//
	// Past includes the events that were new in the recorded turn, and New only begins an empty turn. Otherwise the
	// code would take each patch that the instance has run without.
	Past, New []*protos.HistoryEvent

	history history
	// steps is the number of events after Past that begin a step, and before that of those in Past.
	steps, before int
	// patches are those that the code must have asked for.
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
		if progress.Started != nil && progress.Suspension == nil { // SDKs differ in their answers during a suspension
			// A rerun has the creation of a child in the middle of a turn, perhaps before the code has come to a patch.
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

// Again returns the events of a request that repeats an answered turn. As in a Checkpoint, all events are in the past,
// so code that logs or counts only outside a replay does not do so again.
func Again(req *protos.WorkflowRequest, answer *protos.WorkflowResponse) (past, events []*protos.HistoryEvent) {
	patches := distinct(answer.GetVersion().GetPatches())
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

// emptyTurn returns the events of a turn that brings nothing new, at the time of another event.
func emptyTurn(at *protos.HistoryEvent) []*protos.HistoryEvent {
	return []*protos.HistoryEvent{{EventId: -1, Timestamp: at.GetTimestamp(),
		EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}}
}

// Path is a place in the code of a workflow, between two steps.
type Path struct {
	workflow, version string
	from, to          Step
}

// Path returns the place that a checkpoint compares. Instances that have taken the same branch there have the same path.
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

// end returns the number of events that the code must get past. That excludes the end of the instance, a suspension
// that is in force, and a turn that has failed or terminated the instance.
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
		// Steps that began together with the end were never replayed, and some SDKs drop them.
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

// Compare returns how a worker's answer to the checkpoint differs from the history, or nil. It compares no inputs: see
// Comparison.
//
// The answer may have more steps than were recorded. If the history has their numbers, a later checkpoint compares
// them. If not, the instance will simply run them.
func (c Checkpoint) Compare(answer *protos.WorkflowResponse) *Mismatch {
	return c.compare(answer, func(int, *protos.WorkflowAction) {})
}

// compare calls fitting with the index of each recorded step that fits, and its action.
func (c Checkpoint) compare(answer *protos.WorkflowResponse, fitting func(int, *protos.WorkflowAction)) *Mismatch {
	h, actions := c.history, sorted(answer)
	if m := h.diagnose(len(c.Past), actions); m != nil {
		return m
	}
	for _, a := range actions {
		if end := a.GetCompleteWorkflow(); end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED {
			line, _, _ := strings.Cut(strings.TrimSpace(end.GetFailureDetails().GetErrorMessage()), "\n")
			return h.mismatch(Throws, cmp.Or(line, end.GetFailureDetails().GetErrorType()))
		}
	}
	if difference := Patches(c.patches, answer.GetVersion().GetPatches()); difference != "" {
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
	// Dapr records the steps of a turn in the order of the answer.
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(h[a].GetEventId(), h[b].GetEventId()) })

	// Older SDKs record no timer for a wait without a time-out. Newer ones drop theirs when they find another step with
	// its number in the history, and renumber the later steps.
	var shift int32
	for _, at := range indexes {
		id, optional := h[at].GetEventId(), workflowhistory.Endless(h[at])
		for !optional && endless(byID[id+shift]) {
			shift++
		}
		a := byID[id+shift]
		if optional && !endless(a) {
			continue // Python lets a step replace it. An SDK that does not says so at the next checkpoint.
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
