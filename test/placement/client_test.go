package placement

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/protocol/ring"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// bothProtocols runs a test with the extension and with Dapr's protocol, on a simulated clock.
func bothProtocols(t *testing.T, test func(*world)) {
	t.Helper()
	for name, dapr := range map[string]bool{"changes": false, "whole tables": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newWorld(t, placement.Options{}, dapr)) })
		})
	}
}

// lookupNow is a Lookup that hardly waits.
func lookupNow(s *sidecar, id string) (placementclient.Host, error) {
	ctx, cancel := context.WithTimeout(s.w.tb.Context(), time.Microsecond)
	defer cancel()
	return s.Lookup(ctx, actorType, id)
}

func TestConnectsWhenNeeded(t *testing.T) {
	bothProtocols(t, func(w *world) {
		t := w.tb
		caller := w.start("", 0)
		time.Sleep(time.Minute)
		require.Zero(t, w.up.Load())
		require.False(t, caller.Connected())
		require.ErrorIs(t, caller.Serving(), placementclient.ErrNoPlacement)
		require.NoError(t, caller.Leave(t.Context()))

		_, err := caller.Lookup(t.Context(), actorType, "1")
		require.ErrorIs(t, err, placementclient.ErrNoHost)
		require.EqualError(t, err, `no sidecar hosts the actor type "Counter" in namespace "shop"`)
		require.True(t, caller.Connected())

		s := w.start("", time.Millisecond)
		require.NoError(t, s.WaitReady(t.Context()))
		s.SetTypes([]string{actorType})
		require.False(t, s.Ready())
		host, err := s.Lookup(t.Context(), actorType, "1")
		require.NoError(t, err, "a host waits for its own type")
		require.Equal(t, placementclient.Host{Address: s.address, AppID: "counter", Local: true}, host)
		require.True(t, s.Ready())
		host, err = caller.Lookup(t.Context(), actorType, "1")
		require.NoError(t, err)
		require.Equal(t, placementclient.Host{Address: s.address, AppID: "counter"}, host)
	})
}

func TestOnlyActorsThatMoveAreHeld(t *testing.T) {
	bothProtocols(t, func(w *world) {
		t := w.tb
		all := w.hosts(2)
		for _, s := range all {
			s.activate(100)
			s.drain.Store(int64(2 * time.Second))
		}
		third := w.start("", time.Millisecond, actorType)
		time.Sleep(time.Second)
		after := ring.New([]string{all[0].address, all[1].address, third.address}, 100)
		var moving []string
		for i := range 100 {
			id := fmt.Sprint(i)
			want, _ := after.Host(id)
			host, err := lookupNow(all[0], id)
			if want == third.address {
				require.ErrorIs(t, err, placementclient.ErrMoving)
				require.False(t, third.Owns(actorType, id), "its old host still drains")
				moving = append(moving, id)
				continue
			}
			require.NoError(t, err)
			require.Equal(t, want, host.Address)
		}
		require.NotEmpty(t, moving)

		host, err := all[0].Lookup(t.Context(), actorType, moving[0])
		require.NoError(t, err)
		require.Equal(t, third.address, host.Address)
		for i := range 100 {
			want, _ := after.Host(fmt.Sprint(i))
			for _, s := range all {
				require.Equal(t, want == s.address, s.isActive(fmt.Sprint(i)))
			}
		}
	})
}

func TestBothKindsOfSidecarsInOneNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, placement.Options{}, false)
		var all []*sidecar
		for i := range 4 {
			w.daprProtocol = i%2 == 0
			all = append(all, w.hosts(1)...)
		}
		require.NoError(t, all[0].Leave(t.Context()))
		require.NoError(t, all[1].Leave(t.Context()))
		time.Sleep(time.Second)
		want := ring.New([]string{all[2].address, all[3].address}, 100)
		for i := range 50 {
			address, _ := want.Host(fmt.Sprint(i))
			for _, s := range all {
				host, err := lookupNow(s, fmt.Sprint(i))
				require.NoError(t, err)
				require.Equal(t, address, host.Address)
			}
		}
	})
}

func TestLeave(t *testing.T) {
	bothProtocols(t, func(w *world) {
		t := w.tb
		all := w.hosts(2)
		leaver, other := all[0], all[1]
		caller := w.start("", 200*time.Millisecond)
		require.NoError(t, caller.WaitReady(t.Context()))
		ids := leaver.activate(50)
		require.NotEmpty(t, ids)
		leaver.drain.Store(int64(10 * time.Millisecond))

		require.NoError(t, leaver.Leave(t.Context()))
		for _, id := range ids {
			require.False(t, leaver.isActive(id))
			for _, s := range []*sidecar{caller, leaver, other} {
				host, err := s.Lookup(t.Context(), actorType, id)
				require.NoError(t, err)
				require.Equal(t, other.address, host.Address, "even a slow caller sends nothing to a host that has left")
			}
		}
		leaver.SetTypes([]string{actorType})
		time.Sleep(time.Second)
		require.Empty(t, leaver.activate(50), "it has left for good")

		leaver.stop()
		began := time.Now()
		w.hosts(1)
		require.Less(t, time.Since(began), 3*time.Second, "nobody waits for its lease")
		require.Zero(t, other.losses.Load()+caller.losses.Load())
	})
}

