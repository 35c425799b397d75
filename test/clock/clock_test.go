package clock

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// retries would make a test sleep for hours.
const retries = `apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: slow}
spec:
  policies:
    retries:
      slow: {policy: constant, duration: 1h, maxRetries: -1}
      four: {policy: constant, duration: 1h, maxRetries: 4}
    circuitBreakers:
      first: {timeout: 90m, trip: consecutiveFailures >= 1}
  targets:
    apps: {shop: {retry: four, circuitBreaker: first}, mail: {circuitBreaker: first}}
    components: {events: {inbound: {retry: slow}}}
`

const ordered = `{"pubsubname": "events", "topic": "ordered", "route": "/ordered", "metadata": {"orderedBy": "source"}}`

const broadcast = `{"pubsubname": "events", "topic": "news", "route": "/news", "metadata": {"broadcast": "true"}}`

// apps are two apps in one world, which all cases share. Each case leaves nothing that fires.
type apps struct {
	*world
	shop, mail *rig.Sidecar
	workflows  *client.TaskHubGrpcClient
	// proceed ends the activity "held".
	proceed chan struct{}
	// held gets a value when that activity begins, if it has room.
	held chan struct{}
	// charged ends the activity "charge" of mail.
	charged chan struct{}
}

func TestWorld(t *testing.T) {
	w := newWorld(t)
	a := &apps{
		world: w, proceed: make(chan struct{}),
		shop: w.start(t, given{id: "shop", subscriptions: subscriptions("ping") + "," + ordered + "," + broadcast}),
		mail: w.start(t, given{id: "mail", subscriptions: subscriptions("pong", "saved", "failing", "expiring"), resources: retries}),
	}
	a.work(t)
	a.workTogether(t)
	for _, c := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"firings keep their order", a.order},
		{"state and locks expire", a.expiry},
		{"a job sees what has expired before it, and no more", a.expiryInOrder},
		{"a new sidecar with a gRPC app has the time", a.lateApp},
		{"refused jumps change nothing", a.refusals},
		{"frequent firings are skipped, and others are not", a.frequent},
		{"quiet follows events through both apps", a.relay},
		{"quiet waits for a broadcast", a.broadcast},
		{"quiet waits for an outbox", a.outbox},
		{"quiet waits for a streaming subscriber", a.streaming},
		{"retries do not sleep", a.retries},
		{"a circuit breaker is open by the clock", a.breaker},
		{"an event that keeps failing expires", a.expiringEvent},
		{"events behind a failing one do not hold up a jump", a.orderedEvents},
		{"a job is retried by the clock", a.jobRetry},
		{"the error says what runs", a.busy},
		{"workflows follow the clock", a.workflow},
		{"a workflow starts later, and uses another app", a.twoApps},
		{"a timer beats a slow activity", a.slowActivity},
		{"the time limit of an activity follows the clock", a.hungActivity},
		{"the attempts of an activity follow the clock", a.attempts},
		{"a held activity needs attention by the clock", a.heldActivity},
		{"rates follow the clock", a.rates},
		{"a jump passes a stalled workflow", a.stalled},
		{"time is skipped for a waiting client", a.skip},
		{"the routes need the secret", a.secret},
	} {
		w.quiet(t)
		w.take()
		if !t.Run(c.name, c.run) {
			return
		}
	}
}

func (a *apps) work(t *testing.T) {
	t.Helper()
	r := task.NewTaskRegistry()
	a.addWorkflows(t, r)
	require.NoError(t, r.AddWorkflowN("sleeper", func(c *task.WorkflowContext) (any, error) {
		var days int
		err := c.GetInput(&days)
		for i := 0; i < days && err == nil; i++ {
			err = c.CreateTimer(day).Await(nil)
		}
		return days, err
	}))
	require.NoError(t, r.AddWorkflowN("reminding", func(c *task.WorkflowContext) (any, error) {
		if err := c.CreateTimer(5 * time.Hour).Await(nil); err != nil {
			return nil, err
		}
		return nil, c.CallActivity("note").Await(nil)
	}))
	require.NoError(t, r.AddWorkflowN("holding", func(c *task.WorkflowContext) (any, error) {
		timer := c.CreateTimer(day)
		if err := c.CallActivity("held").Await(nil); err != nil {
			return nil, err
		}
		return nil, timer.Await(nil)
	}))
	require.NoError(t, r.AddActivityN("note", func(task.ActivityContext) (any, error) {
		a.note("activity")
		return true, nil
	}))
	require.NoError(t, r.AddActivityN("held", func(task.ActivityContext) (any, error) {
		select {
		case a.held <- struct{}{}:
		default:
		}
		select {
		case <-a.proceed:
		case <-t.Context().Done():
		}
		return true, nil
	}))
	a.workflows = startWorker(t, a.shop, r)
}

