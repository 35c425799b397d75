package actors

import (
	"net/http"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const saveItems = `[{"operation":"upsert","request":{"key":"items","value":1}}]`

// useCart starts a sidecar, in which the cart "a" runs a method and saves its state.
func useCart(m *rig.Machine, g rig.Given) *rig.Sidecar {
	m.T.Helper()
	s := m.Start("shop", g)
	s.WaitLog("hosting the actor types Cart")
	s.Call("POST", carts+"a/method/add", "").Is(m.T, http.StatusOK, "")
	s.Call("POST", carts+"a/state", saveItems).Is(m.T, http.StatusNoContent, "")
	return s
}

func TestAHealthyAppGetsOnlyItsCallsAndDeactivations(t *testing.T) {
	t.Parallel()
	m, store := rig.NewMachine(t), rig.ActorStore("redis", "redisHost", servers.Redis(t))
	apps := []*cartApp{{config: cartTypes}, {config: cartTypes}}
	ports := []int{rig.ServeApp(t, apps[0]), rig.ServeApp(t, apps[1])}
	for i := range 4 {
		useCart(m, rig.Given{Resources: store, AppPort: ports[i%2]}).Stop()
	}
	const call, deactivation = "PUT /actors/Cart/a/method/add", "DELETE /actors/Cart/a"
	for _, app := range apps {
		app.mu.Lock()
		require.Equal(t, []string{call, deactivation, call, deactivation}, app.requests)
		app.mu.Unlock()
	}
}

func TestAStaleActorOnAStreamIsDeactivatedBeforeItsTurn(t *testing.T) {
	t.Parallel()
	m, store := rig.NewMachine(t), rig.ActorStore("redis", "redisHost", servers.Redis(t))
	given := rig.Given{Resources: store, Args: []string{"--dapr-grpc-port", servers.FreePort(t)}}
	connect := func() (*rig.Sidecar, cartStream) {
		s := m.Start("shop", given)
		app := openCartStream(s, "Cart")
		require.NotNil(t, app.receive().GetInitialResponse())
		return s, app
	}
	respond := func(app cartStream, done <-chan rig.Answer) {
		call := app.receive().GetInvokeRequest()
		require.Equal(t, "add", call.GetMethod())
		app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: call.GetId()})
		rig.Next(t, done).Is(t, http.StatusOK, "")
	}
	s, app := connect()
	respond(app, callCartLater(s, "add", ""))
	s.Call("POST", carts+"a/state", saveItems).Is(t, http.StatusNoContent, "")
	s.Kill()
	useCart(m, rig.Given{Resources: store, AppPort: rig.ServeApp(t, &cartApp{config: cartTypes})}).Stop()

	s, app = connect()
	done := callCartLater(s, "add", "")
	deactivation := app.receive().GetDeactivateRequest()
	require.Equal(t, "a", deactivation.GetActorId())
	s.Call("POST", carts+"a/state", `[{"operation":"delete","request":{"key":"items"}}]`).Is(t, http.StatusNoContent, "")
	app.reply(&runtimev1.SubscribeActorEventsRequestDeactivateResponseAlpha1{Id: deactivation.GetId()})
	respond(app, done)
	s.Call("GET", carts+"a/state/items", "").Is(t, http.StatusOK, "1")
	app.end()
}
