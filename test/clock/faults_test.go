package clock

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/testops"
	"github.com/hyperdapr/dapr/pkg/testapi"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/rig"
)

// policies are those of mail. The app shop has none.
const policies = `apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    timeouts: {short: 10ms}
    retries:
      twice: {policy: constant, duration: 1h, maxRetries: 2, matching: {httpStatusCodes: "500-599"}}
      once: {policy: constant, duration: 1h, maxRetries: 1}
    circuitBreakers:
      first: {timeout: 1h, trip: consecutiveFailures >= 1}
  targets:
    apps: {shop: {retry: twice}, mail: {timeout: short}}
    components:
      events: {inbound: {retry: once}, outbound: {retry: once}}
      locks: {outbound: {circuitBreaker: first}}
`

const buried = `{"pubsubname": "events", "topic": "risky", "route": "/risky", "deadLetterTopic": "dead"}`

// tested are two apps whose world is reset before each case.
type tested struct {
	*apps
	*testops.Ops
}

func TestFaultsRecordsAndReset(t *testing.T) {
	w := newWorld(t)
	a := tested{Ops: testops.New(w.api, w.Clock), apps: &apps{
		world: w, proceed: make(chan struct{}), held: make(chan struct{}, 1),
		shop: w.start(t, given{id: "shop", subscriptions: subscriptions("ping") + "," + ordered}),
		mail: w.start(t, given{id: "mail", subscriptions: subscriptions("pong", "saved") + "," + buried, resources: policies}),
	}}
	a.work(t)
	for _, c := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"declared retries repeat a failed call", a.failingCalls},
		{"gRPC calls fail", a.failingGRPC},
		{"a declared time-out ends a delay", a.delays},
		{"all sidecars share the count of a component", a.failingStore},
		{"a failed event becomes a dead letter", a.failingEvents},
		{"jobs, actors and activities fail", a.failingOthers},
		{"an event arrives twice", a.duplicates},
		{"a seed chooses the calls", a.seeds},
		{"wrong input is refused", a.wrongInput},
		{"a reset leaves nothing", a.resetAll},
		{"a reset ends failing events and delays", a.resetTrouble},
		{"a reset waits for the app", a.resetBusy},
		{"a reset waits for an activity", a.resetActivity},
		{"a new sidecar has the faults, and no event from before a reset", a.lateSidecar},
	} {
		w.quiet(t)
		a.reset(t)
		w.take()
		if !t.Run(c.name, c.run) {
			return
		}
	}
}

func (a tested) reset(t *testing.T) {
	t.Helper()
	start := time.Now()
	require.NoError(t, a.Reset(t.Context(), patience))
	t.Log("the reset took", time.Since(start))
}

func (a tested) inject(t *testing.T, f testapi.Fault) {
	t.Helper()
	require.NoError(t, a.Inject(t.Context(), f))
}

// calls describes the recorded calls.
func (a tested) calls(t *testing.T, f testops.CallFilter) (all []string) {
	t.Helper()
	record, err := a.Calls(t.Context(), f)
	require.NoError(t, err)
	for _, c := range record.Items {
		result := c.Error
		if c.Status != nil {
			result = fmt.Sprint(*c.Status, " ", c.Injected)
		}
		all = append(all, fmt.Sprintf("%s>%s %s %s(%s) %s", c.From, c.To, c.Verb, c.Method, c.Body, result))
	}
	return all
}

// events describes the recorded events.
func (a tested) events(t *testing.T, f testops.EventFilter) (all []string) {
	t.Helper()
	record, err := a.Events(t.Context(), f)
	require.NoError(t, err)
	for _, e := range record.Items {
		all = append(all, fmt.Sprintf("%s %s/%s %s", e.App, e.Pubsub, e.Topic, e.Data))
	}
	return all
}

func (a tested) failingCalls(t *testing.T) {
	const pay = "/v1.0/invoke/shop/method/pay"
	a.inject(t, testapi.Fault{App: "shop", Name: "pay", Kind: testapi.Error, Count: 2})
	a.inject(t, testapi.Fault{App: "shop", Name: "/refund", Kind: testapi.Error, Status: 409, Count: 1})
	do(t, a.shop, "GET", "/v1.0/invoke/mail/method/pay", "")
	do(t, a.mail, "POST", pay, "7")
	a.mail.Call("PUT", "/v1.0/invoke/shop/method/refund", "").IsError(t, 409, "ERR_INJECTED_FAULT", "the test has injected this error")
	assert.Equal(t, []string{"mail /pay", "shop /pay"}, a.take())
	assert.Equal(t, []string{
		"shop>mail GET pay() 200 false",
		"mail>shop POST pay(7) 500 true", "mail>shop POST pay(7) 500 true", "mail>shop POST pay(7) 200 false",
		"mail>shop PUT refund() 409 true",
	}, a.calls(t, testops.CallFilter{}))
	assert.Len(t, a.calls(t, testops.CallFilter{To: "mail"}), 1)
	assert.Len(t, a.calls(t, testops.CallFilter{From: "mail"}), 4)

	a.inject(t, testapi.Fault{App: "shop", Kind: testapi.Error, Rate: 1})
	assert.Equal(t, 500, a.mail.Call("POST", pay, "").Status)
	require.NoError(t, a.ClearFaults(t.Context()))
	do(t, a.mail, "POST", pay, "")
}

