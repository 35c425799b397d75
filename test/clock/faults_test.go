package clock

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func (a tested) failingCalls(t *testing.T) {
	a.begin(t)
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

func (a tested) delays(t *testing.T) {
	a.begin(t)
	a.inject(t, testapi.Fault{App: "mail", Name: "slow", Kind: testapi.Delay, Delay: "10m", Count: 1})
	assert.Contains(t, a.mail.Call("GET", "/v1.0/invoke/mail/method/slow", "").Body, "no response within 10ms")
	assert.Equal(t, []string{"mail>mail GET slow() no response false"}, a.calls(t, testops.CallFilter{}))

	a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Delay, Delay: "100ms", Count: 1})
	start := time.Now()
	a.shop.Call("GET", "/v1.0/state/store/k", "")
	assert.GreaterOrEqual(t, time.Since(start), 100*time.Millisecond)
}

func (a tested) failingStore(t *testing.T) {
	a.begin(t)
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
	a.begin(t)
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
	a.begin(t)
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
	a.begin(t)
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
	a.begin(t)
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
	a.begin(t)
	refused := func(err error, text string) {
		t.Helper()
		require.ErrorIs(t, err, testops.ErrInvalid)
		assert.ErrorContains(t, err, text)
	}
	const noApp = `the app "shp" does not run in this test; the apps are: mail, pay, shop`
	for text, f := range map[string]testapi.Fault{
		noApp: {App: "shp", Kind: testapi.Error, Count: 1},
		`no app has the component "db"; the components are: bus, events, kept, locks, outbox, secrets, settings, store, web`: {Component: "db", Kind: testapi.Error, Count: 1},
		`the app shop has no component "db"`: {App: "shop", Component: "db", Kind: testapi.Error, Count: 1},
		"no events to duplicate":             {Component: "store", Kind: testapi.Duplicate, Count: 1},
		"remove the name":                    {Component: "store", Name: "k", Kind: testapi.Error, Count: 1},
		"no target":                          {Kind: testapi.Error, Count: 1},
		"use error, delay or duplicate":      {App: "shop", Kind: "crash", Count: 1},
		`the delay "-1s"`:                    {App: "shop", Kind: testapi.Delay, Delay: "-1s", Count: 1},
		"has no delay":                       {App: "shop", Kind: testapi.Error, Delay: "1s", Count: 1},
		"only the error of an app":           {Component: "store", Kind: testapi.Error, Status: 503, Count: 1},
		"from 400 to 599":                    {App: "shop", Kind: testapi.Error, Status: 200, Count: 1},
		"is negative":                        {App: "shop", Kind: testapi.Error, Count: -1},
		"not a probability":                  {App: "shop", Kind: testapi.Error, Rate: 25},
		"would never hit":                    {App: "shop", Kind: testapi.Error},
		"a seed needs a rate":                {App: "shop", Kind: testapi.Error, Count: 1, Seed: 1},
	} {
		refused(a.Inject(t.Context(), f), text)
	}
	for filter, text := range map[testops.EventFilter]string{{App: "shp"}: noApp, {Pubsub: "store"}: "no broker", {Pubsub: "kafka"}: "no app has"} {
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

func (a tested) failingGRPC(t *testing.T) {
	a.begin(t)
	proxied := func(from *rig.Sidecar) codes.Code {
		_, err := healthv1.NewHealthClient(from.Conn).Check(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "pay"), new(healthv1.HealthCheckRequest))
		return status.Code(err)
	}
	a.inject(t, testapi.Fault{App: "pay", Name: "grpc.health.v1.Health/Check", Kind: testapi.Error, Status: 503, Count: 2})
	assert.Equal(t, []codes.Code{codes.Unavailable, codes.Unavailable, codes.OK}, []codes.Code{proxied(a.shop), proxied(a.pay), proxied(a.shop)})
	const check = "  grpc.health.v1.Health/Check() "
	assert.Equal(t, []string{"shop>pay" + check + "14 true", "pay>pay" + check + "14 true", "shop>pay" + check + "0 false"}, a.calls(t, testops.CallFilter{}))

	// mail repeats only the code Unavailable.
	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Error, Status: 404, Count: 1})
	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Error, Status: 503, Count: 1})
	for _, want := range []codes.Code{codes.NotFound, codes.OK} {
		_, err := a.mail.InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{Id: "pay", Message: &commonv1.InvokeRequest{Method: "charge"}})
		assert.Equal(t, want, status.Code(err))
	}
	assert.Equal(t, []string{"mail>pay  charge() 5 true", "mail>pay  charge() 14 true", "mail>pay  charge() 0 false"}, a.calls(t, testops.CallFilter{From: "mail"}))
	assert.Equal(t, []string{"pay charge"}, a.take())

	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Error, Count: 2})
	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Duplicate, Count: 1})
	do(t, a.shop, "POST", "/v1.0/publish/events/paid", "1")
	a.quiet(t)
	assert.Equal(t, []string{"pay paid 1", "pay paid 1"}, a.take())
}