func startWorker(t *testing.T, s *rig.Sidecar, r *task.TaskRegistry) *client.TaskHubGrpcClient {
	t.Helper()
	c := client.NewTaskHubGrpcClient(s.Conn, telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, c.StartWorkItemListener(t.Context(), r))
	s.Await("the worker is connected", func() bool {
		return strings.Contains(do(t, s, "GET", "/v1.0/metadata", ""), `"connectedWorkers":1`)
	})
	return c
}

func (a *apps) run(t *testing.T, name string, input any) api.InstanceID {
	t.Helper()
	id, err := a.workflows.ScheduleNewWorkflow(t.Context(), name, api.WithInput(input))
	require.NoError(t, err)
	return id
}

func (a *apps) status(t *testing.T, id api.InstanceID) string {
	t.Helper()
	res := a.shop.Call("GET", "/v1.0/workflows/dapr/"+string(id), "")
	var about struct{ RuntimeStatus string }
	_ = json.Unmarshal([]byte(res.Body), &about) // a purged instance has no status
	return about.RuntimeStatus
}

func (a *apps) order(t *testing.T) {
	// What a firing causes is done before the next one, and may itself be due within the jump.
	a.handle("shop /job/first", func(string) int {
		a.note("first")
		do(t, a.shop, "POST", "/v1.0/publish/events/pong", "1")
		do(t, a.shop, "POST", "/v1.0-alpha1/jobs/caused", `{"dueTime": "30m"}`)
		return http.StatusNoContent
	})
	do(t, a.shop, "POST", "/v1.0-alpha1/jobs/first", `{"dueTime": "1h"}`)
	do(t, a.mail, "POST", "/v1.0/actors/mail/1/reminders/twice", `{"dueTime": "2h", "period": "R2/PT2H"}`)
	do(t, a.shop, "POST", "/v1.0/actors/shop/1/timers/twice", `{"dueTime": "3h", "period": "R2/PT3H"}`)
	a.run(t, "reminding", nil)
	do(t, a.mail, "POST", "/v1.0-alpha1/jobs/late", `{"dueTime": "720h"}`)

	a.advance(t, day)
	assert.Equal(t, []string{
		"first", "mail /pong", "shop /job/caused",
		"mail /actors/mail/1/method/remind/twice", "shop /actors/shop/1/method/timer/twice", "mail /actors/mail/1/method/remind/twice",
		"activity", "shop /actors/shop/1/method/timer/twice",
		"mail /actors/mail/1", "shop /actors/shop/1",
	}, a.take())
	a.advance(t, 28*day)
	assert.Empty(t, a.take())
	a.advance(t, day)
	assert.Equal(t, []string{"mail /job/late"}, a.take())
}

func (a *apps) expiry(t *testing.T) {
	const state, actorState = "/v1.0/state/store/k", "/v1.0/actors/shop/2/state/k"
	lock := func() string {
		return do(t, a.shop, "POST", "/v1.0-alpha1/lock/locks", `{"resourceId": "r", "lockOwner": "me", "expiryInSeconds": 7200}`)
	}
	a.handle("shop /actors/shop/2/method/save", func(string) int {
		do(t, a.shop, "POST", "/v1.0/actors/shop/2/state", `[{"operation": "upsert", "request": {"key": "k", "value": 2, "metadata": {"ttlInSeconds": "7200"}}}]`)
		return http.StatusOK
	})
	do(t, a.shop, "POST", "/v1.0/state/store", `[{"key": "k", "value": 1, "metadata": {"ttlInSeconds": "7200"}}]`)
	do(t, a.shop, "POST", "/v1.0/actors/shop/2/method/save", "")
	require.JSONEq(t, `{"success": true}`, lock())

	a.advance(t, time.Hour)
	assert.Equal(t, "1", do(t, a.shop, "GET", state, ""))
	assert.Equal(t, "2", do(t, a.shop, "GET", actorState, ""))
	assert.NotContains(t, lock(), "true")
	a.advance(t, time.Hour+time.Second)
	assert.Empty(t, do(t, a.shop, "GET", state, ""))
	assert.Empty(t, do(t, a.shop, "GET", actorState, ""))
	assert.JSONEq(t, `{"success": true}`, lock())
	a.advance(t, day)
}

