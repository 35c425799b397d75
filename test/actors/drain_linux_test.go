package actors

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// shopPod is a sidecar of the app "shop" with a preStop hook. Its app hosts carts, and counts its calls and jobs.
type shopPod struct {
	*rig.Sidecar
	carts       *cartApp
	server      *httptest.Server
	calls, jobs atomic.Int32
}

func startShopPod(m *rig.Machine, args ...string) *shopPod {
	m.T.Helper()
	r := &shopPod{carts: &cartApp{config: cartTypes}}
	mux := http.NewServeMux()
	mux.Handle("/", r.carts)
	mux.HandleFunc("/order", func(http.ResponseWriter, *http.Request) { r.calls.Add(1) })
	mux.HandleFunc("/job/", func(http.ResponseWriter, *http.Request) { r.jobs.Add(1) })
	r.server = httptest.NewServer(mux)
	m.T.Cleanup(r.server.Close)
	port := r.server.URL[strings.LastIndex(r.server.URL, ":")+1:]
	r.Sidecar = m.Start("shop", rig.WithPreStop(rig.Given{Resources: memoryForActors, Args: append(args, "--app-port", port)}))
	r.WaitLog("hosting the actor types Cart")
	r.WaitFor("/v1.0/healthz")
	return r
}

const order = "/v1.0/invoke/shop/method/order"

// A native sidecar learns from its hook that the pod is terminating. An ordinary one gets SIGTERM, and may block its end.
func TestATerminatingPodGetsNoNewWork(t *testing.T) {
	t.Parallel()
	for kind, terminate := range map[string]func(*rig.Sidecar){
		"native":   (*rig.Sidecar).PreStop,
		"ordinary": func(s *rig.Sidecar) { s.Signal(syscall.SIGTERM) },
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			m := rig.NewMachine(t)
			old, next := startShopPod(m, "--dapr-block-shutdown-duration", "1h"), startShopPod(m)
			caller := m.Start("web", rig.Given{})
			var cart string
			for i := 0; old.carts.count("PUT") == 0; i++ {
				cart = fmt.Sprint("/actors/Cart/", i)
				caller.Call("POST", "/v1.0"+cart+"/method/add", "").Is(t, 200, "")
			}

			terminate(old.Sidecar)
			old.carts.await(t, 1, "DELETE "+cart)
			for i := range 10 {
				caller.Call("POST", order, "").Is(t, 200, "")
				caller.Call("POST", "/v1.0"+cart+"/method/add", "").Is(t, 200, "")
				old.Call("POST", fmt.Sprint("/v1.0/jobs/j", i), `{"dueTime":"0s"}`).Is(t, 204, "")
			}
			next.Await("the other replica has got all jobs", func() bool { return next.jobs.Load() == 10 })
			require.Zero(t, old.calls.Load()+old.jobs.Load())
			require.Equal(t, 1, old.carts.count("PUT"))

			// The app closes its port, and goes on using the API.
			old.server.Close()
			old.WaitFor("/v1.0/healthz/outbound")
			old.Call("POST", order, "").Is(t, 200, "")
			old.Call("POST", "/v1.0"+cart+"/method/add", "").Is(t, 200, "")
			old.Call("POST", "/v1.0/state/store", `[{"key":"k","value":1}]`).Is(t, 204, "")
			old.Call("POST", "/v1.0/shutdown", "").Is(t, 204, "")
			require.Zero(t, old.Wait())
			require.NotRegexp(t, "level=(warn|error)", old.Log())
		})
	}
}

func TestTheLastReplicaServesUntilAnotherOneComes(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	old, caller := startShopPod(m), m.Start("web", rig.Given{})
	old.PreStop()
	caller.Call("POST", order, "").Is(t, 200, "")
	caller.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	require.Zero(t, old.carts.count("DELETE"))

	next := startShopPod(m)
	old.carts.await(t, 1, "DELETE /actors/Cart/a")
	next.Await("the new replica has all actors", func() bool {
		return !strings.Contains(old.Call("GET", "/v1.0/metadata", "").Body, `"type":"Cart"`)
	})
}

func TestTheLastReplicaGivesUpItsActorsWhenItsPortCloses(t *testing.T) {
	t.Parallel()
	old := startShopPod(rig.NewMachine(t))
	old.PreStop()
	hosts := func() bool { return strings.Contains(old.Call("GET", "/v1.0/metadata", "").Body, `"type":"Cart"`) }
	require.True(t, hosts())
	old.server.Close()
	old.Await("it hosts no actors, so that a call can wake the app", func() bool { return !hosts() })
}
