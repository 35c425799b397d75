package actors

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const memoryForActors = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec:
  type: state.in-memory
  version: v1
  metadata: [{name: actorStateStore, value: "true"}]
`

const cartTypes = `{"entities":["Cart"]}`

// cartApp is an HTTP app that records what its actors get.
type cartApp struct {
	config string
	// handle responds to the requests below /actors. Without it, they get their own body.
	handle http.HandlerFunc

	mu       sync.Mutex
	requests []string // METHOD PATH BODY
}

func (a *cartApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/dapr/config":
		_, _ = io.WriteString(w, a.config)
	case strings.HasPrefix(r.URL.Path, "/actors/"):
		body, _ := io.ReadAll(r.Body)
		a.mu.Lock()
		a.requests = append(a.requests, strings.TrimSpace(r.Method+" "+r.URL.RequestURI()+" "+string(body)))
		a.mu.Unlock()
		if a.handle != nil {
			a.handle(w, r)
		} else {
			_, _ = w.Write(body)
		}
	}
}

// count returns how many requests begin with the text.
func (a *cartApp) count(text string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(a.requests), func(r string) bool { return !strings.HasPrefix(r, text) }))
}

func (a *cartApp) await(t *testing.T, n int, text string) {
	t.Helper()
	eventually.True(t, func() bool { return a.count(text) >= n }, "the app has got %d times %s", n, text)
}

// hostCarts starts a sidecar for the app, and waits until it hosts the actors.
func hostCarts(m *rig.Machine, app http.Handler, g rig.Given) *rig.Sidecar {
	m.T.Helper()
	g.AppPort, g.Resources = rig.ServeApp(m.T, app), memoryForActors
	s := m.Start("shop", g)
	s.WaitLog("hosting the actor types Cart")
	s.WaitFor("/v1.0/healthz")
	return s
}

const carts = "/v1.0/actors/Cart/"

func TestActorMethodsOverBothAPIs(t *testing.T) {
	t.Parallel()
	app := &cartApp{config: `{"entities":["Cart"],"reentrancy":{"enabled":true,"maxStackDepth":1}}`}
	entered, release := make(chan string), make(chan struct{})
	app.handle = func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:] {
		case "fail":
			http.Error(w, "no stock", http.StatusConflict)
		case "unknown":
			w.WriteHeader(http.StatusNotFound)
		case "throw":
			w.Header().Set("X-DaprErrorResponseHeader", "yes")
			_, _ = io.WriteString(w, "an exception")
		case "wait":
			entered <- r.Header.Get("Dapr-Reentrancy-Id")
			<-release
		default:
			w.Header().Set("X-Answer", "42")
			fmt.Fprint(w, r.Header.Get("X-Question"), " ", r.Header.Get("Dapr-Caller-App-Id"), " ", r.Header.Get("Traceparent") != "")
		}
	}
	m := rig.NewMachine(t)
	own := hostCarts(m, app, rig.Given{})
	for id, s := range map[string]*rig.Sidecar{"shop": own, "web": m.Start("web", rig.Given{})} {
		a := s.Call("POST", carts+"a%20b/method/add?n=1", "hat", "X-Question: why")
		a.Is(t, 200, "why "+id+" true")
		require.Equal(t, "42", a.Header.Get("X-Answer"))
		s.Call("GET", carts+"a/method/fail", "").IsError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "error from actor service: (409) no stock")
		s.Call("GET", carts+"a/method/unknown", "").IsError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "actor method not found: unknown")
		a = s.Call("GET", carts+"a/method/throw", "")
		a.Is(t, 200, "an exception")
		require.NotEmpty(t, a.Header.Get("X-DaprErrorResponseHeader"))

		res, err := s.InvokeActor(t.Context(), &runtimev1.InvokeActorRequest{
			ActorType: "Cart", ActorId: "a", Method: "x/../../add", Data: []byte("cap"), Metadata: map[string]string{"x-question": "how"},
		})
		require.NoError(t, err)
		require.Equal(t, "how "+id+" true", string(res.GetData()))
		_, err = s.InvokeActor(t.Context(), &runtimev1.InvokeActorRequest{ActorType: "Cart", ActorId: "a", Method: "fail"})
		require.EqualError(t, err, "rpc error: code = Internal desc = error invoke actor method: error from actor service: (409) no stock\n")

		done := make(chan error)
		go func() {
			_, err := s.Try("POST", carts+"a/method/wait", "")
			done <- err
		}()
		tooDeep := s.Call("POST", carts+"a/method/add", "", "Dapr-Reentrancy-Id: "+rig.Next(t, entered))
		tooDeep.IsError(t, 500, "ERR_ACTOR_STACK_DEPTH", "raise maxStackDepth")
		require.Contains(t, tooDeep.Body, `"message":"maximum stack depth exceeded`, "clients compare the beginning")
		release <- struct{}{}
		require.NoError(t, rig.Next(t, done))
	}
	require.Equal(t, 2, app.count("PUT /actors/Cart/a%20b/method/add?n=1 hat"))
	require.Equal(t, 2, app.count("PUT /actors/Cart/a/method/add cap"))
	require.Equal(t, 4, app.count("PUT /actors/Cart/a/method/fail"), "a failure is not repeated")

	require.Contains(t, own.Call("GET", "/v1.0/metadata", "").Body,
		`"actorRuntime":{"runtimeStatus":"RUNNING","activeActors":[{"type":"Cart","count":2}],"hostReady":true,"placement":"placement: connected"}`)
	own.WaitMetric(`dapr_runtime_actor_active_actors{actor_type="Cart",app_id="shop"} 2`)
	own.WaitMetric(`path="/v1.0/actors/Cart/{id}/method"`)
	own.WaitMetric(`path="actors/Cart/{id}/method/add"`)
}

