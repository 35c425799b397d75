package actors

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const memoryBroker = `---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.in-memory, version: v1}
`

// orderDesk is shared by the replicas of an app whose work waits for the test, and then calls actors.
type orderDesk struct {
	t *testing.T
	// begun and finished count the pieces of work, and proceed is closed when they may go on.
	begun, finished atomic.Int32
	proceed         chan struct{}
}

// start starts a replica. Its orders, event handlers, jobs and invocations each call a Stock, which calls a Price.
func (d *orderDesk) start(m *rig.Machine, given rig.Given) *rig.Sidecar {
	var own atomic.Pointer[rig.Sidecar]
	callActor := func(w http.ResponseWriter, actor string) {
		a, err := own.Load().Try("POST", "/v1.0/actors/"+actor+"/method/m", "")
		if !assert.NoError(d.t, err) || !assert.Equal(d.t, http.StatusOK, a.Status, a.Body) {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	work := func(w http.ResponseWriter, _ *http.Request) {
		n := d.begun.Add(1)
		select {
		case <-d.proceed:
		case <-d.t.Context().Done():
			return
		}
		callActor(w, fmt.Sprint("Stock/item", n))
		d.finished.Add(1)
	}
	mux := http.NewServeMux()
	for pattern, body := range map[string]string{
		"GET /dapr/config":    `{"entities":["Order","Stock","Price"],"drainOngoingCallTimeout":"6s"}`,
		"GET /dapr/subscribe": `[{"pubsubname":"pubsub","topic":"orders","route":"/work"}]`,
		"/actors/":            "",
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
	}
	for _, pattern := range []string{"PUT /actors/Order/", "POST /work", "POST /job/"} {
		mux.HandleFunc(pattern, work)
	}
	mux.HandleFunc("PUT /actors/Stock/{id}/", func(w http.ResponseWriter, r *http.Request) { callActor(w, "Price/"+r.PathValue("id")) })

	given.AppPort = rig.ServeApp(d.t, mux)
	given.Resources = memoryForActors + memoryBroker
	given.Args = append(given.Args, "--dapr-graceful-shutdown-seconds", "30")
	s := m.Start("shop", given)
	own.Store(s)
	s.WaitLog("hosting the actor types Order, Price, Stock")
	s.WaitFor("/v1.0/healthz")
	return s
}

// beginWork starts an invocation and orders, and with a publisher also an event and a job. It returns when all of them
// run. finish lets them go on, and checks their results.
func (d *orderDesk) beginWork(caller, publisher *rig.Sidecar) (finish func()) {
	paths := []string{"/v1.0/invoke/shop/method/work"}
	for i := range 16 {
		paths = append(paths, fmt.Sprintf("/v1.0/actors/Order/%d/method/place", i))
	}
	var calls sync.WaitGroup
	for _, path := range paths {
		calls.Go(func() {
			a, err := caller.Try("POST", path, "")
			assert.NoError(d.t, err, path)
			assert.Equal(d.t, http.StatusOK, a.Status, a.Body)
		})
	}
	all := int32(len(paths))
	if publisher != nil {
		publisher.Call("POST", "/v1.0/publish/pubsub/orders", "1").Is(d.t, 204, "")
		publisher.Call("POST", "/v1.0/jobs/report", `{"dueTime":"0s"}`).Is(d.t, 204, "")
		all += 2
	}
	eventually.True(d.t, func() bool { return d.begun.Load() == all }, "all work has begun")
	return func() {
		close(d.proceed)
		calls.Wait()
		eventually.True(d.t, func() bool { return d.finished.Load() >= all }, "all work has finished")
		require.Equal(d.t, all, d.begun.Load(), "nothing runs twice")
	}
}

func TestRunningWorkCanCallActorsInADrain(t *testing.T) {
	t.Parallel()
	for how, tt := range map[string]struct {
		given func(rig.Given) rig.Given
		// stop returns when the drain has begun. Its result waits for the drain's end, if it has one.
		stop func(*rig.Sidecar) (await func())
	}{
		"the preStop hook": {rig.WithPreStop, func(s *rig.Sidecar) func() {
			s.PreStop()
			return func() {}
		}},
		"SIGTERM": {func(g rig.Given) rig.Given { return g }, func(s *rig.Sidecar) func() {
			s.Signal(syscall.SIGTERM)
			s.WaitLog("Dapr is shutting down")
			return func() { require.Zero(s.T, s.Wait()) }
		}},
		"dapr stop": {func(g rig.Given) rig.Given { return g }, func(s *rig.Sidecar) func() {
			entry, _ := rig.Registered(s.T, s.Home, s.PID)
			pause, _ := entry.Pause()
			var stopping sync.WaitGroup
			stopping.Go(func() {
				a, err := s.Try("PUT", instances.PausePath+"?stop=events&stop=calls&wait=30s", "", instances.PauseHeader+": "+pause.Key)
				assert.NoError(s.T, err)
				assert.Equal(s.T, http.StatusNoContent, a.Status)
			})
			s.WaitLog("the app is being stopped, and has")
			return stopping.Wait
		}},
	} {
		for _, replicas := range []int{1, 2} {
			t.Run(fmt.Sprint(how, "/", replicas, " replicas"), func(t *testing.T) {
				t.Parallel()
				m, d := rig.NewMachine(t), &orderDesk{t: t, proceed: make(chan struct{})}
				old := d.start(m, tt.given(rig.Given{}))
				if replicas == 2 {
					d.start(m, rig.Given{})
				}
				publisher := old
				if how == "SIGTERM" { // a running event would delay the rest of the shutdown
					publisher = nil
				}
				finish := d.beginWork(m.Start("web", rig.Given{}), publisher)
				await := tt.stop(old)
				finish()
				await()
			})
		}
	}
}

// A new replica takes some of the running orders, and some of the actors that they call.
func TestRunningWorkCanCallActorsWhileAReplicaJoins(t *testing.T) {
	t.Parallel()
	m, d := rig.NewMachine(t), &orderDesk{t: t, proceed: make(chan struct{})}
	old := d.start(m, rig.Given{})
	finish := d.beginWork(m.Start("web", rig.Given{}), old)
	next := d.start(m, rig.Given{})
	finish()
	require.Regexp(t, `"type":"Stock","count":[1-9]`, next.Call("GET", "/v1.0/metadata", "").Body, "the new replica has got calls")
}
