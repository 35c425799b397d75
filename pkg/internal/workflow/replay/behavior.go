package replay

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/dapr/durabletask-go/api/protos"
)

// behavior is what an answer shows of a workflow.
type behavior struct {
	// steps has the numbers, kinds and names of the actions, and values their payloads and the custom status.
	steps, values string
	// fails is also set if the worker lacks the version of the workflow.
	fails bool
}

func behaviorOf(answer *protos.WorkflowResponse) (b behavior) {
	var steps, values strings.Builder
	for _, a := range sorted(answer) {
		end := a.GetCompleteWorkflow()
		fmt.Fprintln(&steps, a.GetId(), stepOfAction(a), end.GetWorkflowStatus(), end.GetFailureDetails().GetErrorType())
		fmt.Fprintln(&values, callOfAction(a, ""), a.GetSendEvent().GetData().GetValue(), a.GetCreateDetachedWorkflow().GetInput().GetValue(),
			a.GetCreateChildWorkflow().GetInstanceId(), a.GetCreateTimer().GetFireAt().GetSeconds(),
			end.GetResult().GetValue(), end.GetFailureDetails().GetErrorMessage())
		lacksVersion := a.GetWorkflowVersionNotAvailable() != nil || end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
		b.fails = b.fails || lacksVersion || end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
	}
	b.steps = steps.String()
	b.values = values.String() + answer.GetCustomStatus().GetValue()
	return b
}

// stamps matches times of day, Unix times and long fractions.
var stamps = regexp.MustCompile(`(\d{4}-\d\d-\d\d.)?\d\d?:\d\d:\d\d(\.\d+)?|\d{10,}(\.\d+)?`)

func withoutStamps(text string) string { return stamps.ReplaceAllString(withoutUUIDs(text), "") }

// differOnlyInStamps reports whether texts are equal apart from their times and UUIDs. Any other value that varies, such
// as a ciphertext, may hide the effect of an event.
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

// quotes reports whether only the values with an event have a word of its data. Numbers and booleans do not count,
// because a clock or a random choice could have produced them.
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

// differSteadily reports whether two equally long lists of samples differ in something that is constant within each:
// the whole text, or the count of a word.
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

// splitsInHalves reports whether a list changes its value in the middle, and nowhere else.
func splitsInHalves[T comparable](list []T) bool {
	for i := 1; i < len(list); i++ {
		changes, isMiddle := list[i] != list[i-1], i == len(list)/2
		if changes != isMiddle {
			return false
		}
	}
	return true
}
