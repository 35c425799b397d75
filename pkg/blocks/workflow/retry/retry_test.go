package retry_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

type (
	event = protos.HistoryEvent
	code  func(c *dotnet.Context) error
)

// run is an instance whose worker imitates the .NET SDK, which reports no mismatch by itself.
type run struct {
	retry.Instance
	code    code
	stalls  bool
	replays int
}

func (r *run) respond(past, events []*event) *protos.WorkflowResponse {
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, _ string) (string, error) { return "", r.code(c) }}
	return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: events})
}

func (r *run) turn(t *testing.T, events ...*event) {
	t.Helper()
	progress := workflowhistory.ProgressOf(r.History)
	r.Inbox = append(r.Inbox, events...)
	if progress.Ended != nil || progress.Stall != nil {
		return
	}
	began := &event{EventId: -1, Timestamp: timestamppb.New(r.Now), EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}
	events = append([]*event{began}, r.Inbox...)
	r.release(t)
	for _, a := range r.respond(r.History, events).GetActions() {
		if failure := a.GetCompleteWorkflow().GetFailureDetails(); failure != nil && r.stalls {
			r.History = append(r.History, &event{EventId: -1, EventType: &protos.HistoryEvent_ExecutionStalled{ExecutionStalled: workflowhistory.FailureStall(failure)}})
			return
		}
		state := &protos.WorkflowRuntimeState{StartEvent: &protos.ExecutionStartedEvent{}}
		_, err := runtimestate.NewApplier("app", "").Actions(state, nil, []*protos.WorkflowAction{a}, nil, nil)
		require.NoError(t, err)
		events = append(events, state.GetNewEvents()...)
	}
	r.History = append(r.History, events...)
	r.Inbox = nil
}

// release starts the held activities for which the code waits after the events of the inbox, and returns them.
func (r *run) release(t *testing.T) []int32 {
	t.Helper()
	ids, err := retry.Awaited(r.Instance)
	require.NoError(t, err)
	for _, id := range ids {
		delete(r.Attempts, id)
	}
	return ids
}

// play runs a turn for each word, with the events between its commas: "+2" and "-2" are the success and the failure of
// step 2, "t2" fires that timer, and any other text is a raised event. The word "late" lets a day pass, and "next" runs
// the turn that a retry has asked for.
func (r *run) play(t *testing.T, script string) {
	t.Helper()
	for word := range strings.FieldsSeq(script) {
		if word == "late" {
			r.Now = r.Now.Add(24 * time.Hour)
			continue
		}
		if word == "next" {
			require.NotEmpty(t, r.Inbox)
			r.turn(t)
			continue
		}
		var events []*event
		for text := range strings.SplitSeq(word, ",") {
			e := &event{EventId: -1}
			switch id := int32(text[1] - '0'); text[0] {
			case '+':
				require.False(t, r.Attempts[id].Held(), "step %d does not run", id)
				e.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}
			case '-':
				details := &protos.TaskFailureDetails{ErrorMessage: fmt.Sprint("outage ", id)}
				e.EventType = &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, FailureDetails: details}}
			case 't':
				e.EventType = &protos.HistoryEvent_TimerFired{TimerFired: &protos.TimerFiredEvent{TimerId: id}}
			default:
				e.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: text}}
			}
			events = append(events, e)
		}
		r.turn(t, events...)
	}
}

func start(t *testing.T, c code, stalls bool, script string) *run {
	t.Helper()
	r := &run{code: c, stalls: stalls}
	r.Now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	r.Replay = func(past, events []*event) (*protos.WorkflowResponse, error) {
		r.replays++
		return r.respond(past, events), nil
	}
	r.turn(t, &event{EventId: -1, EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "w"}}})
	r.play(t, script)
	return r
}

