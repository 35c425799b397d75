package join_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const holding = joinapi.Variable + "=" + joinapi.ModeHolder

// declaring runs an app that has a topic and an actor type with its name. It reports the paths of events.
func declaring(t *testing.T, name string, events chan<- string) (port string) {
	t.Helper()
	return httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // so that a change of the laptop's port is like a restart
		switch {
		case r.URL.Path == "/dapr/subscribe":
			fmt.Fprintf(w, `[{"pubsubname":"events","topic":%q,"route":"/event/%[1]s"}]`, name)
		case r.URL.Path == "/dapr/config":
			fmt.Fprintf(w, `{"entities":[%q]}`, name)
		case strings.HasPrefix(r.URL.Path, "/event/"):
			events <- r.URL.Path
		default:
			fmt.Fprint(w, name)
		}
	})
}

func TestHolderTakesItsFirstSessionForItsApp(t *testing.T) {
	t.Parallel()
	machine := rig.NewMachine(t)
	service, err := localservice.Read(machine.Folder)
	require.NoError(t, err)
	shop := &sidecar{machine.Start("shop", rig.Given{
		Env: []string{holding}, Args: []string{"--app-port", newSigner("the pod's port").serve(t, "http")},
		Resources: component("events", "pubsub.jetstream", "{name: natsURL, value: 'nats://"+service.Broker+"'}", "{name: seedKey, value: "+service.BrokerKey+"}", "{name: jwt, value: none}", "{name: streamName, value: topics}") +
			component("actors", "state.in-memory", "{name: actorStateStore, value: 'true'}"),
	})}
	unready := func(reason string) {
		t.Helper()
		shop.Await("the app is not ready", func() bool { return strings.Contains(shop.Call(http.MethodGet, "/v1.0/healthz", "").Body, reason) })
	}
	events := make(chan string, 10)
	publish := func(topic string) {
		t.Helper()
		shop.Call(http.MethodPost, "/v1.0/publish/events/"+topic, "1").Is(t, http.StatusNoContent, "")
	}
	serves := func(name string) {
		t.Helper()
		shop.WaitLog("subscribed to the following topics: [[" + name + "]]")
		publish(name)
		require.Equal(t, "/event/"+name, rig.Next(t, events))
		require.Equal(t, name, shop.whoResponds("a=b"))
		shop.Await("the actor responds", func() bool { return shop.Call(http.MethodPut, "/v1.0/actors/"+name+"/1/method/who", "").Body == name })
	}
	unready("no session is open")
	assert.Contains(t, shop.whoResponds("a=b"), "not listening")
	shop.refusesJoin(hello("ada", "h2c"), joinapi.CodeProtocol, "created for an app with --app-port and --app-protocol http")

	ada := shop.joinWith(hello("ada", "http"), "0")
	assert.True(t, ada.Welcome.Holder && ada.Welcome.IsApp)
	unready("the local app of the session ada does not listen yet")
	ada.port.Store(new(declaring(t, "first", events)))
	serves("first")

	guest := newSigner("bob").serve(t, "http")
	assert.False(t, shop.joinWith(hello("bob", "http"), guest).Welcome.IsApp)
	assert.Equal(t, "bob first", shop.whoResponds("dapr-session=bob")+" "+shop.whoResponds("dapr-session=ada"))

	require.NoError(t, ada.Close())
	unready("no session is open")
	assert.False(t, shop.joinWith(hello("bob", "http"), guest).Welcome.IsApp, "a guest that connects again")
	publish("first")
	ada = shop.joinWith(hello("ada", "http"), declaring(t, "first", events))
	require.Equal(t, "/event/first", rig.Next(t, events), "the event has waited in the broker")

	ada.port.Store(new(declaring(t, "second", events)))
	require.NoError(t, ada.AppStarted(t.Context()))
	serves("second")
	require.Empty(t, events)
}

func TestHolderOfAGRPCApp(t *testing.T) {
	t.Parallel()
	shop := start(t, "shop", rig.Given{Env: []string{holding}, Args: []string{"--app-port", "3000", "--app-protocol", "grpc"}})
	for _, name := range []string{"ada", "bob"} {
		l := shop.joinWith(hello(name, "grpc"), newSigner(name).serve(t, "grpc"))
		require.True(t, l.Welcome.IsApp)
		shop.WaitFor("/v1.0/healthz")
		for way, call := range shopCalls("grpc") {
			got, err := call(shop, "who", "a=b")
			require.NoError(t, err, way)
			require.Equal(t, name, got, way)
		}
		require.NoError(t, l.Leave(t.Context()))
		_, err := overProxy(shop, "who", "a=b")
		require.ErrorContains(t, err, "not listening")
		require.NoError(t, l.Close())
		shop.WaitLog("the session " + name + " of " + name + "@laptop has ended: its command has left")
	}
}

func TestHolderEndsWithoutSessions(t *testing.T) {
	t.Parallel()
	shop := rig.Launch(t, "shop", rig.Given{Env: []string{holding, joinapi.IdleVariable + "=10ms"}, Args: []string{"--app-port", "3000"}})
	require.Zero(t, shop.Wait())
	assert.Contains(t, shop.Log(), "no session has been open for 10ms")
}
