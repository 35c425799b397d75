package explain_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps/stepstest"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

func TestAnActivityThatARetryLeftOutSaysSo(t *testing.T) {
	history := stepstest.History(t, `workflowStarted{}`, `executionStarted{name:"order"}`, `eventId:0 taskScheduled{name:"ship"}`)
	facts := explain.Facts{ID: "i", History: append(history, workflowhistory.Reopening{Abandoned: map[int32]int{0: 0}}.Event())}
	waits, _ := explain.Waits(facts)
	assert.Contains(t, waits[0].Remedy, "dapr workflow retry i")

	facts.Attempts = map[int32]workflowapi.Attempt{0: {Number: 2}}
	waits, _ = explain.Waits(facts)
	assert.NotContains(t, waits[0].What, "left it out")
}

func TestOnlyAPauseThatARetryEndsRecommendsOne(t *testing.T) {
	history := stepstest.History(t, `workflowStarted{}`, `executionStarted{name:"order"}`, `eventId:0 taskScheduled{name:"ship"}`)
	for postponed, want := range map[bool]string{false: "now: dapr workflow retry i$", true: "^it had lost a race[^:]*$"} {
		attempt := workflowapi.Attempt{Number: 2, Next: stepstest.Minute(10), Postponed: postponed}
		waits, _ := explain.Waits(explain.Facts{ID: "i", History: history, Attempts: map[int32]workflowapi.Attempt{0: attempt}})
		assert.Regexp(t, want, waits[0].Remedy)
	}
}

func TestARemedyRecommendsOnlyWhatWillWork(t *testing.T) {
	const (
		fails  = `executionCompleted{workflowStatus:ORCHESTRATION_STATUS_FAILED failureDetails{errorMessage:"down"}}`
		stalls = `executionStalled{description:"Uncaught error (Error): down"}`
		refund = `eventId:1 taskScheduled{name:"refund"}`
	)
	accepted := &workflowapi.Retried{Activities: []string{"ship"}}
	refused := func(reason string) *workflowapi.Retried { return &workflowapi.Retried{Refused: reason, Message: "why"} }
	for want, c := range map[string]struct {
		last     []string
		retry    *workflowapi.Retried
		canRerun bool
	}{
		`the activity ship again: dapr workflow retry i$`:     {last: []string{fails}, retry: accepted},
		`ship again: dapr workflow retry i; or .* --give-up$`: {last: []string{stalls}, retry: accepted},
		`^why[^:]*$`: {last: []string{fails}, retry: refused(workflowapi.RefusedOvertaken)},
		`^why. If the parent fails.*retry the parent`:                           {last: []string{fails}, retry: refused(workflowapi.RefusedParent)},
		`^why[^:]*: dapr workflow retry i --give-up$`:                           {last: []string{stalls}, retry: refused(workflowapi.RefusedCompensated)},
		`^why[^:]*: dapr workflow rerun i --from-failure$`:                      {last: []string{fails}, retry: refused(workflowapi.RefusedOrdered), canRerun: true},
		`deploy code without it, then: dapr workflow retry i$`:                  {last: []string{fails}, retry: refused(workflowapi.RefusedStillFails)},
		`^[^:]*unknown[^:]*: dapr workflow explain i$`:                          {last: []string{fails}},
		`^a retry is refused, because it has begun the activity "refund"[^:]*$`: {last: []string{refund, `workflowStarted{}`, `taskCompleted{taskScheduledId:1}`, fails}},
		`^[^:]*: dapr workflow resume i$`:                                       {last: []string{`executionSuspended{}`, stalls}, retry: refused(workflowapi.RefusedNothing)},
	} {
		events := append([]string{
			`workflowStarted{}`, `executionStarted{name:"order"}`, `eventId:0 taskScheduled{name:"ship"}`, `workflowStarted{}`, `taskFailed{failureDetails{errorMessage:"down"}}`,
		}, c.last...)
		facts := explain.Facts{ID: "i", History: stepstest.History(t, events...), Retry: c.retry, CanRerun: c.canRerun}
		assert.Regexp(t, want, facts.Remedy())
	}
}
