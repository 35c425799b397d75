package clock

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// resetAll does the same twice, with the same keys and IDs.
func (a tested) resetAll(t *testing.T) {
	a.begin(t)
	const lock, request = "/v1.0-alpha1/lock/locks", `{"resourceId": "r", "lockOwner": "me", "expiryInSeconds": 7200000}`
	a.handle("shop /actors/shop/1/method/save", func(string) int {
		do(t, a.shop, "POST", "/v1.0/actors/shop/1/state", `[{"operation": "upsert", "request": {"key": "k", "value": 2}}]`)
		return http.StatusOK
	})
	for range 2 {
		do(t, a.shop, "POST", "/v1.0/state/store", `[{"key": "k", "value": 1}]`)
		do(t, a.mail, "POST", "/v1.0/actors/shop/1/method/save", "")
		do(t, a.shop, "POST", "/v1.0/actors/shop/1/timers/t", `{"dueTime": "1h"}`)
		do(t, a.shop, "POST", "/v1.0/actors/shop/1/reminders/r", `{"dueTime": "1h"}`)
		do(t, a.shop, "POST", "/v1.0-alpha1/jobs/j", `{"dueTime": "1h"}`)
		do(t, a.shop, "POST", "/v1.0/publish/events/pong?metadata.cloudevent.id=same", "1")
		do(t, a.shop, "POST", "/v1.0/state/outbox/transaction", `{"operations": [{"operation": "upsert", "request": {"key": "k", "value": 1}}]}`)
		do(t, a.shop, "POST", "/v1.0/invoke/mail/method/hello", "")
		assert.JSONEq(t, `{"success": true}`, do(t, a.mail, "POST", lock, request))
		id, err := a.workflows.ScheduleNewWorkflow(t.Context(), "reminding", api.WithInstanceID("same"))
		require.NoError(t, err)
		a.quiet(t)
		assert.ElementsMatch(t, []string{"shop /actors/shop/1/method/save", "mail /pong", "mail /saved", "mail /hello"}, a.take())
		assert.Len(t, a.events(t, testops.EventFilter{}), 2)
		assert.Equal(t, "RUNNING", a.status(t, id))
		a.inject(t, testapi.Fault{Component: "locks", Kind: testapi.Error, Rate: 1})
		a.mail.Call("POST", lock, request)
		assert.Contains(t, a.mail.Call("POST", lock, request).Body, "circuit breaker is open")

		a.reset(t)
		assert.Equal(t, []string{"shop /actors/shop/1"}, a.take(), "the actor is deactivated")
		assert.Empty(t, a.events(t, testops.EventFilter{}))
		assert.Empty(t, a.calls(t, testops.CallFilter{}))
		assert.Empty(t, do(t, a.shop, "GET", "/v1.0/state/store/k", ""))
		assert.Empty(t, do(t, a.shop, "GET", "/v1.0/actors/shop/1/state/k", ""))
		assert.Empty(t, a.status(t, id))
		a.advance(t, day)
		assert.Empty(t, a.take())
	}
}

func (a tested) resetKeepingJobs(t *testing.T) {
	a.begin(t)
	for _, name := range []string{"kept", "other"} {
		do(t, a.shop, "POST", "/v1.0-alpha1/jobs/"+name, `{"schedule": "@every 2h", "data": "mine"}`)
		do(t, a.shop, "POST", "/v1.0/actors/shop/1/reminders/"+name, `{"dueTime": "3h", "data": "mine"}`)
	}
	a.handle("shop /job/kept", func(body string) int {
		assert.Contains(t, body, "mine")
		return http.StatusOK
	})
	for range 2 {
		a.advance(t, 50*time.Minute)
		kept, err := a.ResetKeeping(t.Context(), patience, []string{"kept", "unknown"})
		require.NoError(t, err)
		assert.Equal(t, []string{"kept"}, kept)
	}
	a.advance(t, 2*time.Hour)
	assert.Equal(t, []string{"shop /job/kept", "shop /actors/shop/1/method/remind/kept"}, a.take())

	a.begin(t)
	a.advance(t, day)
	assert.Empty(t, a.take(), "a reset without names removes them")
	_, err := a.ResetKeeping(t.Context(), patience, []string{""})
	assert.ErrorIs(t, err, testops.ErrInvalid)
}

func (a tested) unusedFaults(t *testing.T) {
	a.begin(t)
	fault := func(name string) testapi.Fault {
		f := testapi.Fault{App: "mail", Name: name, Kind: testapi.Error, Count: 2}
		a.inject(t, f)
		return f
	}
	fault("used")
	want := []testapi.Fault{fault("reset")}
	assert.Equal(t, 500, a.shop.Call("POST", "/v1.0/invoke/mail/method/used", "").Status)
	a.reset(t)
	want = append(want, fault("cleared"))
	require.NoError(t, a.ClearFaults(t.Context()))
	want = append(want, fault("pending"))
	got, err := a.UnusedFaults(t.Context())
	require.NoError(t, err)
	assert.Equal(t, testapi.UnusedFaults{Faults: want, Count: len(want)}, got)
}