func TestActorErrorsNameTheFix(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	s := hostCarts(m, &cartApp{config: cartTypes}, rig.Given{})
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	for _, tt := range []struct {
		path, body    string
		status        int
		code, message string
	}{
		{"Ca%7C%7Crt/a/method/add", ``, 400, "ERR_BAD_REQUEST", "use another separator"},
		{"Cart/a%2Fb/state", `[]`, 400, "ERR_BAD_REQUEST", "leave it out, or encode the id"},
		{"Cart/a/method/a%3Fb", ``, 400, "ERR_BAD_REQUEST", `contains "?"`},
		{"Cart/a/timers/..%2Fx", `{}`, 400, "ERR_BAD_REQUEST", `contains "/"`},
		{"Cart/a/reminders/a%23", `{}`, 400, "ERR_BAD_REQUEST", `contains "#"`},
		{"dapr.internal.default.shop.workflow/a/method/add", ``, 403, "ERR_ACTOR_TYPE_RESERVED", "does not begin with"},
		{"Carts/a/method/add", ``, 500, "ERR_ACTOR_INVOKE_METHOD", "did you mean Cart?"},
		{"Order/a/timers/t", `{}`, 500, "ERR_ACTOR_TIMER_CREATE", "entities of GET /dapr/config"},
		{"Carts/a/reminders/r", `{}`, 403, "ERR_ACTOR_REMINDER_NON_HOSTED", "did you mean Cart?"},
		{"Carts/a/state", `[]`, 400, "ERR_ACTOR_INSTANCE_MISSING", "did you mean Cart?"},
		{"Cart/idle/state", `[{"operation":"delete","request":{"key":"k"}}]`, 400, "ERR_ACTOR_INSTANCE_MISSING", "actor instance is missing"},
		{"Cart/a/state", `[{"operation":"set","request":{"key":"k"}}]`, 400, "ERR_MALFORMED_REQUEST", "upsert, delete"},
		{"Cart/a/state", `{}`, 400, "ERR_MALFORMED_REQUEST", "want array"},
		{"Cart/a/reminders/r", `{"period":"often"}`, 500, "ERR_ACTOR_REMINDER_CREATE", "period"},
		{"Cart/a/reminders/r", `{"failurePolicy":{"never":{}}}`, 400, "ERR_MALFORMED_REQUEST", "never"},
		{"Cart/a/reminders/r", `{"failurePolicy":{"constant":{"interval":"soon"}}}`, 400, "ERR_MALFORMED_REQUEST", "failurePolicy.constant.interval"},
		{"Cart/a/timers/t", `{"dueTime":"soon"}`, 500, "ERR_ACTOR_TIMER_CREATE", "dueTime"},
	} {
		s.Call("POST", "/v1.0/actors/"+tt.path, tt.body).IsError(t, tt.status, tt.code, tt.message)
	}
	_, err := s.InvokeActor(t.Context(), &runtimev1.InvokeActorRequest{ActorType: "Cart", Method: "add"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	alone := rig.StartSidecar(t, "alone", rig.Given{})
	alone.Call("POST", carts+"a/method/add", "").IsError(t, 500, "ERR_ACTOR_RUNTIME_NOT_FOUND", "--placement-host-address")
	unscheduled := hostCarts(rig.NewMachine(t), &cartApp{config: cartTypes}, rig.Given{Args: []string{"--scheduler-host-address", ""}})
	unscheduled.Call("POST", carts+"a/reminders/r", "{}").IsError(t, 500, "ERR_ACTOR_REMINDER_CREATE", "--scheduler-host-address")
}

func TestActorStateOverBothAPIs(t *testing.T) {
	t.Parallel()
	app := &cartApp{config: cartTypes}
	s := hostCarts(rig.NewMachine(t), app, rig.Given{})
	s.Call("GET", carts+"a/state/items", "").Is(t, 204, "")
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"a/state", `[
		{"operation":"upsert","request":{"key":"items","value":["hat"]}},
		{"operation":"upsert","request":{"key":"old","value":1}},
		{"operation":"upsert","request":{"key":"offer","value":5,"metadata":{"ttlInSeconds":"3600"}}}]`).Is(t, 204, "")
	s.Call("GET", carts+"a/state/items", "").Is(t, 200, `["hat"]`)
	require.NotEmpty(t, s.Call("GET", carts+"a/state/offer", "").Header.Get("metadata.ttlExpireTime"))

	_, err := s.ExecuteActorStateTransaction(t.Context(), &runtimev1.ExecuteActorStateTransactionRequest{
		ActorType: "Cart", ActorId: "a", Operations: []*runtimev1.TransactionalActorStateOperation{
			{OperationType: "delete", Key: "old"}, {OperationType: "delete", Key: "offer"},
			{OperationType: "upsert", Key: "raw", Value: &anypb.Any{Value: []byte{0xff}}},
		},
	})
	require.NoError(t, err)
	res, err := s.GetActorState(t.Context(), &runtimev1.GetActorStateRequest{ActorType: "Cart", ActorId: "a", Key: "raw"})
	require.NoError(t, err)
	require.Equal(t, []byte{0xff}, res.GetData())

	const inspect = "/v1.0-alpha1/actors"
	require.Contains(t, s.Call("GET", inspect, "").Body, `{"actors":[{"type":"Cart","id":"a","pending":0,`)
	s.Call("DELETE", inspect+"/Cart/a", "").Is(t, 204, "")
	require.Equal(t, 1, app.count("DELETE /actors/Cart/a"))
	s.Call("DELETE", inspect+"/Cart/a", "").IsError(t, 400, "ERR_ACTOR_INSTANCE_MISSING", "is not active")
	s.Call("GET", inspect+"/Cart/a/state", "").Is(t, 200, `{"state":[{"key":"items","value":["hat"]},{"key":"raw","valueBase64":"/w=="}]}`)
	s.Call("GET", inspect+"/Cart/a/state?key=old&key=items", "").Is(t, 200, `{"state":[{"key":"items","value":["hat"]}]}`)
	s.Call("GET", inspect, "").Is(t, 200, `{"actors":[],"truncated":false,"types":[{"type":"Cart","count":0}]}`)
}

func TestActorRemindersOverBothAPIs(t *testing.T) {
	t.Parallel()
	app := &cartApp{config: cartTypes, handle: func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/last") {
			w.Header().Set("X-DaprReminderCancel", "true")
		}
		if strings.HasSuffix(r.URL.Path, "/failing") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}}
	s := hostCarts(rig.NewMachine(t), app, rig.Given{})
	s.Call("POST", carts+"a/reminders/now", `{"period":"R3/PT1S","ttl":"1ms","data":{"n": 1}}`).Is(t, 204, "")
	app.await(t, 1, `PUT /actors/Cart/a/method/remind/now {"data":{"n":1},"dueTime":"","period":""}`)
	s.Call("POST", carts+"a/reminders/last", `{"period":"1h"}`).Is(t, 204, "")
	s.Call("POST", carts+"a/reminders/failing", `{"failurePolicy":{"constant":{"interval":"0h0m0s1ms0μs","maxRetries":5}}}`).Is(t, 204, "")
	s.Await("all reminders have ended", func() bool { return s.Call("GET", "/v1.0-alpha1/actors/Cart/reminders", "").Body == `{"reminders":[]}` })
	require.Equal(t, 6, app.count("PUT /actors/Cart/a/method/remind/failing"))
	s.WaitMetric(`dapr_runtime_actor_reminders_fired_total{actor_type="Cart",app_id="shop",success="true"} 2`)

	s.Call("PUT", carts+"a/reminders/daily", `{"dueTime":"1h","period":"24h","data":"x"}`).Is(t, 204, "")
	s.Call("PUT", carts+"a/reminders/daily", `{"overwrite":false}`).IsError(t, 409, "ERR_ACTOR_REMINDER_ALREADY_EXISTS", "daily")
	s.Call("GET", carts+"a/reminders/daily", "").Is(t, 200, `{"actorID":"a","actorType":"Cart","dueTime":"1h","period":"@every 24h0m0s","data":"x"}`)
	for _, id := range []string{"b", "bb", "c"} {
		_, err := s.RegisterActorReminder(t.Context(), &runtimev1.RegisterActorReminderRequest{ActorType: "Cart", ActorId: id, Name: "r", DueTime: "1h", Data: []byte("hi")})
		require.NoError(t, err)
	}
	s.Call("GET", carts+"b/reminders/r", "").Is(t, 200, `{"actorID":"b","actorType":"Cart","dueTime":"1h","data":"aGk="}`)
	listed := func(id *string) (names []string) {
		res, err := s.ListActorReminders(t.Context(), &runtimev1.ListActorRemindersRequest{ActorType: "Cart", ActorId: id})
		require.NoError(t, err)
		for _, r := range res.GetReminders() {
			names = append(names, r.GetReminder().GetActorId()+"/"+r.GetName())
		}
		return names
	}
	require.Equal(t, []string{"b/r"}, listed(new("b")))
	s.Call("DELETE", carts+"c/reminders/r", "").Is(t, 204, "")
	_, err := s.GetActorReminder(t.Context(), &runtimev1.GetActorReminderRequest{ActorType: "Cart", ActorId: "c", Name: "r"})
	require.EqualError(t, err, "rpc error: code = NotFound desc = actor reminder not found: r")
	_, err = s.UnregisterActorRemindersByType(t.Context(), &runtimev1.UnregisterActorRemindersByTypeRequest{ActorType: "Cart", ActorId: new("b")})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"a/daily", "bb/r"}, listed(nil))
	_, err = s.UnregisterActorRemindersByType(t.Context(), &runtimev1.UnregisterActorRemindersByTypeRequest{ActorType: "Cart"})
	require.NoError(t, err)
	require.Empty(t, listed(nil))
}

