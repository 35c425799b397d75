//go:build unix

package actors

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestAnAppWithoutActorsNoticesNothing(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	for name, tt := range map[string]struct {
		status  int
		args    []string
		asked   int32
		noStore bool
	}{
		"page": {status: 200, asked: 1}, "missing": {status: 404, asked: 1}, "no-get": {status: 501, asked: 1},
		"skipped": {status: 200, args: []string{"--disable-init-endpoints", "config"}}, "storeless": {status: 200, noStore: true},
	} {
		var asked atomic.Int32
		store := memoryForActors
		if tt.noStore {
			store = ""
		}
		s := m.Start(name, rig.Given{Resources: store, Args: tt.args, AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, "<!doctype html>")
		}))})
		s.WaitFor("/v1.0/healthz")
		s.Await("the sidecar has the response", func() bool {
			return strings.Contains(s.Call("GET", "/v1.0/metadata", "").Body, `"runtimeStatus":"RUNNING","placement":"placement: disconnected"`)
		})
		s.Stop()
		require.Equal(t, tt.asked, asked.Load(), name)
		require.NotRegexp(t, `level=(warn|error)|runtime\.actors`, s.Log(), name)
	}
}

func TestActorTypesAreAskedForAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	broken.Store(true)
	app := &cartApp{config: cartTypes}
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: memoryForActors, AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		app.ServeHTTP(w, r)
	}))})
	s.WaitFor("/v1.0/healthz")
	s.Call("POST", carts+"a/reminders/r", "{}").IsError(t, 403, "ERR_ACTOR_REMINDER_NON_HOSTED", "GET /dapr/config fails, and is repeated: the status is 503")
	broken.Store(false)
	s.WaitLog("hosting the actor types Cart")
	s.Call("POST", carts+"a/method/add", "hat").Is(t, 200, "hat")
}

func TestActorsWaitForTheirStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, &cartApp{config: cartTypes}), Args: []string{"--resources-path", dir}})
	for _, path := range []string{"reminders/r", "method/add", "state", "timers/t"} {
		s.Call("POST", carts+"a/"+path, "null").IsError(t, 500, "ERR_ACTOR_RUNTIME_NOT_FOUND", "add the metadata actorStateStore")
	}
	s.WaitLog("which are not hosted")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "store.yaml"), []byte(memoryForActors), 0o600))
	s.WaitLog("hosting the actor types Cart")
	s.Call("POST", carts+"a/method/add", "hat").Is(t, 200, "hat")
}

func TestEarlyRequestsGetTheResponsesOfLaterOnes(t *testing.T) {
	t.Parallel()
	requests := [][2]string{
		{"POST", "reminders/r"}, {"GET", "reminders/none"}, {"DELETE", "reminders/none"}, {"POST", "timers/t"}, {"GET", "timers/none"},
		{"GET", "state/k"}, {"POST", "method/add"},
	}
	for name, resources := range map[string]string{"with a store": memoryForActors, "without a store": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			app, configure := &cartApp{config: cartTypes}, make(chan struct{})
			s := rig.NewMachine(t).Start("shop", rig.Given{Resources: resources, AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				<-configure
				app.ServeHTTP(w, r)
			}))})
			send := func(i int) string {
				a, err := s.Try(requests[i][0], carts+"a/"+requests[i][1], `{"dueTime":"1h"}`)
				return fmt.Sprint(a.Status, a.Body, err)
			}
			var sending sync.WaitGroup
			early := make([]string, len(requests))
			for i := range requests {
				sending.Go(func() { early[i] = send(i) })
			}
			s.Call("GET", "/v1.0/metadata", "")
			close(configure)
			sending.Wait()
			for i, request := range requests {
				require.Equal(t, send(i), early[i], request)
			}
		})
	}
}

// savingCarts returns an app whose actors save their state when they are deactivated, and the statuses of that.
func savingCarts(own *atomic.Pointer[rig.Sidecar]) (*cartApp, <-chan int) {
	saved := make(chan int, 10)
	return &cartApp{config: cartTypes, handle: func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			a, _ := own.Load().Try("POST", "/v1.0"+r.URL.Path+"/state", `[{"operation":"upsert","request":{"key":"k","value":1}}]`)
			saved <- a.Status
		}
	}}, saved
}

func TestActorsSaveTheirStateBeforeTheSidecarEnds(t *testing.T) {
	t.Parallel()
	var own atomic.Pointer[rig.Sidecar]
	app, saved := savingCarts(&own)
	m := rig.NewMachine(t)
	s := hostCarts(m, app, rig.Given{})
	own.Store(s)
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"a/reminders/r", `{"dueTime":"1h"}`).Is(t, 204, "")
	s.Stop()
	require.Equal(t, http.StatusNoContent, rig.Next(t, saved))
	require.NotContains(t, s.Log(), "level=warn")

	s = hostCarts(m, &cartApp{config: cartTypes}, rig.Given{})
	require.Equal(t, http.StatusOK, s.Call("GET", carts+"a/reminders/r", "").Status)
}