func (a tested) lateSidecar(t *testing.T) {
	a.begin(t)
	do(t, a.shop, "POST", "/v1.0/publish/events/old", "1")
	a.reset(t)
	a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Error, Count: 1})
	late := a.start(t, given{id: "late", subscriptions: subscriptions("old"), resources: component("tick", "bindings.cron", "schedule=@every 2h")})
	defer late.Kill()
	a.quiet(t)
	assert.Empty(t, a.take())
	assert.Equal(t, 500, late.Call("GET", "/v1.0/state/store/k", "").Status)

	a.inject(t, testapi.Fault{App: "late", Name: "tick", Kind: testapi.Error, Count: 1})
	a.inject(t, testapi.Fault{Component: "tick", Kind: testapi.Duplicate, Count: 1})
	a.advance(t, 3*time.Hour)
	assert.Empty(t, a.take())
	a.advance(t, 2*time.Hour)
	assert.Equal(t, []string{"late /tick", "late /tick"}, a.take())
}

// Its job stays, so it must be the last test of its world.
func (a tested) cronOncePerApp(t *testing.T) {
	a.begin(t)
	for range 2 {
		a.start(t, given{id: "twins", resources: component("tick", "bindings.cron", "schedule=@every 2h", "oncePerApp=true")})
	}
	for range 2 {
		a.advance(t, 2*time.Hour+time.Minute)
		assert.Equal(t, []string{"twins /tick"}, a.take())
		a.reset(t)
	}
}

func (a tested) resetTrouble(t *testing.T) {
	a.begin(t)
	a.inject(t, testapi.Fault{App: "shop", Name: "ordered", Kind: testapi.Error, Rate: 1})
	for range 30 {
		do(t, a.mail, "POST", "/v1.0/publish/events/ordered", "1")
	}
	a.notQuiet(t, "waits for an earlier one")
	a.inject(t, testapi.Fault{App: "mail", Kind: testapi.Delay, Delay: "10m", Count: 1})
	var call sync.WaitGroup
	call.Go(func() { do(t, a.shop, "POST", "/v1.0/invoke/mail/method/late", "") })
	a.notQuiet(t, "/method/late runs")
	waiting, leave := context.WithCancel(t.Context())
	defer call.Wait()
	defer leave()
	id := a.run(t, "sleeper", 30)
	call.Go(func() { _, _ = a.workflows.WaitForWorkflowCompletion(waiting, id) }) // it is left from the last test

	a.reset(t)
	leave()
	do(t, a.mail, "POST", "/v1.0/publish/events/ordered", "1")
	a.quiet(t)
	assert.Equal(t, []string{"mail /late", "shop /ordered"}, a.take())
	assert.Empty(t, a.status(t, id))
}

func (a tested) resetBusy(t *testing.T) {
	a.begin(t)
	arrived, proceed := make(chan struct{}), make(chan struct{})
	arrive := sync.OnceFunc(func() { close(arrived) })
	a.handle("shop /ping", func(string) int {
		arrive()
		select {
		case <-proceed:
		case <-t.Context().Done():
			return http.StatusOK
		}
		do(t, a.shop, "POST", "/v1.0/state/store", `[{"key": "late", "value": 1}]`)
		do(t, a.shop, "POST", "/v1.0-alpha1/jobs/late", `{"dueTime": "1h"}`)
		return http.StatusOK
	})
	defer a.handle("shop /ping", nil)
	do(t, a.mail, "POST", "/v1.0/publish/events/ping", "1")
	rig.Next(t, arrived)
	err := a.Reset(t.Context(), 0)
	require.ErrorIs(t, err, testclock.ErrBusy)
	require.ErrorContains(t, err, "of the topic ping of events is not acknowledged")
	do(t, a.shop, "POST", "/v1.0/publish/events/pong", "1")
	eventually.True(t, func() bool { return len(a.take()) == 1 }, "events arrive after a failed reset")

	time.AfterFunc(50*time.Millisecond, func() { close(proceed) })
	a.reset(t)
	a.advance(t, day)
	assert.Equal(t, []string{"shop /ping"}, a.take())
	assert.Empty(t, do(t, a.shop, "GET", "/v1.0/state/store/late", ""))
}

func (a tested) resetActivity(t *testing.T) {
	a.begin(t)
	id := a.run(t, "holding", nil)
	rig.Next(t, a.held)
	err := a.Reset(t.Context(), 50*time.Millisecond)
	require.ErrorIs(t, err, testclock.ErrBusy)
	require.ErrorContains(t, err, "of the workflow instance "+string(id)+" runs")
	close(a.proceed)
	a.reset(t)
	a.quiet(t)
	assert.Empty(t, a.status(t, id))
}

func (a tested) resetReal(t *testing.T) {
	a.begin(t)
	do(t, a.pay, "POST", "/v1.0/state/kept", `[{"key": "k", "value": 1}]`)
	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Error, Rate: 1})
	for _, topic := range []string{"events/paid", "bus/outer"} {
		do(t, a.pay, "POST", "/v1.0/publish/"+topic, "1")
	}
	a.stuck(t, "paid of events")
	a.reset(t)
	var got []string
	eventually.True(t, func() bool {
		got = append(got, a.take()...)
		return len(got) > 0
	}, "the real broker delivers its event again")
	a.quiet(t)
	assert.Equal(t, []string{"pay outer 1"}, append(got, a.take()...))
	assert.Equal(t, "1", do(t, a.pay, "GET", "/v1.0/state/kept/k", ""))
}