func TestActorTimersOverBothAPIs(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	app := &cartApp{config: cartTypes, handle: func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/wait") {
			<-release
		}
	}}
	m := rig.NewMachine(t)
	s, other := hostCarts(m, app, rig.Given{}), m.Start("web", rig.Given{})
	s.Call("POST", carts+"a/timers/tick", `{"period":"1ms","callback":"onTick","data":[1]}`).Is(t, 204, "")
	app.await(t, 3, `PUT /actors/Cart/a/method/timer/tick {"data":[1],"callback":"onTick","dueTime":"","period":"1ms"}`)
	s.Call("DELETE", carts+"a/timers/tick", "").Is(t, 204, "")
	s.WaitMetric(`dapr_runtime_actor_timers{actor_type="Cart",app_id="shop"} 0`)

	_, err := other.RegisterActorTimer(t.Context(), &runtimev1.RegisterActorTimerRequest{ActorType: "Cart", ActorId: "b", Name: "far", Callback: "c", Data: []byte("hi")})
	require.NoError(t, err)
	app.await(t, 1, `PUT /actors/Cart/b/method/timer/far {"data":"aGk=","callback":"c"`)

	// A turn deletes a timer whose firing waits behind it.
	s.Call("POST", carts+"c/timers/wait", `{}`).Is(t, 204, "")
	app.await(t, 1, "PUT /actors/Cart/c/method/timer/wait")
	s.Call("POST", carts+"c/timers/late", `{}`).Is(t, 204, "")
	s.Await("the firing waits", func() bool {
		return strings.Contains(s.Call("GET", "/v1.0-alpha1/actors", "").Body, `"id":"c","pending":2`)
	})
	_, err = s.UnregisterActorTimer(t.Context(), &runtimev1.UnregisterActorTimerRequest{ActorType: "Cart", ActorId: "c", Name: "late"})
	require.NoError(t, err)
	close(release)
	s.Call("POST", carts+"c/method/add", "").Is(t, 200, "")
	require.Zero(t, app.count("PUT /actors/Cart/c/method/timer/late"))
}

