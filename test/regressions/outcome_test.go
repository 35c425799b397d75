package regressions

import (
	"fmt"
	"slices"
	"strings"
)

// An outcome has the sorted notes of each order of a flow. A note is one of these:
//
//	returned RESULT     the caller has its response, or the workflow's output
//	error TEXT          the caller has an error
//	handled STEP RESULT a handler has performed its operations
//	sent KEY BYTES      the web service has received a request
//	dead                the event has reached the dead-letter topic
type outcome [][]string

// parseNotes reads lines of the form "FLOW-ORDER NOTE".
func parseNotes(flows []flow, text string) []outcome {
	outcomes := make([]outcome, len(flows))
	for i, f := range flows {
		outcomes[i] = make(outcome, f.Count)
	}
	for _, line := range slices.Sorted(strings.Lines(text)) {
		id, note, _ := strings.Cut(line, " ")
		note, whole := strings.CutSuffix(note, "\n")
		var i, order int
		if _, err := fmt.Sscanf(id, "%d-%d", &i, &order); err == nil && whole {
			outcomes[i][order] = append(outcomes[i][order], note)
		}
	}
	return outcomes
}

func has(notes []string, kind string) bool {
	return slices.ContainsFunc(notes, func(note string) bool { return strings.HasPrefix(note, kind) })
}

// failed reports whether a caller has an error, or a side effect has happened twice.
func (o outcome) failed() bool {
	return slices.ContainsFunc(o, func(notes []string) bool {
		return has(notes, "error") || len(slices.Compact(slices.Clone(notes))) < len(notes)
	})
}

// succeeded reports whether every order has reached its end, and none has failed.
func (o outcome) succeeded(f flow) bool {
	end := "handled"
	if f.Via == "topic" && f.Declines {
		end = "dead"
	}
	return !o.failed() && !slices.ContainsFunc(o, func(notes []string) bool { return !has(notes, "returned") || !has(notes, end) })
}

// difference describes how the candidate's outcome differs from the release's, or returns "".
func difference(release, candidate outcome) string {
	var differing []int
	for order := range release {
		if !slices.Equal(release[order], candidate[order]) {
			differing = append(differing, order)
		}
	}
	if len(differing) == 0 {
		return ""
	}
	first := differing[0]
	return fmt.Sprintf("%d of %d orders differ, such as order %d\n  missing: %.300s\n  extra:   %.500s", len(differing), len(release), first,
		surplus(release[first], candidate[first]), surplus(candidate[first], release[first]))
}

// surplus lists the notes that remain after one is removed for each of the others.
func surplus(notes, others []string) string {
	notes = slices.Clone(notes)
	for _, other := range others {
		if i := slices.Index(notes, other); i >= 0 {
			notes = slices.Delete(notes, i, i+1)
		}
	}
	return strings.Join(notes, "; ")
}