func TestHostThatIsCutOffStopsFirst(t *testing.T) {
	for name, reset := range map[string]bool{"silence": false, "only placement sees the connection close": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := newWorld(t, placement.Options{}, false).hosts(2)
				lost, other := all[0], all[1]
				id := lost.activate(50)[0]
				lost.cut(time.Minute)
				if reset {
					lost.reset()
				}
				time.Sleep(4 * time.Second)
				require.ErrorContains(t, lost.Serving(), "this sidecar has no actor tables from placement")
				require.False(t, lost.isActive(id))
				require.False(t, other.Owns(actorType, id))
				time.Sleep(1100 * time.Millisecond)
				require.True(t, other.Owns(actorType, id))

				_, err := lost.Lookup(t.Context(), actorType, id)
				require.ErrorIs(t, err, placementclient.ErrNoPlacement)
				require.ErrorContains(t, err, "no route to placement")
				require.NoError(t, lost.WaitReady(t.Context()))
				require.True(t, lost.Owns(actorType, id))
				require.EqualValues(t, 1, lost.losses.Load())
				require.Zero(t, other.losses.Load())
			})
		})
	}
}

func TestNewLeaderMovesNoActor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, placement.Options{}, false)
		all := w.hosts(40)
		active := make(map[*sidecar][]string)
		for _, s := range all {
			active[s] = s.activate(100)
		}
		w.stop()
		time.Sleep(time.Second)
		require.False(t, all[0].Connected())
		w.startPlacement()
		all[1].cut(time.Second) // it comes later than the others
		w.down.Store(0)
		for range 60 {
			time.Sleep(100 * time.Millisecond)
			for s, ids := range active {
				for _, id := range ids {
					require.True(t, s.Owns(actorType, id) && s.isActive(id))
				}
			}
		}
		require.Less(t, int(w.down.Load())/len(all), 1000, "the tables, of 1,200 bytes, are not sent again")
		require.NotEmpty(t, w.hosts(1)[0].activate(1000), "changes apply to the tables that the sidecars kept")
	})
}

func TestNewLeaderWaitsForTheLeasesOfTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, placement.Options{}, false)
		old := w.hosts(1)[0]
		old.cut(time.Minute)
		w.stop()
		w.startPlacement()
		fresh := w.start("", 0, actorType)
		require.NoError(t, fresh.WaitReady(t.Context()))
		require.Error(t, old.Serving())
	})
}

func TestOneMachineNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		w := newWorld(t, placement.Options{OneMachine: true}, false)
		all := w.hosts(2)
		all[0].kill()
		time.Sleep(100 * time.Millisecond)
		require.Len(t, all[1].activate(20), 20)

		w.stop()
		time.Sleep(100 * time.Millisecond)
		require.Error(t, all[1].Serving(), "the next server will not wait for this lease")
		require.EqualValues(t, 1, all[1].losses.Load())
		w.startPlacement()
		require.NoError(t, all[1].WaitReady(t.Context()))
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestDrainThatNeverEndsBlocksNobodyForLong(t *testing.T) {
	bothProtocols(t, func(w *world) {
		t := w.tb
		stuck := w.hosts(1)[0]
		stuck.activate(50)
		stuck.drain.Store(int64(time.Hour))
		began := time.Now()
		fresh := w.hosts(1)[0]
		require.Less(t, time.Since(began), 9*time.Second)
		time.Sleep(time.Second)
		require.Len(t, append(stuck.activate(50), fresh.activate(50)...), 50)
	})
}

func TestRefusalIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, placement.Options{Authorize: func(context.Context) error {
			return status.Error(codes.Unauthenticated, "the secret is wrong")
		}}, false)
		_, err := w.start("", 0).Lookup(t.Context(), actorType, "1")
		require.ErrorIs(t, err, placementclient.ErrNoPlacement)
		require.ErrorContains(t, err, "the secret is wrong")

		s := newWorld(t, placement.Options{}, false).start("", 0, "dapr.internal.shop.other.workflow")
		time.Sleep(time.Second)
		require.ErrorContains(t, s.Serving(), "is not allowed for app ID counter")
		require.False(t, s.Connected())
	})
}