func (a tested) failingGRPC(t *testing.T) {
	a.inject(t, testapi.Fault{App: "mail", Kind: testapi.Error, Status: 503, Count: 1})
	err := a.shop.Conn.Invoke(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "mail"), "/mail.Mail/Send", new(emptypb.Empty), new(emptypb.Empty))
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.Equal(t, []string{"shop>mail  mail.Mail/Send() 14 true"}, a.calls(t, testops.CallFilter{}))

	a.inject(t, testapi.Fault{App: "mail", Name: "send", Kind: testapi.Error, Status: 404, Count: 1})
	_, err = runtimev1.NewDaprClient(a.shop.Conn).InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{
		Id: "mail", Message: &commonv1.InvokeRequest{Method: "send", HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST}},
	})
	assert.Equal(t, codes.NotFound, status.Code(err))
	assert.Empty(t, a.take())
}

func (a tested) delays(t *testing.T) {
	a.inject(t, testapi.Fault{App: "mail", Name: "slow", Kind: testapi.Delay, Delay: "10m", Count: 1})
	assert.Contains(t, a.mail.Call("GET", "/v1.0/invoke/mail/method/slow", "").Body, "no answer within 10ms")
	assert.Equal(t, []string{"mail>mail GET slow() no answer"}, a.calls(t, testops.CallFilter{}))

	a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Delay, Delay: "100ms", Count: 1})
	start := time.Now()
	a.shop.Call("GET", "/v1.0/state/store/k", "")
	assert.GreaterOrEqual(t, time.Since(start), 100*time.Millisecond)
}

func (a tested) failingStore(t *testing.T) {
	statuses := func() (all []int) {
		for _, s := range []*rig.Sidecar{a.shop, a.mail, a.shop, a.mail} {
			all = append(all, s.Call("GET", "/v1.0/state/store/k", "").Status)
		}
		return all
	}
	a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Error, Count: 3})
	assert.Equal(t, []int{500, 500, 500, 204}, statuses())
	a.inject(t, testapi.Fault{App: "mail", Component: "store", Kind: testapi.Error, Count: 1})
	assert.Equal(t, []int{204, 500, 204, 204}, statuses())
}

func (a tested) failingEvents(t *testing.T) {
	a.inject(t, testapi.Fault{Component: "events", Name: "risky", Kind: testapi.Error, Count: 2})
	do(t, a.shop, "POST", "/v1.0/publish/events/other", "0")
	assert.Contains(t, a.shop.Call("POST", "/v1.0/publish/events/risky", "lost").Body, "the test has injected this error")
	a.inject(t, testapi.Fault{App: "mail", Kind: testapi.Error, Count: 3})
	for _, data := range []string{"1", `{"n":2}`} {
		do(t, a.mail, "POST", "/v1.0/publish/events/risky", data)
		a.quiet(t)
	}
	assert.Equal(t, []string{"mail /risky"}, a.take())
	assert.Equal(t, []string{"shop events/other 0", "mail events/risky 1", "mail events/dead 1", `mail events/risky {"n":2}`}, a.events(t, testops.EventFilter{}))
	assert.Equal(t, []string{"mail events/dead 1"}, a.events(t, testops.EventFilter{App: "mail", Pubsub: "events", Topic: "dead"}))
}

func (a tested) failingOthers(t *testing.T) {
	for _, name := range []string{"nightly", "greet", "note"} {
		a.inject(t, testapi.Fault{App: "shop", Name: name, Kind: testapi.Error, Count: 1})
	}
	assert.Contains(t, a.mail.Call("POST", "/v1.0/actors/shop/1/method/greet", "").Body, "the test has injected this error")
	do(t, a.shop, "POST", "/v1.0-alpha1/jobs/nightly", `{"dueTime": "0s", "failurePolicy": {"constant": {"interval": "25200s"}}}`)
	id := a.run(t, "reminding", nil)
	a.advance(t, 6*time.Hour)
	assert.Equal(t, "FAILED", a.status(t, id))
	assert.Empty(t, a.take())
	a.advance(t, 2*time.Hour)
	assert.Equal(t, []string{"shop /job/nightly"}, a.take())
}