func TestAPausedAppLosesItsActorsAndIsAskedAgain(t *testing.T) {
	t.Parallel()
	var own atomic.Pointer[rig.Sidecar]
	var current atomic.Pointer[cartApp]
	first, saved := savingCarts(&own)
	current.Store(first)
	m := rig.NewMachine(t)
	s := hostCarts(m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }), rig.Given{})
	own.Store(s)
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"a/timers/t", `{"dueTime":"1h"}`).Is(t, 204, "")

	all, err := instances.List(instances.Folder(filepath.Join(m.Home, ".dapr")))
	require.NoError(t, err)
	pause, ok := all[slices.IndexFunc(all, func(i instances.Instance) bool { return i.PID == s.PID })].Pause()
	require.True(t, ok)
	key := instances.PauseHeader + ": " + pause.Key
	s.Call("PUT", instances.PausePath+"?stop=calls&wait=30s", "", key).Is(t, 204, "")
	require.Len(t, saved, 1, "the pause waits for the deactivation")
	require.Equal(t, http.StatusNoContent, <-saved)
	s.Call("POST", carts+"a/reminders/r", `{"failurePolicy":{"drop":{}}}`).Is(t, 204, "")

	second := &cartApp{config: `{"entities":["Cart","Order"]}`}
	current.Store(second)
	s.Call("DELETE", instances.PausePath, "", key).Is(t, 204, "")
	second.await(t, 1, "PUT /actors/Cart/a/method/remind/r")
	s.Call("POST", "/v1.0/actors/Order/a/method/add", "hat").Is(t, 200, "hat")
	s.WaitMetric(`dapr_runtime_actor_timers{actor_type="Cart",app_id="shop"} 0`)
}

func TestAnUnhealthyAppHandsItsActorsOver(t *testing.T) {
	t.Parallel()
	var sick atomic.Bool
	first, second := &cartApp{config: cartTypes}, &cartApp{config: cartTypes}
	m := rig.NewMachine(t)
	s := hostCarts(m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" && sick.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		first.ServeHTTP(w, r)
	}), rig.Given{Args: []string{"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "990", "--app-health-threshold", "1"}})
	hostCarts(m, second, rig.Given{})
	var cart string
	for i := 0; first.count("PUT") == 0; i++ {
		cart = fmt.Sprint("/actors/Cart/", i)
		s.Call("POST", "/v1.0"+cart+"/method/add", "").Is(t, 200, "")
	}

	sick.Store(true)
	first.await(t, 1, "DELETE "+cart)
	s.Await("the other app has the actor", func() bool { // a slow health check may have caused the deactivation
		s.Call("POST", "/v1.0"+cart+"/method/add", "").Is(t, 200, "")
		return second.count("PUT "+cart+"/") > 0
	})
	s.WaitFor("/v1.0/healthz")

	before := first.count("PUT " + cart + "/")
	sick.Store(false)
	s.Await("the actor is back", func() bool {
		s.Call("POST", "/v1.0"+cart+"/method/add", "")
		return first.count("PUT "+cart+"/") > before
	})
}

func TestAHostWithoutPlacementStaysReadyAndReportsIt(t *testing.T) {
	t.Parallel()
	m, app := rig.NewMachine(t), &cartApp{config: cartTypes}
	s, caller := hostCarts(m, app, rig.Given{Args: []string{"--actors-disseminate-timeout", "3s"}}), m.Start("web", rig.Given{})
	caller.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	m.Service.Kill()
	app.await(t, 1, "DELETE /actors/Cart/a")
	const reason = "this sidecar has no actor tables from placement"
	awaitSymptom := func(present bool) {
		s.Await("the symptom follows the outage", func() bool {
			s.Call("GET", "/v1.0/healthz", "").Is(t, 204, "")
			return strings.Contains(s.Call("GET", "/v1.0-alpha1/symptoms", "").Body, `"kind":"no-placement","error":"`+reason) == present
		})
	}
	s.Call("POST", carts+"a/method/add", "").IsError(t, 400, "ERR_ACTOR_NO_PLACEMENT", "placement")
	s.Call("GET", "/v1.0/healthz/outbound", "").Is(t, 204, "")
	caller.Call("GET", "/v1.0/healthz", "").Is(t, 204, "")
	awaitSymptom(true)

	m.StartService()
	awaitSymptom(false)
	s.Call("POST", carts+"a/reminders/r", "{}").Is(t, 204, "")
	app.await(t, 1, "PUT /actors/Cart/a/method/remind/r")
}
