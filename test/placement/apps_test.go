package placement

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

func TestSlowSidecarDelaysNoOtherApp(t *testing.T) {
	for name, slowDown := range map[string]func(*world, *sidecar){
		"it drains": func(w *world, s *sidecar) {
			s.activate(50)
			s.drain.Store(int64(time.Hour))
			w.start("", time.Millisecond, actorType)
		},
		"it is silent":  func(_ *world, s *sidecar) { s.cut(time.Minute) },
		"it was killed": func(_ *world, s *sidecar) { s.kill() },
	} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(w *world) {
				t := w.tb
				slow := w.hosts(1)[0]
				w.appID = "caller"
				caller := w.start("", time.Millisecond)
				require.NoError(t, caller.WaitReady(t.Context()))
				w.appID = "counter"
				slowDown(w, slow)
				time.Sleep(100 * time.Millisecond)

				began := time.Now()
				w.appID = "carts"
				for range 2 {
					require.NoError(t, w.start("", time.Millisecond, "Cart").WaitReady(t.Context()))
				}
				w.appID = "late caller"
				for _, s := range []*sidecar{w.start("", time.Millisecond), caller} {
					require.NoError(t, s.WaitReady(t.Context()))
					time.Sleep(50 * time.Millisecond)
					hosts, err := s.Hosts(t.Context(), "Cart")
					require.NoError(t, err)
					require.Len(t, hosts, 2)
				}
				require.Less(t, time.Since(began), 200*time.Millisecond)
			})
		})
	}
}

func TestOtherAppsHoldTheCallsOfActorsThatMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, placement.Options{}, false)
		all := w.hosts(2)
		id := all[0].activate(50)[0]
		all[0].drain.Store(int64(2 * time.Second))
		w.appID = "caller"
		caller := w.start("", time.Millisecond)
		require.NoError(t, caller.WaitReady(t.Context()))
		all[0].SetTypes(nil)
		time.Sleep(time.Second)
		_, err := lookupNow(caller, id)
		require.ErrorIs(t, err, placementclient.ErrMoving)
		host, err := caller.Lookup(t.Context(), actorType, id)
		require.NoError(t, err)
		require.Equal(t, all[1].address, host.Address)
	})
}

func TestHostThatLeavesWaitsBrieflyForOtherApps(t *testing.T) {
	bothProtocols(t, func(w *world) {
		t := w.tb
		all := w.hosts(3)
		w.appID = "caller"
		caller := w.start("", 100*time.Millisecond)
		require.NoError(t, caller.WaitReady(t.Context()))
		time.Sleep(time.Second)
		id := all[0].activate(50)[0]
		require.NoError(t, all[0].Leave(t.Context()))
		host, err := caller.Lookup(t.Context(), actorType, id)
		require.NoError(t, err)
		require.NotEqual(t, all[0].address, host.Address)

		caller.cut(time.Minute)
		began := time.Now()
		require.NoError(t, all[1].Leave(t.Context()))
		require.Less(t, time.Since(began), 1100*time.Millisecond)
	})
}