// retry returns the reason of the refusal, or else applies the plan and returns the numbers of the failed steps that run
// again, and of the held ones.
func (r *run) retry(t *testing.T) string {
	t.Helper()
	p, err := retry.Decide(r.Instance)
	if refusal, ok := errors.AsType[*retry.Refusal](err); ok {
		return refusal.Reason
	}
	require.NoError(t, err)
	r.History = slices.Concat(p.History, []*event{workflowhistory.Reopening{Time: r.Now, Ahead: p.Ahead}.Event()})
	r.Inbox = p.Inbox
	var ids []int32
	for _, s := range p.Failed {
		if !s.Held {
			ids = append(ids, s.Begun.GetEventId())
		}
	}
	r.Attempts = make(failures.Attempts)
	for _, s := range slices.Concat(p.Failed, p.Open) {
		if s.Held {
			r.Attempts[s.Begun.GetEventId()] = failures.Attempt{}.Hold()
		}
	}
	if len(r.Attempts) > 0 {
		return fmt.Sprint(ids, " holds ", slices.Sorted(maps.Keys(r.Attempts)))
	}
	return fmt.Sprint(ids)
}

func (r *run) hasCompleted() bool {
	return workflowhistory.ProgressOf(r.History).Status(nil) == protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED
}

func do(name, input string) code {
	return func(c *dotnet.Context) error { return c.WhenAll(c.CallActivity(name, input)) }
}

func withPolicy(input string) code {
	return func(c *dotnet.Context) error { return c.WhenAll(c.CallWithRetries("charge", input, 2, time.Second)) }
}

func wait(name string) code {
	return func(c *dotnet.Context) error { return c.WhenAll(c.Wait(name)) }
}

func sleep(c *dotnet.Context) error { return c.WhenAll(c.CreateTimer(time.Hour)) }

func throw(*dotnet.Context) error { return errors.New("a bug") }

func sequence(all ...code) code {
	return func(c *dotnet.Context) error {
		for _, next := range all {
			if err := next(c); err != nil {
				return err
			}
		}
		return nil
	}
}

func branches(c *dotnet.Context, all ...code) (tasks []*dotnet.Task) {
	for _, branch := range all {
		tasks = append(tasks, c.Async(func() (string, error) { return "", branch(c) }))
	}
	return tasks
}

func parallel(all ...code) code {
	return func(c *dotnet.Context) error { return c.WhenAll(branches(c, all...)...) }
}

// failFast is the fan-out of the JavaScript SDK.
func failFast(all ...code) code {
	return func(c *dotnet.Context) (err error) {
		for tasks := branches(c, all...); len(tasks) > 0 && err == nil; {
			first := c.WhenAny(tasks...)
			err = c.WhenAll(first)
			tasks = slices.DeleteFunc(tasks, func(t *dotnet.Task) bool { return t == first })
		}
		return err
	}
}

// race runs lost if the rival finishes first.
func race(step, rival, lost code) code {
	return func(c *dotnet.Context) error {
		if tasks := branches(c, step, rival); c.WhenAny(tasks...) == tasks[0] {
			return c.WhenAll(tasks[0])
		}
		return lost(c)
	}
}

func catch(try, handler code) code {
	return func(c *dotnet.Context) error {
		if try(c) != nil {
			return handler(c)
		}
		return nil
	}
}

func saga(try, undo code) code {
	return func(c *dotnet.Context) error {
		err := try(c)
		if err != nil {
			return cmp.Or(undo(c), err)
		}
		return nil
	}
}

// during begins a step, and awaits it after some others.
func during(step code, others ...code) code {
	return func(c *dotnet.Context) error {
		begun := branches(c, step)
		if err := sequence(others...)(c); err != nil {
			return err
		}
		return c.WhenAll(begun...)
	}
}

// poll wakes up every hour until its charge has a result.
func poll(c *dotnet.Context) error {
	step := c.CallActivity("charge", "1")
	for {
		if c.WhenAny(step, c.CreateTimer(time.Hour)) == step {
			return c.WhenAll(step)
		}
	}
}

// warned sends a warning if its charge is slow, and goes on waiting for that.
func warned(c *dotnet.Context) error {
	step := c.CallActivity("charge", "1")
	if c.WhenAny(step, c.CreateTimer(time.Hour)) != step {
		if err := do("warn", "1")(c); err != nil {
			return err
		}
	}
	return c.WhenAll(step)
}

// window runs five activities, two at a time.
func window(c *dotnet.Context) error {
	next := 0
	slot := func(c *dotnet.Context) (err error) {
		for next < 5 {
			next++
			err = cmp.Or(err, do("pay", fmt.Sprint(next))(c))
		}
		return err
	}
	return parallel(slot, slot)(c)
}

