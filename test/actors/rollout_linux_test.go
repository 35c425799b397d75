package actors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const (
	// thinkFor is the duration of a turn that calls a language model.
	thinkFor = 5 * time.Second
	// thinkerCount is enough for each change to move some of the actors.
	thinkerCount = 24
)

// thinkers is an app with the default settings for actors. Each turn takes thinkFor, and then adds one to a stored count.
type thinkers struct {
	*rig.Machine
	store string
	// args are added to those of each sidecar.
	args []string
	// running counts the turns of each actor that run on any replica.
	running [thinkerCount]atomic.Int32
}

// start starts a replica as in a pod, with the default grace period.
func (a *thinkers) start() *rig.Sidecar {
	var s *rig.Sidecar
	started := make(chan struct{})
	defer close(started)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"entities":["Thinker"]}`) })
	mux.HandleFunc("DELETE /actors/", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("PUT /actors/Thinker/{id}/method/think", func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.PathValue("id"))
		assert.EqualValues(a.T, 1, a.running[id].Add(1), "two turns of the actor %d overlap", id)
		defer a.running[id].Add(-1)
		time.Sleep(thinkFor)
		<-started
		count, err := addOne(s, "/v1.0/actors/Thinker/"+r.PathValue("id")+"/state")
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, count)
	})
	s = a.Start("thinkers", rig.WithPreStop(rig.Given{
		AppPort: rig.ServeApp(a.T, mux), Resources: a.store, Args: slices.Concat(a.args, []string{"--dapr-graceful-shutdown-seconds", "-1"}),
	}))
	s.WaitLog("hosting the actor types Thinker")
	s.WaitFor("/v1.0/healthz")
	return s
}

func addOne(s *rig.Sidecar, state string) (count int, _ error) {
	stored, err := s.Try("GET", state+"/count", "")
	if err != nil || stored.Status/100 != 2 {
		return 0, errors.Join(err, errors.New("read the count: "+stored.Body))
	}
	count, _ = strconv.Atoi(stored.Body) // a new actor has none
	saved, err := s.Try("POST", state, fmt.Sprintf(`[{"operation":"upsert","request":{"key":"count","value":%d}}]`, count+1))
	if err != nil || saved.Status != http.StatusNoContent {
		return 0, errors.Join(err, errors.New("save the count: "+saved.Body))
	}
	return count + 1, nil
}

// under makes a change while each actor runs a turn, and has another call in its mailbox. No call may fail, and each
// must have added one.
func (a *thinkers) under(change func()) {
	caller := a.Start("web", rig.Given{Args: a.args})
	changing, changed := context.WithCancel(a.T.Context())
	var callers sync.WaitGroup
	var mu sync.Mutex
	var counts [thinkerCount][]int
	for i := range 2 * thinkerCount {
		id := i % thinkerCount
		callers.Go(func() {
			for changing.Err() == nil {
				response, err := caller.Try("POST", fmt.Sprintf("/v1.0/actors/Thinker/%d/method/think", id), "")
				if !assert.NoError(a.T, err) || !assert.Equal(a.T, http.StatusOK, response.Status, response.Body) {
					return
				}
				count, _ := strconv.Atoi(response.Body)
				mu.Lock()
				counts[id] = append(counts[id], count)
				mu.Unlock()
			}
		})
	}
	func() {
		defer callers.Wait()
		defer changed()
		for id := range thinkerCount {
			eventually.True(a.T, func() bool { return a.running[id].Load() > 0 }, "the actor %d runs a turn", id)
		}
		change()
	}()
	for id, got := range counts {
		for i, count := range slices.Sorted(slices.Values(got)) {
			require.Equal(a.T, i+1, count, "the counts of the actor %d are %v", id, got)
		}
	}
}

func newThinkers(t *testing.T) *thinkers {
	t.Helper()
	t.Parallel()
	return &thinkers{Machine: rig.NewMachine(t), store: rig.ActorStore("redis", "redisHost", servers.Redis(t))}
}

func TestARolloutCutsOffNoTurn(t *testing.T) {
	tier.Full(t, "has turns of 5 seconds")
	a := newThinkers(t)
	native, ordinary := a.start(), a.start()
	a.under(func() {
		a.start()
		native.PreStop()
		a.start()
		ordinary.Signal(syscall.SIGTERM)
		require.Zero(t, ordinary.Wait())
		native.Stop()
	})
}

func TestScalingCutsOffNoTurn(t *testing.T) {
	tier.Second(t, "has turns of 5 seconds")
	a := newThinkers(t)
	first := a.start()
	a.under(func() {
		second := a.start()
		a.start()
		second.Stop()
		first.Stop()
	})
}

// The grace period has room for one turn, but not for another one after it.
func TestAStoppingReplicaBeginsNoTurnThatItCannotFinish(t *testing.T) {
	tier.Second(t, "has turns of 5 seconds")
	a := newThinkers(t)
	stopping := a.start()
	a.start()
	entry, _ := rig.Registered(t, stopping.Home, stopping.PID)
	pause, _ := entry.Pause()
	a.under(func() {
		stopping.Call("PUT", instances.PausePath+"?stop=calls&wait=8s", "", instances.PauseHeader+": "+pause.Key).Is(t, 204, "")
	})
}

func TestARestartOfTheLocalServiceCutsOffNoTurn(t *testing.T) {
	tier.Second(t, "has turns of 5 seconds")
	a := newThinkers(t)
	a.start()
	a.start()
	a.under(func() {
		a.Service.Stop()
		a.StartService()
	})
}

func TestARestartOfPlacementCutsOffNoTurn(t *testing.T) {
	tier.Second(t, "has turns of 5 seconds")
	a, port := newThinkers(t), servers.FreePort(t)
	a.args = []string{"--placement-host-address", "127.0.0.1:" + port}
	startPlacement := func() *rig.Process {
		return rig.Spawn(t, a.Home, "controlplane", []string{
			"placement", "--port", port, "--listen-address", "127.0.0.1", "--enable-metrics=false",
			"--healthz-port", servers.FreePort(t), "--healthz-listen-address", "127.0.0.1",
			"--initial-cluster", "dapr-placement-0=127.0.0.1:" + servers.FreePort(t),
			"--keepalive-time", "5s", "--keepalive-timeout", "5s", // a busy machine must not end a lease
		}, nil)
	}
	placement := startPlacement()
	a.start()
	a.start()
	a.under(func() {
		placement.Stop()
		startPlacement()
	})
}

// holdTurn returns when a cart runs a turn that lasts until release is closed. status gets the result of its call.
func holdTurn(t *testing.T, g rig.Given, sick *atomic.Bool) (s *rig.Sidecar, release chan struct{}, status chan int) {
	t.Helper()
	release, status = make(chan struct{}), make(chan int, 1)
	app := &cartApp{config: cartTypes, handle: func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
	}}
	m := rig.NewMachine(t)
	s = hostCarts(m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" && sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		app.ServeHTTP(w, r)
	}), g)
	caller := m.Start("web", rig.Given{})
	go func() {
		response, _ := caller.Try("POST", carts+"a/method/think", "") // the status shows an error
		status <- response.Status
	}()
	app.await(t, 1, "PUT")
	return s, release, status
}

func TestAnUnhealthyAppHasLittleTimeForItsTurns(t *testing.T) {
	tier.Second(t, "waits for health checks")
	t.Parallel()
	var sick atomic.Bool
	s, _, status := holdTurn(t, rig.Given{Args: []string{"--enable-app-health-check", "--app-health-probe-interval", "1"}}, &sick)
	sick.Store(true)
	require.Equal(t, http.StatusInternalServerError, rig.Next(t, status))
	s.WaitLog("a turn is aborted, because it has not finished within 2s")
}

func TestOnlyAChosenGracePeriodOfAPodsSidecarLimitsATurn(t *testing.T) {
	tier.Second(t, "waits longer than the default grace period")
	t.Parallel()
	for seconds, aborts := range map[string]bool{"-1": false, "1": true} {
		t.Run(seconds, func(t *testing.T) {
			t.Parallel()
			s, release, status := holdTurn(t, rig.WithPreStop(rig.Given{Args: []string{"--dapr-graceful-shutdown-seconds", seconds}}), new(atomic.Bool))
			s.Signal(syscall.SIGTERM)
			if aborts {
				require.Equal(t, http.StatusInternalServerError, rig.Next(t, status))
				s.WaitLog("--dapr-graceful-shutdown-seconds sets it")
				return
			}
			require.Never(t, func() bool { return len(status) > 0 }, 7*time.Second, 50*time.Millisecond)
			s.Call("POST", carts+"a/state", `[{"operation":"delete","request":{"key":"items"}}]`).Is(t, 204, "")
			close(release)
			require.Equal(t, http.StatusOK, rig.Next(t, status))
			require.Zero(t, s.Wait())
		})
	}
}