func (a tested) duplicates(t *testing.T) {
	for _, f := range []testapi.Fault{{App: "mail"}, {Component: "events", Name: "pong"}} {
		f.Kind, f.Count = testapi.Duplicate, 1
		a.inject(t, f)
		for _, topic := range []string{"ping", "pong", "pong"} {
			do(t, a.shop, "POST", "/v1.0/publish/events/"+topic, "1")
			a.quiet(t)
		}
		assert.Equal(t, []string{"shop /ping", "mail /pong", "mail /pong", "mail /pong"}, a.take())
	}
	assert.Len(t, a.events(t, testops.EventFilter{Topic: "pong"}), 4)
}

func (a tested) seeds(t *testing.T) {
	pattern := func(seed uint64) string {
		a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Error, Rate: 0.5, Seed: seed})
		var all strings.Builder
		for range 16 {
			fmt.Fprintln(&all, a.shop.Call("GET", "/v1.0/state/store/k", "").Status)
		}
		require.NoError(t, a.ClearFaults(t.Context()))
		return all.String()
	}
	first := pattern(7)
	assert.Contains(t, first, "500")
	assert.Contains(t, first, "204")
	assert.Equal(t, first, pattern(7))
	assert.NotEqual(t, first, pattern(8))
}

func (a tested) wrongInput(t *testing.T) {
	refused := func(err error, text string) {
		t.Helper()
		require.ErrorIs(t, err, testops.ErrInvalid)
		assert.ErrorContains(t, err, text)
	}
	const noApp = `the app "shp" does not run in this test; the apps are: mail, shop`
	for text, f := range map[string]testapi.Fault{
		noApp: {App: "shp", Kind: testapi.Error, Count: 1},
		`no app has the component "db"; the components are: events, locks, outbox, store`: {Component: "db", Kind: testapi.Error, Count: 1},
		`the app shop has no component "db"`:                                              {App: "shop", Component: "db", Kind: testapi.Error, Count: 1},
		"no events to duplicate":                                                          {Component: "store", Kind: testapi.Duplicate, Count: 1},
		"remove the name":                                                                 {Component: "store", Name: "k", Kind: testapi.Error, Count: 1},
		"no target":                                                                       {Kind: testapi.Error, Count: 1},
		"use error, delay or duplicate":                                                   {App: "shop", Kind: "crash", Count: 1},
		`the delay "-1s"`:                                                                 {App: "shop", Kind: testapi.Delay, Delay: "-1s", Count: 1},
		"has no delay":                                                                    {App: "shop", Kind: testapi.Error, Delay: "1s", Count: 1},
		"only the error of an app":                                                        {Component: "store", Kind: testapi.Error, Status: 503, Count: 1},
		"from 400 to 599":                                                                 {App: "shop", Kind: testapi.Error, Status: 200, Count: 1},
		"is negative":                                                                     {App: "shop", Kind: testapi.Error, Count: -1},
		"not a probability":                                                               {App: "shop", Kind: testapi.Error, Rate: 25},
		"would never hit":                                                                 {App: "shop", Kind: testapi.Error},
		"a seed needs a rate":                                                             {App: "shop", Kind: testapi.Error, Count: 1, Seed: 1},
	} {
		refused(a.Inject(t.Context(), f), text)
	}
	for filter, text := range map[testops.EventFilter]string{{App: "shp"}: noApp, {Pubsub: "store"}: "no broker", {Pubsub: "bus"}: "no app has"} {
		_, err := a.Events(t.Context(), filter)
		refused(err, text)
	}
	for _, filter := range []testops.CallFilter{{From: "shp"}, {To: "shp"}} {
		_, err := a.Calls(t.Context(), filter)
		refused(err, noApp)
	}
	f := testapi.Fault{App: "shop", Kind: testapi.Error, Count: 1}
	for range 100 {
		a.inject(t, f)
	}
	refused(a.Inject(t.Context(), f), "100 faults, which is the limit")
}

// resetAll does the same twice, with the same keys and IDs.
func (a tested) resetAll(t *testing.T) {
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

func (a tested) lateSidecar(t *testing.T) {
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

func (a tested) resetTrouble(t *testing.T) {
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
	arrived, proceed := make(chan struct{}), make(chan struct{})
	a.handle("shop /ping", func(string) int {
		close(arrived)
		select {
		case <-proceed:
		case <-t.Context().Done():
			return http.StatusOK
		}
		do(t, a.shop, "POST", "/v1.0/state/store", `[{"key": "late", "value": 1}]`)
		do(t, a.shop, "POST", "/v1.0-alpha1/jobs/late", `{"dueTime": "1h"}`)
		return http.StatusOK
	})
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
