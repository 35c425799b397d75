package retry_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

func TestEachHoldCase(t *testing.T) {
	const size = 20
	child := func(c *dotnet.Context) error { return c.WhenAll(c.CallChild("w", "kid", "1")) }
	background := during(charge, check, ship)
	fanOut := parallel(slices.Repeat([]code{charge}, size)...)
	failAll := func(t *testing.T, r *run) {
		t.Helper()
		for id := range int32(size) {
			r.turn(t, failureOf(id))
		}
	}
	failChild := func(t *testing.T, r *run) {
		t.Helper()
		failed := &protos.ChildWorkflowInstanceFailedEvent{FailureDetails: &protos.TaskFailureDetails{ErrorMessage: "outage"}}
		r.turn(t, &event{EventId: -1, EventType: &protos.HistoryEvent_ChildWorkflowInstanceFailed{ChildWorkflowInstanceFailed: failed}})
	}
	final := retry.HoldQuestion{Final: retry.Refuse(workflowapi.RefusedCompensated, "the child has compensated")}

	var tested []string
	for _, c := range []struct {
		row    string
		code   code
		script string
		// then runs after the script. The question is about step 0, unless it names another.
		then                        func(*testing.T, *run)
		stalls, forRerun, postponed bool
		question                    retry.HoldQuestion
		held                        bool
		refused                     string
	}{
		{row: "a retry policy pauses it", code: failFast(withPolicy("1"), ship), script: "-0 -1", question: retry.HoldQuestion{Step: 2}},
		{
			row: "a retry policy pauses it", code: race(withPolicy("1"), sleep, refund), script: "-0 t1 -3", question: retry.HoldQuestion{Step: 2},
			refused: workflowapi.RefusedOvertaken,
		},
		{row: "a worker still runs it", code: race(charge, sleep, refund), script: "t1 -2", stalls: true},
		{row: "it is in a sliding window", code: window, script: "-0 +2 +1 +3 -4"},
		{row: "it is in a large fan-out", code: fanOut, then: failAll},
		{row: "the request names it", code: race(charge, sleep, refund), script: "t1 -0 -2", question: retry.HoldQuestion{Start: "charge"}},
		{row: "the replays have run out", code: fanOut, then: failAll, postponed: true, question: retry.HoldQuestion{HasNoReplaysLeft: true}, held: true},
		{row: "the code waits for it", code: parallel(charge, charge), script: "-0 +1"},
		{row: "the code waits for it", code: fanOut, then: failAll, postponed: true},
		{row: "the code waits for it", code: child, then: failChild, question: final, refused: workflowapi.RefusedCompensated},
		{row: "it is held already", code: background, script: "+1 -2", postponed: true, held: true},
		{row: "it is a child that cannot continue", code: during(child, check, ship), script: "+1 -2", then: failChild, question: final, held: true},
		{row: "it has failed, and can start later", code: background, script: "+1 -2 -0", held: true},
		{row: "the code has gone on, and it cannot start later", code: during(child, check, ship), script: "+1 -2", held: true},
		{row: "the code has gone on, and it cannot start later", code: background, script: "+1 -2 -0", forRerun: true, held: true},
		{row: "the code has stopped waiting for it", code: race(charge, sleep, refund), script: "t1 -2", held: true},
		{row: "it runs in the background", code: background, script: "+1 -2"},
		{row: "it runs in the background", code: during(charge, catch(check, ship)), script: "-1 -2", refused: workflowapi.RefusedOvertaken},
	} {
		tested = append(tested, c.row)
		t.Run(c.row, func(t *testing.T) {
			r := start(t, c.code, c.stalls, c.script)
			if c.then != nil {
				c.then(t, r)
			}
			r.ForRerun = c.forRerun
			if c.postponed {
				r.Attempts = failures.Attempts{0: failures.Attempt{}.Hold()}
			}
			row, held, err := retry.CaseOf(r.Instance, c.question)
			var refused string
			if refusal, ok := errors.AsType[*retry.Refusal](err); ok {
				refused = refusal.Reason
			} else {
				require.NoError(t, err)
			}
			assert.Equal(t, c.row, row)
			assert.Equal(t, c.held, held)
			assert.Equal(t, c.refused, refused)
		})
	}
	assert.Equal(t, retry.HoldCases(), slices.Compact(tested), "each row has a test, in the order of the table")
}