var check, charge, ship, refund = do("check", "1"), do("charge", "1"), do("ship", "1"), do("refund", "1")

func TestDecide(t *testing.T) {
	transfer := func(who string) code { return sequence(do("debit", who), do("credit", who)) }
	answered := func(c *dotnet.Context) error { return c.WhenAll(c.WaitWithin("go", time.Hour)) }
	send := func(c *dotnet.Context) error { c.SendEvent("account", "refund", "1"); return nil }
	for name, c := range map[string]struct {
		code code
		// want is the result of retry after script. The events of rest then complete the instance.
		script, want, rest string
		// stalled replaces want for a stalled instance.
		stalled  string
		noReplay bool
	}{
		"a sequence":                    {code: sequence(charge, ship), script: "+0 -1 late", want: "[1]", rest: "+1", noReplay: true},
		"a fan-out":                     {code: parallel(charge, charge, charge), script: "+1 -2 -0", want: "[2 0]", rest: "+0 +2"},
		"a fan-out that fails early":    {code: failFast(charge, charge), script: "-1 -0", want: "[1 0]", rest: "+0 +1", noReplay: true},
		"a caught failure before":       {code: sequence(catch(charge, sequence()), ship), script: "-0 -1", want: "[1]", rest: "+1", noReplay: true},
		"a loop of attempts":            {code: catch(charge, sequence(sleep, charge)), script: "-0 t1 -2", want: "[2]", rest: "+2", noReplay: true},
		"a retry policy":                {code: withPolicy("1"), script: "-0 t1 -2", want: "[2]", rest: "+2", noReplay: true},
		"a wrapped error":               {code: catch(charge, throw), script: "-0", want: "[0]", rest: "+0", noReplay: true},
		"a deadline that is to come":    {code: race(charge, sleep, refund), script: "-0", want: "[0]", rest: "+0", noReplay: true},
		"a failed refund":               {code: saga(ship, refund), script: "-0 -1", want: "[1]", noReplay: true},
		"a fan-out with a retry policy": {code: parallel(withPolicy("1"), withPolicy("2")), script: "-0 t2 -3 -1 t4 -5", want: "[3 5]", rest: "+5 +3"},
		"parallel branches":             {code: parallel(transfer("1"), transfer("2")), script: "-0 +1 -2", want: "[0 2]", rest: "+0 +2 +3"},
		"a failure beside a success":    {code: parallel(transfer("1"), transfer("2")), script: "-0,+1 +2", want: "[0]", rest: "+0 +3"},
		"a sliding window":              {code: window, script: "-0 +2 +1 +3 -4", want: "[0 4]", rest: "+4 +0"},
		"a timer of an earlier race":    {code: sequence(race(wait("go"), sleep, throw), charge), script: "go -1 late", want: "[1]", rest: "t0 +1"},
		"a timer of an answered wait":   {code: sequence(answered, parallel(charge, transfer("2"))), script: "go -1 t0 +2 +3", want: "[1]", rest: "+1"},
		"an event for a later wait":     {code: sequence(charge, wait("go")), script: "go -0", want: "[0]", rest: "+0"},
		"a late success":                {code: charge, script: "-0 -0 +0", want: "[0]", stalled: "[]", rest: "+0"},
		"a failed refund of a fan-out":  {code: saga(failFast(charge, charge), refund), script: "-0 -1 -2", want: "[2] holds [1]"},
		"a failed cancellation":         {code: race(charge, sleep, refund), script: "t1 -0 -2", want: "[2] holds [0]", rest: "+2"},

		"a refund beside an open step":   {code: saga(failFast(charge, charge), refund), script: "-0 -2", want: "[2] holds [1]", stalled: "[2]"},
		"a deadline beside an open step": {code: race(charge, sleep, refund), script: "t1 -2", want: "[2] holds [0]", stalled: "[2]", rest: "+2"},
		"a hedge":                        {code: race(charge, charge, ship), script: "+1 -0 -2", want: "[2] holds [0]", rest: "+2"},
		"a hedge that fails late":        {code: race(charge, charge, ship), script: "+1 -2 -0", want: "[2] holds [0]", rest: "+2"},
		"a hedge in the last turn":       {code: during(ship, race(charge, charge, sequence())), script: "+2 -1 -0", want: "[0] holds [1]", rest: "+0"},
		"an open hedge in the last turn": {code: during(ship, race(charge, charge, sequence())), script: "+2 -0", want: "[0] holds [1]", stalled: "[0]", rest: "+0"},
		"a deadline in the last turn":    {code: parallel(ship, ship, race(charge, sleep, sequence())), script: "t3 -2 -0 -1", want: "[0 1] holds [2]", rest: "+0 +1"},
		"a fan-out awaited in turn":      {code: during(charge, during(charge, during(charge, charge))), script: "+0 +3 -1 -2", want: "[2] holds [1]", rest: "+2 +1"},
		"a hedge that is open":           {code: race(charge, charge, ship), script: "+1 -2", want: "[2] holds [0]", stalled: "[2]", rest: "+2"},
		"a failed refund after a check":  {code: during(charge, check, refund, throw), script: "-0 +1 -2", want: "[2] holds [0]"},
		"a sleep beside a step":          {code: during(charge, sleep, ship), script: "t1 +2 -0", want: "[0]", rest: "+0"},
		"a sleep beside an open step":    {code: during(charge, sleep, ship), script: "t1 -2", want: "[2]", rest: "+0 +2"},
		"a sleep after a failure":        {code: during(charge, sleep), script: "-0 t1", want: "[0]", rest: "+0"},
		"an approval beside a step":      {code: during(charge, wait("go"), ship), script: "-0 go +1", want: "[0]", rest: "+0"},
		"an early approval":              {code: sequence(during(charge, check, ship), wait("go")), script: "go +1 +2 -0", want: "[0]", rest: "+0"},
		"a fallback beside a step":       {code: during(charge, catch(check, ship)), script: "-1 +2 -0", want: "[0]", rest: "+0"},
		"a fallback and a wrapped error": {code: catch(during(charge, catch(check, ship)), throw), script: "-1 +2 -0", want: "still_fails", stalled: "[0]"},
		"a paced fan-out":                {code: parallel(charge, sequence(sleep, parallel(charge, sequence(sleep, ship)))), script: "t1 -0 t3 +4 -2", want: "[0 2]", rest: "+0 +2"},
		"a deadline in one branch":       {code: parallel(charge, race(charge, sleep, refund)), script: "t2 +3 -1 -0", want: "[0] holds [1]", rest: "+0"},
		"a poll":                         {code: poll, script: "t1 -0 late", want: "[0]", rest: "t2 +0"},
		"a deadline before a wait":       {code: race(charge, sleep, wait("go")), script: "-0 late", want: "[] holds [0]", rest: "t1 go"},
		"a hedge that pays late":         {code: race(charge, charge, ship), script: "-0 +1", want: "[] holds [0]", rest: "next +2"},
		"a late cancellation":            {code: race(charge, wait("cancel"), sequence()), script: "-0 cancel", want: "[] holds [0]", rest: "next"},
		"a deadline that has passed":     {code: race(charge, sleep, refund), script: "-0 late", want: "[] holds [0]", rest: "t1 +2"},
		"a deadline that has fired":      {code: race(charge, sleep, refund), script: "-0 late t1", want: "[] holds [0]", rest: "next +2"},
		"an event that cancels":          {code: race(charge, wait("cancel"), refund), script: "-0,cancel", want: "[] holds [0]", rest: "next +1"},
		"a warning before a wait":        {code: warned, script: "-0 late t1", want: "[] holds [0]", rest: "next +2 +0"},
		"a failed warning":               {code: warned, script: "t1 -2", want: "[2] holds [0]", stalled: "[2]", rest: "+2 +0"},
		"a step in the background":       {code: during(charge, check, ship), script: "+1 -2", want: "[2]", rest: "+0 +2"},
		"a failure in the background":    {code: during(charge, check, ship), script: "+1 -2 -0", want: "[2] holds [0]", rest: "+2 +0"},
		"an open fan-out that has lost":  {code: race(parallel(charge, charge), sleep, refund), script: "t2 -3", want: "[3] holds [0 1]", stalled: "[3]", rest: "+3"},
		"an open policy that has lost":   {code: race(withPolicy("1"), sleep, sequence(refund, ship)), script: "t1 -2", want: "overtaken", stalled: "[2]"},
		"an open policy in a fan-out":    {code: failFast(withPolicy("1"), charge, charge), script: "+1 -2", want: "[2]", rest: "+0 +2"},

		"a check that rejects":          {code: during(charge, check, throw), script: "-0 +1", want: "still_fails"},
		"a check that refunds":          {code: during(charge, check, refund, throw), script: "-0 +1 +2", want: "still_fails"},
		"a check that wins":             {code: race(charge, check, sequence(refund, throw)), script: "+1 -0 +2", want: "still_fails"},
		"a decision to rethrow":         {code: saga(charge, wait("reject")), script: "-0 reject", want: "overtaken"},
		"a refund":                      {code: saga(ship, refund), script: "-0 +1", want: "compensated"},
		"a refund after a fan-out":      {code: saga(parallel(charge, charge), refund), script: "-0 +1 +2", want: "compensated"},
		"a refund with the same name":   {code: saga(parallel(charge, charge), do("charge", "-1")), script: "-0 +1 +2", want: "compensated"},
		"a refund by an event":          {code: saga(ship, send), script: "-0", want: "compensated", stalled: "[0]"},
		"a refund in one branch":        {code: parallel(saga(ship, refund), transfer("2")), script: "-0,+1 +2 +3", want: "compensated"},
		"another input after a failure": {code: sequence(inputByOutcome, throw), script: "-0,+1 +2", want: "still_fails"},
		"a window that failures block":  {code: window, script: "-0 -1 +2 +3 +4", want: "compensated"},
		"a deadline that has won":       {code: race(charge, sleep, throw), script: "t1", want: "overtaken"},
		"a deadline during a pause":     {code: race(withPolicy("1"), sleep, refund), script: "-0 t1 -3", want: "overtaken"},
		"a decision to give up":         {code: catch(charge, sequence(wait("cancel"), throw)), script: "-0 cancel", want: "overtaken"},
		"a bug":                         {code: sequence(charge, throw), script: "+0", want: "still_fails"},
		"no error":                      {code: charge, script: "+0", want: "nothing"},
	} {
		for stalls, want := range map[bool]string{false: c.want, true: cmp.Or(c.stalled, c.want)} {
			t.Run(fmt.Sprint(name, " stalls=", stalls), func(t *testing.T) {
				r := start(t, c.code, stalls, c.script)
				require.Equal(t, want, r.retry(t))
				if c.noReplay {
					assert.Zero(t, r.replays)
				}
				if c.rest != "" {
					held := maps.Clone(r.Attempts)
					r.play(t, c.rest)
					assert.True(t, r.hasCompleted())
					for id := range held {
						assert.Equal(t, strings.Contains(c.rest, fmt.Sprint("+", id)), !r.Attempts[id].Held(), "whether step %d has started", id)
					}
					for _, point := range replay.Checkpoints(r.History) {
						assert.Nil(t, point.Compare(r.respond(point.Past, point.New)), "onCodeMismatch would stall the instance")
					}
				}
			})
		}
	}
}