func (a tested) openedBreaker(t *testing.T) {
	a.begin(t)
	const send = "/v1.0/invoke/mail/method/send"
	a.inject(t, testapi.Fault{App: "mail", Kind: testapi.Error, Count: 1})
	assert.Contains(t, a.pay.Call("POST", send, "").Body, "ERR_INJECTED_FAULT")
	assert.Contains(t, a.pay.Call("POST", send, "").Body, "circuit breaker is open")
	a.reset(t)
	do(t, a.pay, "POST", send, "")
}

func (a tested) failingComponents(t *testing.T) {
	a.begin(t)
	for name, path := range map[string]string{"secrets": "/v1.0/secrets/secrets/PIN", "settings": "/v1.0/configuration/settings?key=k"} {
		a.inject(t, testapi.Fault{Component: name, Kind: testapi.Error, Count: 1})
		assert.Contains(t, a.pay.Call("GET", path, "").Body, "the test has injected this error")
		do(t, a.pay, "GET", path, "")
	}
	a.inject(t, testapi.Fault{Component: "web", Kind: testapi.Error, Count: 3})
	assert.Contains(t, a.pay.Call("POST", "/v1.0/bindings/web", `{"operation": "get"}`).Body, "the test has injected this error")
	do(t, a.pay, "POST", "/v1.0/bindings/web", `{"operation": "get"}`)
	assert.Equal(t, []string{"web"}, a.take())
}

func (a tested) failingBulk(t *testing.T) {
	a.begin(t)
	a.inject(t, testapi.Fault{Component: "events", Kind: testapi.Error, Count: 1})
	a.inject(t, testapi.Fault{App: "pay", Name: "batch", Kind: testapi.Error, Count: 1})
	response := a.shop.Call("POST", "/v1.0-alpha1/publish/bulk/events/batch", `[{"entryId": "a", "event": 1, "contentType": "application/json"},
		{"entryId": "b", "event": 2, "contentType": "application/json"}, {"entryId": "c", "event": 3, "contentType": "application/json"}]`)
	assert.Contains(t, response.Body, `"failedEntries":[{"entryId":"a"`)
	a.quiet(t)
	assert.ElementsMatch(t, []string{"pay batch 2", "pay batch 3"}, a.take())
	assert.Equal(t, []string{"shop events/batch 2", "shop events/batch 3"}, a.events(t, testops.EventFilter{}))

	a.inject(t, testapi.Fault{App: "pay", Kind: testapi.Duplicate, Count: 1})
	do(t, a.shop, "POST", "/v1.0/publish/events/batch", "4")
	a.quiet(t)
	assert.Equal(t, []string{"pay batch 4", "pay batch 4"}, a.take())

	do(t, a.shop, "POST", "/v1.0/publish/events/batch", "5")
	a.notQuiet(t, "of the topic batch of events is not acknowledged")
	a.reset(t) // it must not wait until the batch is due
}

