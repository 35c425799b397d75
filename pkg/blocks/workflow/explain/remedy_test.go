package explain_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestAPausedOrHeldActivityNamesTheCommandThatStartsIt(t *testing.T) {
	paused := workflowapi.Attempt{Number: 2, Next: historytest.Minute(10)}
	held := workflowapi.Attempt{Number: 1, Postponed: true}
	for _, c := range []struct {
		attempt    workflowapi.Attempt
		last, want string
	}{
		{paused, `workflowStarted{}`, "now: dapr workflow retry i$"},
		{held, `workflowStarted{}`, "^it starts once a replay shows .*only if the workflow needs .* now: dapr workflow retry i --start ship$"},
		{workflowapi.Attempt{Number: 2, Next: paused.Next, Postponed: true}, `workflowStarted{}`, "^the sidecar starts it .*only if the workflow needs .* now: dapr workflow retry i --start ship$"},
		{paused, `executionSuspended{}`, "now: first dapr workflow resume i$"},
		{held, `executionSuspended{}`, "now: first dapr workflow resume i$"},
		{held, `executionStalled{}`, "^it runs only if the stalled instance goes on$"},
	} {
		history := historytest.History(t, `workflowStarted{}`, `executionStarted{name:"order"}`, `eventId:0 taskScheduled{name:"ship"}`, c.last)
		waits, _ := explain.Waits(explain.Facts{ID: "i", History: history, Attempts: map[int32]workflowapi.Attempt{0: c.attempt}})
		last := waits[len(waits)-1]
		assert.Regexp(t, c.want, last.Remedy)
		assert.Equal(t, c.attempt.Postponed, strings.Contains(last.What, "held"))
	}
}

func TestARemedyRecommendsOnlyWhatWillWork(t *testing.T) {
	const (
		fails  = `executionCompleted{workflowStatus:ORCHESTRATION_STATUS_FAILED failureDetails{errorMessage:"down"}}`
		stalls = `executionStalled{description:"Uncaught error (Error): down"}`
		refund = `eventId:1 taskScheduled{name:"refund"}`
	)
	accepted := &workflowapi.Retried{Activities: []string{"ship"}}
	forced := &workflowapi.Retried{Refused: workflowapi.RefusedParent, Message: "why", NeedsForce: true}
	refused := func(reason string) *workflowapi.Retried { return &workflowapi.Retried{Refused: reason, Message: "why"} }
	for want, c := range map[string]struct {
		last     []string
		retry    *workflowapi.Retried
		canRerun bool
	}{
		`the activity ship again: dapr workflow retry i$`:     {last: []string{fails}, retry: accepted},
		`ship again: dapr workflow retry i; or .* --give-up$`: {last: []string{stalls}, retry: accepted},
		`^why[^:]*$`: {last: []string{fails}, retry: refused(workflowapi.RefusedOvertaken)},
		`^why[^:]*: dapr workflow retry i --force$`:                  {last: []string{fails}, retry: forced},
		`^why[^:]*: dapr workflow retry i --force; or .* --give-up$`: {last: []string{stalls}, retry: forced},
		`^continue it .*held.*ship.*: dapr workflow retry i$`:        {last: []string{fails}, retry: &workflowapi.Retried{Held: []string{"ship"}}},
		`^why$`: {last: []string{fails}, retry: refused(workflowapi.RefusedParent)},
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
		facts := explain.Facts{ID: "i", History: historytest.History(t, events...), Retry: c.retry, CanRerun: c.canRerun}
		assert.Regexp(t, want, facts.Remedy())
	}
}

func TestAnEndedInstanceShowsWhatWasStillHeld(t *testing.T) {
	for last, want := range map[string][]string{`executionCompleted{workflowStatus:ORCHESTRATION_STATUS_COMPLETED}`: {"charge"}, `workflowStarted{}`: nil} {
		history := historytest.History(t, `workflowStarted{}`, `executionStarted{name:"order"}`,
			`eventId:0 taskScheduled{name:"charge"}`, `eventId:1 taskScheduled{name:"mail"}`, last)
		facts := explain.Facts{History: history, Attempts: map[int32]workflowapi.Attempt{0: {Number: 1, Postponed: true}, 1: {Number: 2}}}
		assert.Equal(t, want, facts.StillHeld())
	}
}