// inputByOutcome begins the same step with or without the failure of its first one, but with another input.
func inputByOutcome(c *dotnet.Context) error {
	amount := "1"
	branches(c, catch(charge, func(*dotnet.Context) error { amount = "0"; return nil }))
	_ = ship(c)
	return do("invoice", amount)(c)
}

func TestAPausedActivityThatTheCodeHasLeftIsHeld(t *testing.T) {
	for name, c := range map[string]struct {
		code         code
		script, want string
	}{
		"a deadline":             {code: race(charge, sleep, refund), script: "t1 -2", want: "[2] holds [0]"},
		"a cancellation":         {code: race(charge, wait("cancel"), refund), script: "cancel -1", want: "[1] holds [0]"},
		"a refund":               {code: saga(failFast(charge, check), refund), script: "-1 -2", want: "[2] holds [0]"},
		"a hedge":                {code: race(charge, charge, ship), script: "+1 -2", want: "[2] holds [0]"},
		"a fan-out":              {code: failFast(charge, sequence(check, ship)), script: "+1 -2", want: "[2]"},
		"a branch that catches":  {code: during(catch(charge, refund), check, ship), script: "+1 -2", want: "[2] holds [0]"},
		"a background step":      {code: during(charge, check, ship), script: "+1 -2", want: "[2]"},
		"a step beside a sleep":  {code: during(charge, sleep, ship), script: "t1 -2", want: "[2]"},
		"a step beside an event": {code: during(charge, check, ship), script: "+1 go -2", want: "[2]"},
	} {
		for _, stalls := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " stalls=", stalls), func(t *testing.T) {
				r := start(t, c.code, stalls, c.script)
				r.Attempts = failures.Attempts{0: {Failed: 1, Due: r.Now.Add(time.Hour)}}
				assert.Equal(t, c.want, r.retry(t))
			})
		}
	}
}