func (a *apps) expiryInOrder(t *testing.T) {
	lock := func(owner string) string {
		return do(t, a.shop, "POST", "/v1.0-alpha1/lock/locks", `{"resourceId": "s", "lockOwner": "`+owner+`", "expiryInSeconds": 14400}`)
	}
	a.handle("shop /job/look", func(string) int {
		a.note(fmt.Sprintf("value %q, lock %t", do(t, a.shop, "GET", "/v1.0/state/store/k", ""), strings.Contains(lock("job"), "true")))
		return http.StatusNoContent
	})
	do(t, a.shop, "POST", "/v1.0/state/store", `[{"key": "k", "value": 1, "metadata": {"ttlInSeconds": "7200"}}]`)
	lock("test")
	do(t, a.shop, "POST", "/v1.0-alpha1/jobs/look", `{"dueTime": "1h", "schedule": "@every 2h", "repeats": 3}`)
	a.advance(t, day)
	assert.Equal(t, []string{`value "1", lock false`, `value "", lock false`, `value "", lock true`}, a.take())
}

func (a *apps) refusals(t *testing.T) {
	before := a.Offset()
	refused := func(by time.Duration, want error, text string, except ...string) {
		t.Helper()
		_, err := a.Jump(t.Context(), by, patience, except...)
		require.ErrorIs(t, err, want)
		assert.ErrorContains(t, err, text)
	}
	refused(-time.Second, testclock.ErrInvalid, "only goes forward")
	refused(time.Second, testclock.ErrInvalid, "an entry of except is empty", "")
	refused(1<<63-1, testclock.ErrInvalid, "100 years")
	assert.Equal(t, before, a.Offset())
	assert.Empty(t, a.take())
}

func (a *apps) frequent(t *testing.T) {
	paths := []string{"/v1.0-alpha1/jobs/often", "/v1.0/actors/shop/3/reminders/often", "/v1.0/actors/shop/3/timers/often"}
	for _, path := range paths {
		do(t, a.shop, "POST", path, `{"dueTime": "1h", "period": "1h", "schedule": "@every 1h"}`)
	}
	do(t, a.mail, "POST", "/v1.0-alpha1/jobs/rare", `{"schedule": "@every 4000h", "repeats": 2}`)
	skipped, err := a.Jump(t.Context(), testapi.MaxFirings*time.Hour, patience)
	require.NoError(t, err)
	assert.Equal(t, []string{"the job often of app shop", "the reminder often of the actor shop/3", "the timer often of the actor shop/3 of app shop"}, skipped.Names)
	often := []string{"shop /job/often", "shop /actors/shop/3/method/remind/often", "shop /actors/shop/3/method/timer/often"}
	got := a.take()
	require.Len(t, got, 5, got)
	assert.Equal(t, []string{"mail /job/rare", "mail /job/rare"}, got[:2])
	assert.ElementsMatch(t, often, got[2:])

	skipped, err = a.Jump(t.Context(), 2*time.Hour, patience)
	require.NoError(t, err)
	assert.Zero(t, skipped)
	assert.ElementsMatch(t, append(often, often...), a.take(), "they go on")
	for _, path := range paths {
		do(t, a.shop, "DELETE", path, "")
	}
	a.advance(t, day) // which deactivates the actor
}

func (a *apps) relay(t *testing.T) {
	var left atomic.Int32
	pass := func(s *rig.Sidecar, topic string) handler {
		return func(string) int {
			if left.Add(-1) > 0 {
				do(t, s, "POST", "/v1.0/publish/events/"+topic, "1")
			}
			return http.StatusOK
		}
	}
	a.handle("shop /ping", pass(a.shop, "pong"))
	a.handle("mail /pong", pass(a.mail, "ping"))
	defer a.handle("mail /pong", nil)
	for round := range 20 {
		hops := 1 + round%5
		left.Store(int32(hops))
		do(t, a.mail, "POST", "/v1.0/publish/events/ping", "1")
		a.quiet(t)
		require.Len(t, a.take(), hops)
	}
}

