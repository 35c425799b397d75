package actors

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAnUnknownTypeMakesTheSidecarAskAgain(t *testing.T) {
	t.Parallel()
	var current atomic.Pointer[cartApp]
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: memoryForActors, AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if app := current.Load(); app != nil {
			app.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	}))})
	s.Await("the sidecar has the first response", func() bool { return strings.Contains(s.Call("GET", "/v1.0/metadata", "").Body, "RUNNING") })
	current.Store(&cartApp{config: cartTypes})
	s.Await("the actor can be called", func() bool { return s.Call("POST", carts+"a/method/add", "").Status == http.StatusOK })
	s.Call("POST", carts+"a/timers/t", `{"dueTime":"1h"}`).Is(t, 204, "")

	more := &cartApp{config: `{"entities":["Order","Cart"]}`}
	current.Store(more)
	s.Await("the type takes reminders", func() bool {
		return s.Call("POST", "/v1.0/actors/Order/a/reminders/r", "{}").Status == http.StatusNoContent
	})
	more.await(t, 1, "PUT /actors/Order/a/method/remind/r")
	require.Zero(t, more.count("DELETE"), "the other type is as it was")
	require.Equal(t, http.StatusOK, s.Call("GET", carts+"a/timers/t", "").Status)
}

func TestTheSidecarNoticesThatItsAppHasRestarted(t *testing.T) {
	t.Parallel()
	port := servers.FreePortNumber(t)
	crash := rig.ServeAppOn(t, port, &cartApp{config: cartTypes})
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: memoryForActors, AppPort: port})
	s.WaitLog("hosting the actor types Cart")
	s.Call("POST", carts+"old/method/add", "").Is(t, 200, "")

	crash()
	s.WaitMetric(`dapr_runtime_actor_active_actors{actor_type="Cart",app_id="shop"} 0`)
	second := &cartApp{config: `{"entities":["Cart","Order"]}`}
	rig.ServeAppOn(t, port, second)
	s.WaitLog("hosting the actor types Cart, Order")
	s.Call("POST", carts+"new/method/add", "").Is(t, 200, "")
	s.Stop()
	require.Equal(t, []int{0, 1}, []int{second.count("DELETE /actors/Cart/old"), second.count("DELETE /actors/Cart/new")})
}

func TestARefusedRequestForTheActorTypesIsReported(t *testing.T) {
	t.Parallel()
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: memoryForActors, AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))})
	s.WaitLog("the app responds to GET /dapr/config with 401, so the sidecar cannot learn its actor types")
	s.Await("the symptom", func() bool {
		return strings.Contains(s.Call("GET", "/v1.0-alpha1/symptoms", "").Body, `"kind":"discovery","name":"GET /dapr/config"`)
	})
	s.Call("POST", carts+"a/reminders/r", "{}").IsError(t, 403, "ERR_ACTOR_REMINDER_NON_HOSTED", "GET /dapr/config fails: the status is 401: exempt this route")
}

func TestANewTypeIsFoundBehindAProxyThatHidesTheRestart(t *testing.T) {
	t.Parallel()
	var current atomic.Pointer[cartApp]
	current.Store(&cartApp{config: cartTypes})
	s := rig.NewMachine(t).Start("shop", rig.Given{
		Resources: memoryForActors, Env: []string{"DAPR_APP_RESTART_CHECK=periodic"},
		AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) })),
	})
	s.WaitLog("hosting the actor types Cart")
	current.Store(&cartApp{config: `{"entities":["Cart","Order"]}`})
	s.WaitLog("hosting the actor types Cart, Order")
}