func TestAccessRulesAndAPIListsApplyToActors(t *testing.T) {
	t.Parallel()
	const head = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\nspec:\n"
	m := rig.NewMachine(t)
	denying := rig.Given{Config: head + "  accessControl: {defaultAction: deny, policies: [{appId: till, defaultAction: allow}]}"}
	apps := []*cartApp{{config: cartTypes}, {config: cartTypes}}
	s := hostCarts(m, apps[0], denying)
	hostCarts(m, apps[1], denying)
	for i := 0; apps[0].count("PUT") == 0 || apps[1].count("PUT") == 0; i++ {
		s.Call("POST", fmt.Sprint(carts, i, "/method/add"), "").Is(t, 200, "")
	}
	m.Start("web", rig.Given{}).Call("POST", carts+"a/method/add", "").IsError(t, 403, "ERR_PERMISSION_DENIED", "PUT /actors/Cart/a/method/add is denied")
	m.Start("till", rig.Given{}).Call("POST", carts+"a/method/add", "").Is(t, 200, "")

	limited := m.Start("limited", rig.Given{Config: head + "  api: {denied: [{name: actors}]}"})
	require.Equal(t, http.StatusNotFound, limited.Call("POST", carts+"a/method/add", "").Status)
	require.Equal(t, http.StatusNotFound, limited.Call("GET", "/v1.0-alpha1/actors", "").Status)
	_, err := limited.InvokeActor(t.Context(), &runtimev1.InvokeActorRequest{})
	require.Equal(t, codes.Unimplemented, status.Code(err))

	// Who has denied the only version that Dapr has must not find the state open on another route.
	for i, c := range []struct {
		api    string
		status int
	}{
		{"{denied: [{name: actors, version: v1.0, protocol: http}]}", http.StatusNotFound},
		{"{allowed: [{name: actors, version: v1.0, protocol: http}]}", http.StatusNotFound},
		{"{allowed: [{name: actors, version: v1alpha1, protocol: http}]}", http.StatusOK},
	} {
		s := m.Start(fmt.Sprint("lists", i), rig.Given{Config: head + "  api: " + c.api})
		require.Equal(t, c.status, s.Call("GET", "/v1.0-alpha1/actors", "").Status, c.api)
	}
}

