package sdks

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/javaapp"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// tillReplica is an app with the actor type Till, whose sidecars all have the same ports.
type tillReplica struct {
	*rig.Sidecar
	machine *rig.Machine
	given   rig.Given
	app     *rig.Process
	// command and env start the app.
	command, env []string
}

func newTillReplica(m *rig.Machine, store string, command []string, env ...string) *tillReplica {
	m.T.Helper()
	appPort, httpPort, grpcPort := servers.FreePortNumber(m.T), servers.FreePort(m.T), servers.FreePort(m.T)
	r := &tillReplica{
		machine: m, command: command,
		given: rig.Given{Resources: store, AppPort: appPort, Args: []string{"--dapr-http-port", httpPort, "--dapr-grpc-port", grpcPort}},
		env:   append(env, "APP_PORT="+strconv.Itoa(appPort), "DAPR_HTTP_PORT="+httpPort, "DAPR_GRPC_PORT="+grpcPort),
	}
	r.startApp()
	r.startSidecar()
	return r
}

func (r *tillReplica) startApp() {
	r.app = rig.Spawn(r.machine.T, r.machine.Home, r.command[0], r.command[1:], r.env)
}

func (r *tillReplica) startSidecar() {
	r.Sidecar = r.machine.Start("shop", r.given)
	r.WaitLog("hosting the actor types Till")
	r.WaitFor("/v1.0/healthz")
}

func (r *tillReplica) book(id string) rig.Answer {
	return r.Call(http.MethodPut, "/v1.0/actors/Till/"+id+"/method/book", "")
}

func TestAnActorThatReturnsAfterItsSidecarsCrash(t *testing.T) {
	tier.Second(t, "needs the SDKs of three languages")
	t.Parallel()
	apps := map[string][]string{
		"python":          python(t, "1.19", "till.py"),
		"javascript-3.18": javascript(t, "3.18", "till.mjs"),
		"javascript-3.19": javascript(t, "3.19", "till.mjs"),
		"java":            javaapp.Compile(t, "java").Command("Till"),
	}
	for name, command := range apps {
		t.Run(name, func(t *testing.T) {
			m, store := rig.NewMachine(t), rig.ActorStore("redis", "redisHost", servers.Redis(t))
			down, payouts := filepath.Join(t.TempDir(), "down"), filepath.Join(t.TempDir(), "payouts")
			ids := []string{"survived", "restarted", "failing"}
			first := newTillReplica(m, store, command, "DOWN="+down, "PAYOUTS="+payouts)
			for _, id := range ids {
				first.book(id).Is(t, http.StatusOK, "1")
			}
			first.Kill()
			second := newTillReplica(m, store, command, "DOWN="+down, "PAYOUTS="+payouts)
			for _, id := range ids {
				second.book(id).Is(t, http.StatusOK, "2")
			}
			second.Stop()

			first.startSidecar()
			first.book("survived").Is(t, http.StatusOK, "3")

			first.Stop()
			first.app.Kill()
			first.startApp()
			first.startSidecar()
			if strings.HasPrefix(name, "javascript") { // the others accept the deactivation of an actor that they do not have
				// No reset has succeeded on this sidecar, so it must recognize the SDK by other means.
				require.NoError(t, os.WriteFile(down, nil, 0o600))
				first.book("failing").IsError(t, http.StatusInternalServerError, "ERR_ACTOR_INVOKE_METHOD", "failed to activate")
				require.NoError(t, os.Remove(down))
			}
			first.book("restarted").Is(t, http.StatusOK, "3")
			first.book("failing").Is(t, http.StatusOK, "3")
			require.True(t, first.app.Running())
			if strings.HasPrefix(name, "javascript") {
				paid, err := os.ReadFile(payouts)
				require.NoError(t, err)
				require.Equal(t, "survived:1 restarted:1 failing:1 survived:2 restarted:2 failing:2", strings.Join(strings.Fields(string(paid)), " "))
			}
		})
	}
}

func TestAJavaScriptActorWhoseHooksNeedItsMethod(t *testing.T) {
	tier.Second(t, "needs the JavaScript SDK")
	t.Parallel()
	for _, version := range []string{"3.18", "3.19"} {
		t.Run(version, func(t *testing.T) { checkHooksThatNeedAMethod(t, javascript(t, version, "feed.mjs")) })
	}
}

func checkHooksThatNeedAMethod(t *testing.T, command []string) {
	t.Helper()
	m, store := rig.NewMachine(t), rig.ActorStore("redis", "redisHost", servers.Redis(t))
	ids := []string{"closes", "closes-loads", "closes-timer", "post", "closes-post-1", "closes-post-2"}
	first := newTillReplica(m, store, command)
	for _, id := range ids {
		first.book(id).Is(t, http.StatusOK, "1")
	}
	first.Kill()
	first.app.Kill()
	second := newTillReplica(m, store, command)
	for _, id := range ids {
		second.book(id).Is(t, http.StatusOK, "2")
	}
	second.Stop()

	first.startApp()
	first.startSidecar()
	for _, id := range ids[:4] {
		first.book(id).Is(t, http.StatusOK, "3")
	}

	// With both hooks, nothing shows that the instance is new. That costs one crash, however many such actors there are.
	pending := make(chan error, 1)
	go func() {
		_, err := first.Try(http.MethodPut, "/v1.0/actors/Till/closes-post-1/method/book", "")
		pending <- err
	}()
	require.NotZero(t, first.app.Wait())
	first.WaitLog("make sure that onDeactivate does not throw")
	first.startApp()
	require.NoError(t, rig.Next(t, pending))
	first.Await("the app serves actors again", func() bool { return first.book("closes").Status == http.StatusOK })
	first.book("closes-post-2").Is(t, http.StatusOK, "3")
	require.True(t, first.app.Running())
}
