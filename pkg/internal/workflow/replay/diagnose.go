package replay

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// maxDetail limits the characters that a Mismatch takes from a worker's message.
const maxDetail = 300

// The protocol has no code for a mismatch, so the messages of the SDKs are all that a failure reveals.
var (
	// changedStep has the messages about a step. The group id is its number, detached is the instance that it starts, and
	// name and other are names of steps.
	changedStep = []*regexp.Regexp{
		// Go
		regexp.MustCompile(`a previous execution called \w+ (?:for '.*' and|with) sequence number (?P<id>\d+)`),
		// Python and JavaScript, which before 3.19 swaps the two names of a child.
		regexp.MustCompile(`A previous execution called \w* with name='(?P<name>.*)' and sequence number (?P<id>\d+), but the current execution is instead trying to call (?P<other>.*?)(?: as part of|\.$)`),
		regexp.MustCompile(`A previous execution called \w* with ID=(?P<id>\d+)`),
		// JavaScript from 3.19
		regexp.MustCompile(`A previous execution sent event '.*' with ID=(?P<id>\d+)`),
		regexp.MustCompile(`A previous execution scheduled a detached workflow with instanceId='(?P<detached>.*)', but`),
		// Java
		regexp.MustCompile(`Non-deterministic orchestrator detected: .*? ID (?P<id>\d+)`),
	}
	// missingWorkflow has the messages of Go, Python, JavaScript (up to 3.18, and later), Java and .NET, as formats for the workflow's name.
	missingWorkflow = []string{
		"workflow named '%s' is not registered", "A '%s' orchestrator was not registered.", "Orchestrator '%s' does not exist.",
		"Orchestrator '%s' is not registered.", "No factory found for orchestrator: %s", "Workflow '%s' is not registered in this app.",
	}
)

// Diagnose returns the mismatch that the answer to an ordinary turn reveals, or nil. past and events are the past and
// the new events of the request. If the answer fails the workflow and the result is nil, the error is the workflow's own.
//
// Its time grows with the history. It does not compare the lists of patches: see Patches. It cannot find what an SDK
// passes over in silence, such as two swapped activities in Go, Java and .NET: see Checkpoints.
func Diagnose(past, events []*protos.HistoryEvent, answer *protos.WorkflowResponse) *Mismatch {
	h := history(slices.Concat(past, events))
	return h.diagnose(len(h), sorted(answer))
}

// Patches returns a description of the difference, unless the patches that a worker reports begin with the recorded ones.
// Both lists may have repetitions.
func Patches(recorded, reported []string) (difference string) {
	recorded, reported = distinct(recorded), distinct(reported)
	if len(reported) >= len(recorded) && slices.Equal(reported[:len(recorded)], recorded) {
		return ""
	}
	return fmt.Sprintf("the history has [%s], and the code asks for [%s]", strings.Join(recorded, ", "), strings.Join(reported, ", "))
}

func distinct(names []string) (once []string) {
	for _, name := range names {
		if !slices.Contains(once, name) {
			once = append(once, name)
		}
	}
	return once
}

// sorted returns the actions by their ids. Some workers answer in the order of a map.
func sorted(answer *protos.WorkflowResponse) []*protos.WorkflowAction {
	return slices.SortedStableFunc(slices.Values(answer.GetActions()), func(a, b *protos.WorkflowAction) int { return cmp.Compare(a.GetId(), b.GetId()) })
}

// history has all events of an instance.
type history []*protos.HistoryEvent

func (h history) workflow() string {
	for _, e := range h {
		if started := e.GetExecutionStarted(); started != nil {
			return started.GetName()
		}
	}
	return ""
}

// Version returns the named version that a history records, or "".
func Version(events []*protos.HistoryEvent) string {
	for _, e := range events {
		if name := e.GetWorkflowStarted().GetVersion().GetName(); name != "" {
			return name
		}
	}
	return ""
}

func (h history) mismatch(cause Cause, detail string) *Mismatch {
	return &Mismatch{Cause: cause, Workflow: h.workflow(), Detail: fmt.Sprintf("%.*s", maxDetail, detail)}
}

