package replay

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/dapr/durabletask-go/api/protos"
)

// behavior summarizes what a workflow's code did in one replay. Two replays did the same if their behaviors are ==.
type behavior struct {
	// steps lists the sequence number, kind and name of each action in the worker's response. values lists the actions'
	// payloads and the custom status. The two are kept apart because payloads can differ by chance, as timestamps do.
	steps, values string
	// waits has a waitMark for each wait for an event that the response begins.
	waits string
	// fails says that the workflow failed or stalled, for example because the worker lacks the workflow's version.
	fails bool
}

func behaviorOf(response *protos.WorkflowResponse) (b behavior) {
	var steps, values, waits strings.Builder
	for _, a := range sorted(response) {
		end := a.GetCompleteWorkflow()
		fmt.Fprintln(&steps, a.GetId(), stepOfAction(a), end.GetWorkflowStatus(), end.GetFailureDetails().GetErrorType())
		fmt.Fprintln(&values, callOfAction(a, ""), a.GetSendEvent().GetData().GetValue(), a.GetCreateDetachedWorkflow().GetInput().GetValue(),
			a.GetCreateChildWorkflow().GetInstanceId(), a.GetCreateTimer().GetFireAt().GetSeconds(),
			end.GetResult().GetValue(), end.GetFailureDetails().GetErrorMessage())
		if timer := a.GetCreateTimer(); beginsWait(timer) {
			waits.WriteString(waitMark(timer.GetExternalEvent().GetName()))
		}
		lacksVersion := a.GetWorkflowVersionNotAvailable() != nil || end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
		b.fails = b.fails || lacksVersion || end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
	}
	b.steps = steps.String()
	b.waits = waits.String()
	b.values = values.String() + response.GetCustomStatus().GetValue()
	return b
}

// beginsWait reports whether a timer, which may be nil, records a new wait. The Java SDK continues a long timeout with
// timers of other names, even if the wait is over.
func beginsWait(timer *protos.CreateTimerAction) bool {
	wait := timer.GetExternalEvent()
	return wait != nil && (timer.GetName() == "" || timer.GetName() == wait.GetName())
}

func waitMark(event string) string { return "\x00" + strings.ToUpper(event) + "\x01" }

// stamps matches text that probably comes from a clock: a time such as 12:30:05 with an optional date, or 10 or more
// digits.
var stamps = regexp.MustCompile(`(\d{4}-\d\d-\d\d.)?\d\d?:\d\d:\d\d(\.\d+)?|\d{10,}(\.\d+)?`)

func withoutStamps(text string) string { return stamps.ReplaceAllString(withoutUUIDs(text), "") }

// differOnlyInStamps reports whether the outputs of several replays are equal apart from timestamps and UUIDs. If so,
// the external event that some of the replays left out had no effect. If the outputs vary in another way, as a random
// ciphertext does, the variation could hide an effect of the event.
func differOnlyInStamps(texts []string) bool {
	first := withoutStamps(texts[0])
	return !slices.ContainsFunc(texts[1:], func(text string) bool { return withoutStamps(text) != first })
}

func countWords(text string) map[string]int {
	counts := make(map[string]int)
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		counts[word]++
	}
	return counts
}

// quotes reports whether a workflow's output repeats a word from an external event's data, such as "alice" from
// {"user":"alice"}, which shows that the workflow has read the event. The word must appear in a replay with the event,
// and not in a replay without the event. Numbers, booleans, null and single letters do not count, because they can
// appear by chance.
func quotes(with, without, data string) bool {
	present, others := countWords(with), countWords(without)
	for word := range countWords(withoutStamps(data)) {
		isText := len(word) > 1 && strings.ContainsFunc(word, unicode.IsLetter) && word != "true" && word != "false" && word != "null"
		if isText && present[word] > 0 && others[word] == 0 {
			return true
		}
	}
	return false
}

// differSteadily reports whether the outputs of replays with an event differ consistently from those without the event,
// in the whole text or in the count of a word. For example, ["paid 17", "paid 52"] and ["open 33", "open 80"] do,
// despite the random numbers. The lists must be equally long.
func differSteadily(with, without []string) bool {
	texts := slices.Concat(with, without)
	if splitsInHalves(texts) {
		return true
	}
	counts := make(map[string][]int)
	for i, text := range texts {
		for word, n := range countWords(text) {
			if counts[word] == nil {
				counts[word] = make([]int, len(texts))
			}
			counts[word][i] = n
		}
	}
	for _, ofWord := range counts {
		if splitsInHalves(ofWord) {
			return true
		}
	}
	return false
}

// splitsInHalves reports whether a list changes its value in the middle and nowhere else, as [1 1 2 2] does.
func splitsInHalves[T comparable](list []T) bool {
	for i := 1; i < len(list); i++ {
		changes, isMiddle := list[i] != list[i-1], i == len(list)/2
		if changes != isMiddle {
			return false
		}
	}
	return true
}