func (a tested) failingStream(t *testing.T) {
	a.begin(t)
	ctx, leave := context.WithTimeout(t.Context(), patience)
	defer leave()
	stream, err := a.shop.SubscribeTopicEventsAlpha1(ctx)
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
		InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: "events", Topic: "streamed"},
	}}))
	_, err = stream.Recv()
	require.NoError(t, err)
	next := func() string {
		got, err := stream.Recv()
		require.NoError(t, err)
		require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_EventProcessed{
			EventProcessed: &runtimev1.SubscribeTopicEventsRequestProcessedAlpha1{Id: got.GetEventMessage().GetId(), Status: new(runtimev1.TopicEventResponse)},
		}}))
		return string(got.GetEventMessage().GetData())
	}

	a.inject(t, testapi.Fault{App: "shop", Kind: testapi.Error, Rate: 1})
	do(t, a.mail, "POST", "/v1.0/publish/events/streamed", "1")
	a.stuck(t, "streamed of events")
	a.reset(t)
	a.inject(t, testapi.Fault{App: "shop", Kind: testapi.Duplicate, Count: 1})
	do(t, a.mail, "POST", "/v1.0/publish/events/streamed", "2")
	assert.Equal(t, []string{"2", "2"}, []string{next(), next()})
	a.quiet(t)
}

func (a tested) failingOutbox(t *testing.T) {
	a.begin(t)
	a.inject(t, testapi.Fault{Component: "events", Name: "saved", Kind: testapi.Error, Count: 2})
	do(t, a.shop, "POST", "/v1.0/state/outbox/transaction", `{"operations": [{"operation": "upsert", "request": {"key": "k", "value": "v"}}]}`)
	a.quiet(t)
	assert.Equal(t, []string{"mail /saved"}, a.take())
	assert.Equal(t, []string{`shop events/saved "v"`}, a.events(t, testops.EventFilter{}))
}

func (a tested) failingAlarms(t *testing.T) {
	a.begin(t)
	for _, name := range []string{"r", "t"} {
		a.inject(t, testapi.Fault{App: "shop", Name: name, Kind: testapi.Error, Count: 1})
	}
	do(t, a.shop, "POST", "/v1.0/actors/shop/1/reminders/r", `{"dueTime": "1h"}`)
	do(t, a.shop, "POST", "/v1.0/actors/shop/1/timers/t", `{"dueTime": "2h", "period": "R2/PT1H"}`)
	a.advance(t, 4*time.Hour)
	assert.Equal(t, []string{"shop /actors/shop/1/method/remind/r", "shop /actors/shop/1/method/timer/t"}, a.take())
}

func (a tested) privateRoutes(t *testing.T) {
	a.begin(t)
	paths := []string{
		testapi.InjectPath, testapi.ClearPath, testapi.EventsPath, testapi.CallsPath, testapi.ComponentsPath,
		testapi.DrainPath, testapi.WipePath, testapi.ResumePath,
	}
	stranger, err := testapi.Create(t.TempDir())
	require.NoError(t, err)
	defer stranger.Close()
	inside, err := a.api.Processes()
	require.NoError(t, err)
	require.Len(t, inside, 4)
	for _, p := range inside {
		for _, path := range paths {
			assert.ErrorContains(t, stranger.Call(t.Context(), p, path, nil, nil), "the secret of the test run is missing or wrong", "%s of %s", path, p)
		}
	}

	// This sidecar has a store of the same name, but not the variable of the world.
	plain := rig.StartSidecar(t, "plain", rig.Given{Resources: component("store", "state.in-memory")})
	after, err := a.api.Processes()
	require.NoError(t, err)
	assert.ElementsMatch(t, inside, after)
	a.inject(t, testapi.Fault{Component: "store", Kind: testapi.Error, Rate: 1})
	do(t, plain, "GET", "/v1.0/state/store/k", "")
	for _, s := range []*rig.Sidecar{plain, a.shop} {
		for _, path := range paths {
			assert.Equal(t, http.StatusNotFound, s.Call("POST", path, "{}").Status, path)
		}
	}
}