func TestActorCallsAndFiringsHaveSpans(t *testing.T) {
	t.Parallel()
	var spans sync.Map // by app and name
	collector := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var batch []struct {
			TraceID, Name string
			LocalEndpoint struct{ ServiceName string }
		}
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&batch))
		for _, s := range batch {
			spans.Store(s.LocalEndpoint.ServiceName+" "+strings.ToLower(s.Name), s.TraceID)
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	traced := rig.Given{Config: fmt.Sprintf(`{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c},
  spec: {tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}}}}`, collector)}
	m, app := rig.NewMachine(t), &cartApp{config: cartTypes}
	s, web := hostCarts(m, app, traced), m.Start("web", traced)
	s.Call("POST", carts+"a/reminders/r", "{}").Is(t, 204, "")
	app.await(t, 1, "PUT /actors/Cart/a/method/remind/r")
	web.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	trace := func(name string) (id any) {
		eventually.True(t, func() (ok bool) {
			id, ok = spans.Load(name)
			return ok
		}, "there is the span %s", name)
		return id
	}
	require.Equal(t, trace("web callactor/cart/add"), trace("shop callactor/cart/add"))
	require.NotEqual(t, trace("web callactor/cart/add"), trace("shop callactor/cart/remind"))
}

func TestActorPathsWithAnAppIDReachThatApp(t *testing.T) {
	t.Parallel()
	app := http.NewServeMux()
	for _, version := range []string{"/v1.0/", "/v1.0-alpha1/"} {
		app.HandleFunc(version, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.Path) })
	}
	s := rig.NewMachine(t).Start("films", rig.Given{AppPort: rig.ServeApp(t, app)})
	s.WaitFor("/v1.0/healthz")
	for _, path := range []string{
		carts + "a/method/m", carts + "a/state", carts + "a/state/k", carts + "a/reminders/r", carts + "a/timers/t", "/v1.0-alpha1/actors", "/v1.0-alpha1/actors/Cart/a",
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
			s.Call(method, path, "", "dapr-app-id: films").Is(t, 200, path)
		}
	}
}
