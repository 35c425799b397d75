package retry_test

import (
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

func firingOf(id int32) *event {
	return &event{EventId: -1, EventType: &protos.HistoryEvent_TimerFired{TimerFired: &protos.TimerFiredEvent{TimerId: id}}}
}

func TestLeft(t *testing.T) {
	for name, c := range map[string]struct {
		code     code
		script   string
		isLeft   bool
		noReplay bool
	}{
		"nothing has happened":   {code: race(charge, sleep, refund), noReplay: true},
		"a fan-out":              {code: parallel(charge, charge), script: "+1", noReplay: true},
		"a deadline":             {code: race(charge, sleep, refund), script: "t1", isLeft: true},
		"a cancellation":         {code: race(charge, wait("go"), refund), script: "go", isLeft: true},
		"a hedge":                {code: race(charge, charge, ship), script: "+1", isLeft: true},
		"a failure of a fan-out": {code: saga(failFast(charge, charge), refund), script: "-1", isLeft: true},
		"a poll":                 {code: poll, script: "t1 t2"},
		"a warning is sent":      {code: warned, script: "t1", isLeft: true},
		"a warning was sent":     {code: warned, script: "t1 +2"},
		"a wait that is to come": {code: during(charge, sleep, ship), script: "t1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, c.code, false, c.script)
			verdict, err := retry.Left(r.Instance, []int32{0})
			require.NoError(t, err)
			assert.Equal(t, c.isLeft, verdict.Holds(nil)[0].Held())
			assert.Equal(t, c.noReplay, r.replays == 0)
		})
	}
}

// leftInTurn runs a turn with an event, and returns the verdict on some activities.
func (r *run) leftInTurn(t *testing.T, e *event, ids ...int32) retry.Verdict {
	t.Helper()
	in := r.Instance
	in.Inbox = []*event{e}
	verdict, err := retry.LeftInTurn(in, r.respond(in.History, in.Inbox), ids)
	require.NoError(t, err)
	r.turn(t, e)
	return verdict
}

func TestATurnJudgesOnlyOnceTheCodeActs(t *testing.T) {
	r := start(t, during(check, race(charge, sleep, sequence())), false, "")
	assert.Zero(t, r.leftInTurn(t, firingOf(2), 0, 1))
	assert.Zero(t, r.replays)

	r = start(t, func(c *dotnet.Context) error {
		other := c.CallActivity("check", "1")
		c.WhenAny(c.CallActivity("charge", "1"), c.CreateTimer(time.Hour))
		c.WhenAny(other)
		return refund(c)
	}, false, "t2")
	assert.Equal(t, retry.Verdict{Alone: []int32{1}}, r.leftInTurn(t, successOf(0), 1))
}

const batchSize = 3000

// The steps of payroll after its payments.
const firstEntry, secondEntry = batchSize, batchSize + 1

func successOf(id int32) *event {
	return &event{EventId: -1, EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}}
}

func beginPayments(c *dotnet.Context) (payments []*dotnet.Task) {
	for range batchSize {
		payments = append(payments, c.CallActivity("pay", "1"))
	}
	return payments
}

// payroll begins its payments, books two entries, and then waits for the payments.
func payroll(c *dotnet.Context) error {
	payments := beginPayments(c)
	if err := sequence(do("book", "1"), do("book", "2"))(c); err != nil {
		return err
	}
	return c.WhenAll(payments...)
}

func paymentIDs() (ids []int32) {
	for id := range int32(batchSize) {
		ids = append(ids, id)
	}
	return ids
}

func failuresOfPayments() (all []*event) {
	for _, id := range paymentIDs() {
		all = append(all, failureOf(id))
	}
	return all
}

// bookedPayroll returns an instance that waits for its payments, after the events of a script.
func bookedPayroll(t *testing.T, script string) *run {
	t.Helper()
	r := start(t, payroll, false, "")
	r.turn(t, successOf(firstEntry))
	r.turn(t, successOf(secondEntry))
	r.play(t, script)
	return r
}

func TestARetryDecidesAboutABatchWithFewReplays(t *testing.T) {
	for _, script := range []string{"", "other"} {
		r := bookedPayroll(t, script)
		r.turn(t, failuresOfPayments()...)
		plan, err := retry.Decide(r.Instance)
		require.NoError(t, err)
		assert.Len(t, plan.Failed, batchSize)
		assert.False(t, slices.ContainsFunc(plan.Failed, func(s retry.Step) bool { return s.Held }), script)
		assert.Less(t, r.replays, 30, script)
	}
}

func TestAnAwaitedBatchGetsItsAttemptsWithFewReplays(t *testing.T) {
	for _, script := range []string{"", "other"} {
		r := bookedPayroll(t, script)
		verdict, err := retry.Left(r.Instance, paymentIDs())
		require.NoError(t, err)
		assert.Zero(t, verdict, script)
		assert.Less(t, r.replays, 30, script)
	}
}

func TestABatchIsHeldAndReleasedAsOne(t *testing.T) {
	r := start(t, func(c *dotnet.Context) error {
		payments := beginPayments(c)
		all := c.Async(func() (string, error) { return "", c.WhenAll(payments...) })
		c.WhenAny(all, c.CreateTimer(time.Hour))
		if err := do("warn", "1")(c); err != nil {
			return err
		}
		return c.WhenAll(all)
	}, false, "")
	verdict := r.leftInTurn(t, firingOf(batchSize), paymentIDs()...)
	require.Len(t, verdict.WithBatch, batchSize)
	r.Attempts = verdict.Holds(nil)
	require.Empty(t, r.release(t))
	r.turn(t, successOf(batchSize+1))
	assert.Empty(t, r.Attempts)
	assert.Less(t, r.replays, 30)
}

func TestOnePaymentOfABatchCanBeCanceled(t *testing.T) {
	const size, canceled = 20, 7
	payments := slices.Repeat([]code{charge}, size)
	payments[canceled] = race(charge, wait("go"), refund)
	r := start(t, parallel(payments...), false, "go")
	verdict, err := retry.Left(r.Instance, []int32{canceled - 1, canceled})
	require.NoError(t, err)
	assert.Equal(t, retry.Verdict{Alone: []int32{canceled}}, verdict)
}