func TestJavaScriptRefundsAfterAFanOut(t *testing.T) {
	// Its SDK fails at any further result of a fan-out that has failed.
	order := func(c *dotnet.Context) error {
		first, other := c.CallActivity("charge", "1"), c.CallActivity("charge", "1")
		if c.WhenAny(first, other) == other {
			other = first
		}
		refunded := c.CallActivity("refund", "1")
		if c.WhenAny(refunded, other) == other {
			return errors.New("Task is already completed")
		}
		return c.WhenAll(refunded)
	}
	for _, c := range []struct {
		script   string
		isPaused bool // An attempt that has timed out has succeeded during the pause.
	}{{"-0 -2", false}, {"-0 -2 +1", false}, {"-0 -2 +1", true}, {"-0 -2 -1", false}} {
		r := start(t, order, false, c.script)
		if c.isPaused {
			r.Attempts = failures.Attempts{1: {Failed: 1, Due: r.Now.Add(time.Hour)}}
		}
		require.Equal(t, "[2] holds [1]", r.retry(t), c)
		r.play(t, "+2")
		assert.True(t, r.hasCompleted())
	}
}

func TestFixedCodeGetsATurn(t *testing.T) {
	unawaited := func(c *dotnet.Context) error { c.CreateTimer(time.Hour); return nil }
	for script, before := range map[string]code{"": sequence(), "+0": charge, "go": sequence(wait("go"), unawaited)} {
		r := start(t, sequence(before, throw), false, script)
		r.code = before
		require.Equal(t, "[]", r.retry(t))
		require.NotEmpty(t, r.Inbox)
		r.turn(t)
		assert.True(t, r.hasCompleted())
	}
}