func (a *apps) broadcast(t *testing.T) {
	for range 20 {
		do(t, a.mail, "POST", "/v1.0/publish/events/news", "1")
		a.quiet(t)
		require.Equal(t, []string{"shop /news"}, a.take())
	}
}

func (a *apps) outbox(t *testing.T) {
	a.handle("mail /saved", func(body string) int {
		var saved struct{ Time time.Time }
		assert.NoError(t, json.Unmarshal([]byte(body), &saved))
		assert.WithinDuration(t, a.Now(), saved.Time, time.Hour)
		return http.StatusOK
	})
	for range 10 {
		do(t, a.shop, "POST", "/v1.0/state/outbox/transaction", `{"operations": [{"operation": "upsert", "request": {"key": "k", "value": 1}}]}`)
		a.quiet(t)
		require.Equal(t, []string{"mail /saved"}, a.take())
	}
}

func failing(times int32) handler {
	var calls atomic.Int32
	return func(string) int {
		if calls.Add(1) <= times {
			return http.StatusInternalServerError
		}
		return http.StatusOK
	}
}

func (a *apps) retries(t *testing.T) {
	before := a.Offset()
	a.handle("shop /pay", failing(2)) // the breaker refuses the second and the fourth attempt
	do(t, a.mail, "POST", "/v1.0/invoke/shop/method/pay", "1")
	a.handle("mail /failing", failing(testapi.QuickRetries+3))
	do(t, a.shop, "POST", "/v1.0/publish/events/failing", "1")
	a.quiet(t)
	a.handle("shop /ping", failing(testapi.QuickRetries+3)) // it has no declared policy
	do(t, a.shop, "POST", "/v1.0/publish/events/ping", "1")
	a.quiet(t)
	assert.Equal(t, []string{"shop /pay", "mail /failing", "shop /ping"}, a.take())
	assert.Equal(t, before, a.Offset())
}

func (a *apps) breaker(t *testing.T) {
	call := func() rig.Answer { return a.mail.Call("POST", "/v1.0/invoke/mail/method/fragile", "") }
	a.handle("mail /fragile", failing(1))
	require.Equal(t, http.StatusInternalServerError, call().Status)
	a.advance(t, time.Hour)
	assert.Contains(t, call().Body, "circuit breaker is open")
	a.advance(t, time.Hour)
	assert.Equal(t, http.StatusOK, call().Status)
}

// notQuiet waits until the error of Quiet has the text.
func (a *apps) notQuiet(t *testing.T, text string) {
	t.Helper()
	eventually.True(t, func() bool {
		err := a.Quiet(t.Context(), 0)
		require.ErrorIs(t, err, testclock.ErrBusy)
		return strings.Contains(err.Error(), text)
	}, "the error has %q", text)
}

func (a *apps) expiringEvent(t *testing.T) {
	a.handle("mail /expiring", failing(1<<30))
	do(t, a.shop, "POST", "/v1.0/publish/events/expiring?metadata.ttlInSeconds=86400&metadata.cloudevent.id=e1", "1")
	a.advance(t, time.Hour)
	a.notQuiet(t, "app mail: the event e1 of the topic expiring of events has failed")
	a.advance(t, day)
	a.quiet(t)
	assert.Empty(t, a.take())
}

func (a *apps) orderedEvents(t *testing.T) {
	a.handle("shop /ordered", failing(1<<30))
	for _, id := range []string{"o1", "o2"} {
		do(t, a.mail, "POST", "/v1.0/publish/events/ordered?metadata.cloudevent.id="+id, "1")
	}
	a.advance(t, time.Hour)
	a.notQuiet(t, "app shop: the event o2 of the topic ordered of events waits for an earlier one")
	a.handle("shop /ordered", nil)
	a.quiet(t)
	assert.Equal(t, []string{"shop /ordered", "shop /ordered"}, a.take())
}

func (a *apps) jobRetry(t *testing.T) {
	a.handle("shop /job/flaky", failing(2))
	do(t, a.shop, "POST", "/v1.0-alpha1/jobs/flaky", `{"dueTime": "0s", "failurePolicy": {"constant": {"interval": "7200s"}}}`)
	a.advance(t, 3*time.Hour)
	assert.Empty(t, a.take())
	a.advance(t, time.Hour)
	assert.Equal(t, []string{"shop /job/flaky"}, a.take())
}

