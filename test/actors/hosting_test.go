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
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/instances"
)

func TestAnAppWithoutActorsNoticesNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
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
		s := m.start(name, given{resources: store, args: tt.args, appPort: serveApp(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, "<!doctype html>")
		}))})
		s.waitFor("/v1.0/healthz")
		s.await("the sidecar has the answer", func() bool {
			return strings.Contains(s.call("GET", "/v1.0/metadata", "").body, `"runtimeStatus":"RUNNING","placement":"placement: disconnected"`)
		})
		s.stop()
		require.Equal(t, tt.asked, asked.Load(), name)
		require.NotRegexp(t, `level=(warn|error)|runtime\.actors`, s.log(), name)
	}
}

func TestActorTypesAreAskedForAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	broken.Store(true)
	app := &cartApp{config: cartTypes}
	s := newMachine(t).start("shop", given{resources: memoryForActors, appPort: serveApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		app.ServeHTTP(w, r)
	}))})
	s.waitFor("/v1.0/healthz")
	s.call("POST", carts+"a/reminders/r", "{}").isError(t, 403, "ERR_ACTOR_REMINDER_NON_HOSTED", "GET /dapr/config fails, and is repeated: the status is 503")
	broken.Store(false)
	s.waitLog("hosting the actor types Cart")
	s.call("POST", carts+"a/method/add", "hat").is(t, 200, "hat")
}

func TestActorsWaitForTheirStore(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	s := newMachine(t).start("shop", given{appPort: serveApp(t, &cartApp{config: cartTypes}), args: []string{"--resources-path", folder}})
	for _, path := range []string{"reminders/r", "method/add", "state", "timers/t"} {
		s.call("POST", carts+"a/"+path, "null").isError(t, 500, "ERR_ACTOR_RUNTIME_NOT_FOUND", "add the metadata actorStateStore")
	}
	s.waitLog("which are not hosted")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "store.yaml"), []byte(memoryForActors), 0o600))
	s.waitLog("hosting the actor types Cart")
	s.call("POST", carts+"a/method/add", "hat").is(t, 200, "hat")
}

// savingCarts returns an app whose actors save their state when they are deactivated, and the statuses of that.
func savingCarts(own *atomic.Pointer[sidecar]) (*cartApp, <-chan int) {
	saved := make(chan int, 10)
	return &cartApp{config: cartTypes, handle: func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			a, _ := own.Load().try("POST", "/v1.0"+r.URL.Path+"/state", `[{"operation":"upsert","request":{"key":"k","value":1}}]`)
			saved <- a.status
		}
	}}, saved
}

func TestActorsSaveTheirStateBeforeTheSidecarEnds(t *testing.T) {
	t.Parallel()
	var own atomic.Pointer[sidecar]
	app, saved := savingCarts(&own)
	m := newMachine(t)
	s := m.hostCarts(app, given{args: []string{"--dapr-graceful-shutdown-seconds", "30"}})
	own.Store(s)
	s.call("POST", carts+"a/method/add", "").is(t, 200, "")
	s.call("POST", carts+"a/reminders/r", `{"dueTime":"1h"}`).is(t, 204, "")
	s.stop()
	require.Equal(t, http.StatusNoContent, next(t, saved))
	require.NotContains(t, s.log(), "level=warn")

	s = m.hostCarts(&cartApp{config: cartTypes}, given{})
	require.Equal(t, http.StatusOK, s.call("GET", carts+"a/reminders/r", "").status)
}

func TestAPausedAppLosesItsActorsAndIsAskedAgain(t *testing.T) {
	t.Parallel()
	var own atomic.Pointer[sidecar]
	var current atomic.Pointer[cartApp]
	first, saved := savingCarts(&own)
	current.Store(first)
	m := newMachine(t)
	s := m.hostCarts(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }), given{})
	own.Store(s)
	s.call("POST", carts+"a/method/add", "").is(t, 200, "")
	s.call("POST", carts+"a/timers/t", `{"dueTime":"1h"}`).is(t, 204, "")

	all, err := instances.List(instances.Folder(filepath.Join(m.home, ".dapr")))
	require.NoError(t, err)
	pause, ok := all[slices.IndexFunc(all, func(i instances.Instance) bool { return i.PID == s.PID })].Pause()
	require.True(t, ok)
	key := instances.PauseHeader + ": " + pause.Key
	s.call("PUT", instances.PausePath+"?stop=calls&wait=30s", "", key).is(t, 204, "")
	require.Len(t, saved, 1, "the pause waits for the deactivation")
	require.Equal(t, http.StatusNoContent, <-saved)
	s.call("POST", carts+"a/reminders/r", `{"failurePolicy":{"drop":{}}}`).is(t, 204, "")

	second := &cartApp{config: `{"entities":["Cart","Order"]}`}
	current.Store(second)
	s.call("DELETE", instances.PausePath, "", key).is(t, 204, "")
	second.await(t, 1, "PUT /actors/Cart/a/method/remind/r")
	s.call("POST", "/v1.0/actors/Order/a/method/add", "hat").is(t, 200, "hat")
	s.waitMetric(`dapr_runtime_actor_timers{actor_type="Cart",app_id="shop"} 0`)
}

func TestAnUnhealthyAppHandsItsActorsOver(t *testing.T) {
	t.Parallel()
	var sick atomic.Bool
	first, second := &cartApp{config: cartTypes}, &cartApp{config: cartTypes}
	m := newMachine(t)
	s := m.hostCarts(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" && sick.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		first.ServeHTTP(w, r)
	}), given{args: []string{"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "990", "--app-health-threshold", "1"}})
	m.hostCarts(second, given{})
	var cart string
	for i := 0; first.count("PUT") == 0; i++ {
		cart = fmt.Sprint("/actors/Cart/", i)
		s.call("POST", "/v1.0"+cart+"/method/add", "").is(t, 200, "")
	}

	sick.Store(true)
	first.await(t, 1, "DELETE "+cart)
	s.call("POST", "/v1.0"+cart+"/method/add", "").is(t, 200, "")
	require.Equal(t, 1, second.count("PUT "+cart+"/"))
	s.waitFor("/v1.0/healthz")

	sick.Store(false)
	s.await("the actor is back", func() bool {
		s.call("POST", "/v1.0"+cart+"/method/add", "")
		return first.count("PUT "+cart+"/") > 1
	})
}

func TestAHostWithoutPlacementSaysSoInItsHealth(t *testing.T) {
	t.Parallel()
	m, app := newMachine(t), &cartApp{config: cartTypes}
	s, caller := m.hostCarts(app, given{args: []string{"--actors-disseminate-timeout", "3s"}}), m.start("web", given{})
	caller.call("POST", carts+"a/method/add", "").is(t, 200, "")
	m.service.kill()
	app.await(t, 1, "DELETE /actors/Cart/a")
	s.await("the sidecar is not ready", func() bool { return s.call("GET", "/v1.0/healthz", "").status != http.StatusNoContent })
	s.call("GET", "/v1.0/healthz", "").isError(t, 500, "ERR_HEALTH_NOT_READY", "actors: this sidecar has no actor tables from placement")
	s.call("POST", carts+"a/method/add", "").isError(t, 400, "ERR_ACTOR_NO_PLACEMENT", "placement")
	s.call("GET", "/v1.0/healthz/outbound", "").is(t, 204, "")
	caller.call("GET", "/v1.0/healthz", "").is(t, 204, "")

	m.startService()
	s.waitFor("/v1.0/healthz")
	s.call("POST", carts+"a/reminders/r", "{}").is(t, 204, "")
	app.await(t, 1, "PUT /actors/Cart/a/method/remind/r")
}