func TestWithoutAWorker(t *testing.T) {
	r := start(t, saga(ship, refund), false, "-0 +1")
	r.Replay = nil
	_, err := retry.Decide(r.Instance)
	require.EqualError(t, err, `it has begun the activity "refund" after the activity "ship" failed, which may be a compensation`)

	r = start(t, race(charge, sleep, refund), false, "-0 late")
	r.Replay = nil
	_, err = retry.Decide(r.Instance)
	require.ErrorIs(t, err, retry.ErrNeedsReplay)
}

func TestThePausesOfJava117AreNoDeadlines(t *testing.T) {
	r := start(t, parallel(withPolicy("1"), withPolicy("2")), false, "-0 t2 -3 -1 t4 -5")
	for _, e := range r.History {
		if timer := e.GetTimerCreated(); timer != nil {
			timer.Origin, timer.Name = nil, new("w-retry")
		}
	}
	assert.Equal(t, "[3 5]", r.retry(t))
}

func TestARefusalNamesACompensationWhoseFailureWasCaught(t *testing.T) {
	_, err := retry.Decide(start(t, saga(ship, catch(refund, do("release", "1"))), false, "-0 -1 +2").Instance)
	require.ErrorContains(t, err, `the activity "refund" has failed too`)
}

func TestReceiptsFollowTheirEvents(t *testing.T) {
	r := start(t, parallel(charge, sequence(wait("go"), ship)), false, "-0 go +1")
	isRaised := func(e *event) bool { return e.GetEventRaised() != nil }
	at := slices.IndexFunc(r.History, isRaised)
	turn := r.History[at-1]
	r.History[at-1] = workflowhistory.WithReceipts(turn, []workflowhistory.Receipt{{At: at, Fate: workflowhistory.Consumed}})
	require.Equal(t, "[0]", r.retry(t))
	unconsumed, undecided := workflowhistory.BufferOf(r.History, isRaised).Left()
	assert.Empty(t, append(unconsumed, undecided...))
}