// changed returns the mismatch of the step that the event at an index begins.
func (h history) changed(at int, now Step) *Mismatch {
	m := h.mismatch(StepChanged, "")
	m.Was, _ = stepOfEvent(h[at])
	m.Now = now
	var steps workflowhistory.Steps
	for i, e := range h {
		steps.Add(e)
		if _, begins := stepOfEvent(e); begins && i <= at {
			m.Position++
		}
	}
	step, _ := steps.Get(h[at].GetEventId())
	m.Open = !step.Done && m.Was.Kind != Send && m.Was.Kind != Detached && workflowhistory.ProgressOf(h).Ended == nil
	return m
}

// diagnose judges the actions of a worker that has got the first n events.
func (h history) diagnose(n int, actions []*protos.WorkflowAction) *Mismatch {
	if len(actions) == 0 {
		return nil
	}
	begun := make(map[int32]int)
	for at, e := range h[:n] {
		if _, begins := stepOfEvent(e); begins {
			begun[e.GetEventId()] = at
		}
	}
	for _, a := range actions {
		var m *Mismatch
		switch end := a.GetCompleteWorkflow(); {
		case a.GetWorkflowVersionNotAvailable() != nil:
			m = h.mismatch(VersionMissing, Version(h))
		case end != nil:
			m = h.reported(n, begun, end, actions)
		default:
			// A worker repeats no step that it has found in the history. But a step may replace an endless timer.
			if at, ok := begun[a.GetId()]; ok && !workflowhistory.Endless(h[at]) && !endless(a) {
				if was, _ := stepOfEvent(h[at]); !fits(was, stepOfAction(a)) {
					m = h.changed(at, stepOfAction(a))
				}
			}
		}
		if m != nil {
			return m
		}
	}
	return nil
}

// reported returns the mismatch that an SDK reports by ending the workflow. begun has the indexes of steps by their ids.
func (h history) reported(n int, begun map[int32]int, end *protos.CompleteWorkflowAction, actions []*protos.WorkflowAction) *Mismatch {
	// Java stalls for a version, and .NET with the details of a patch. A stall with a failure is not from an SDK.
	if end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED && end.GetFailureDetails() == nil {
		if details := end.GetDetails().GetValue(); details != "" {
			return h.mismatch(PatchChanged, details)
		}
		return h.mismatch(VersionMissing, Version(h))
	}
	message := end.GetFailureDetails().GetErrorMessage()
	if message == "" {
		return nil
	}
	for _, format := range missingWorkflow {
		if message == fmt.Sprintf(format, h.workflow()) && !h[:n].hasFailure(message) {
			return h.mismatch(WorkflowMissing, "")
		}
	}
	for _, pattern := range changedStep {
		groups := pattern.FindStringSubmatch(message)
		if groups == nil || h[:n].hasFailure(groups[0]) {
			continue
		}
		id, named := h[:n].stepNamed(pattern, groups)
		at, ok := begun[id]
		if !named || !ok {
			continue
		}
		m := h.changed(at, Step{Kind: Other})
		if i := pattern.SubexpIndex("other"); i >= 0 {
			if m.Now = (Step{m.Was.Kind, groups[i]}); m.Now == m.Was {
				m.Now.Name = groups[pattern.SubexpIndex("name")]
			}
		} else if i := slices.IndexFunc(actions, func(a *protos.WorkflowAction) bool {
			return a.GetId() == id && a.GetCompleteWorkflow().GetFailureDetails() == nil
		}); i >= 0 {
			m.Now = stepOfAction(actions[i])
		}
		return m
	}
	return nil
}

// stepNamed returns the id of the step that a match of a pattern of changedStep names.
func (h history) stepNamed(pattern *regexp.Regexp, groups []string) (id int32, ok bool) {
	if i := pattern.SubexpIndex("id"); i >= 0 {
		number, err := strconv.ParseInt(groups[i], 10, 32)
		return int32(number), err == nil
	}
	for _, e := range h {
		if d := e.GetDetachedWorkflowInstanceCreated(); d != nil && d.GetInstanceId() == groups[pattern.SubexpIndex("detached")] {
			return e.GetEventId(), true
		}
	}
	return 0, false
}

// hasFailure reports whether a child or an activity has failed with a text. A workflow that passes such an error on has
// no mismatch of its own.
func (h history) hasFailure(text string) bool {
	return slices.ContainsFunc(h, func(e *protos.HistoryEvent) bool {
		failure := cmp.Or(e.GetChildWorkflowInstanceFailed().GetFailureDetails(), e.GetTaskFailed().GetFailureDetails())
		return strings.Contains(failure.GetErrorMessage(), text)
	})
}