func (a *apps) busy(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	a.handle("mail /slow", func(string) int {
		close(entered)
		<-release
		return http.StatusOK
	})
	var call sync.WaitGroup
	defer call.Wait()
	defer close(release)
	call.Go(func() { do(t, a.shop, "POST", "/v1.0/invoke/mail/method/slow", "") })
	rig.Next(t, entered)
	a.notQuiet(t, "not idle after 0s:\n  app shop: the call POST /v1.0/invoke/mail/method/slow runs")

	before := a.Offset()
	_, err := a.Jump(t.Context(), time.Hour, 0)
	require.ErrorIs(t, err, testclock.ErrBusy)
	assert.ErrorContains(t, err, "the clock has not advanced")
	assert.Equal(t, before, a.Offset())
	_, err = a.Jump(t.Context(), time.Hour, patience, "/method/slow")
	require.NoError(t, err)
}

func (a *apps) workflow(t *testing.T) {
	id := a.run(t, "sleeper", 10)
	a.advance(t, 9*day)
	assert.Equal(t, "RUNNING", a.status(t, id))
	a.advance(t, day)
	assert.Equal(t, "COMPLETED", a.status(t, id))
	a.advance(t, 6*day)
	assert.Equal(t, "COMPLETED", a.status(t, id))
	a.advance(t, day)
	assert.Empty(t, a.status(t, id), "the retention is over")
}

func (a *apps) skip(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), 5*patience)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { a.SkipTime(ctx, func(err error) { t.Error(err) }) })
	wait := func(id api.InstanceID) {
		_, err := a.workflows.WaitForWorkflowCompletion(ctx, id)
		assert.NoError(t, err)
	}
	before := a.Offset()
	skipped := func() (days int) {
		release, err := a.Hold(ctx)
		require.NoError(t, err)
		defer release()
		days, before = int((a.Offset()-before).Round(day)/day), a.Offset()
		return days
	}

	id := a.run(t, "sleeper", 10)
	a.quiet(t)
	require.Zero(t, skipped(), "nobody waits")
	wait(id)
	a.quiet(t)
	require.Equal(t, 10, skipped(), "the retention is not skipped")

	id = a.run(t, "holding", nil)
	var waiting sync.WaitGroup
	waiting.Go(func() { wait(id) })
	for range 20 {
		a.notQuiet(t, fmt.Sprintf("app shop: the activity held of the workflow instance %s runs", id))
		assert.Zero(t, skipped(), "an activity runs")
	}
	close(a.proceed)
	waiting.Wait()
	require.Equal(t, 1, skipped())

	id = a.run(t, "sleeper", 3)
	a.handle("shop /checkout", func(string) int {
		wait(id)
		return http.StatusOK
	})
	do(t, a.mail, "POST", "/v1.0/invoke/shop/method/checkout", "")
	require.Equal(t, 3, skipped(), "the client that waits is the handler of a call")

	id = a.startIn(t, 2*day, "parent")
	wait(id)
	require.Equal(t, 3, skipped(), "the start time, and the timer of a child in another app")

	id = a.run(t, "expecting", nil)
	a.handle("shop /job/raise", func(string) int {
		assert.NoError(t, a.workflows.RaiseEvent(ctx, id, "go"))
		return http.StatusOK
	})
	do(t, a.shop, "POST", "/v1.0-alpha1/jobs/raise", `{"dueTime": "48h"}`)
	wait(id)   // only the job can end this
	a.quiet(t) // the workflow can end before the job's handler has its response
}

func (a *apps) secret(t *testing.T) {
	all, err := a.api.Processes()
	require.NoError(t, err)
	require.Len(t, all, 3)
	other, err := testapi.Create(t.TempDir())
	require.NoError(t, err)
	defer other.Close()
	for _, p := range all {
		assert.ErrorContains(t, other.Call(t.Context(), p, testapi.ClockPath, 0, nil), "secret", "%s", p)
		assert.ErrorAs(t, a.api.Call(t.Context(), p, testapi.ClockPath, "soon", nil), new(testapi.Refusal), "%s", p)
	}
}
