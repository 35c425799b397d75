package placement

import (
	"testing"
	"testing/synctest"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

// joinWithLease connects a host of ours.
func joinWithLease(t *testing.T, d *directory, app string, hello placementapi.Hello) *sidecar {
	t.Helper()
	m, err := d.connect(&hello)
	require.NoError(t, err)
	s := &sidecar{t: t, d: d, m: m, h: newHost("shop", app, "Cart")}
	require.NoError(t, d.receive(m, s.h, nil))
	return s
}

func (s *sidecar) beat(version uint64) {
	s.t.Helper()
	require.NoError(s.t, s.d.receive(s.m, &placementv1.Host{Operation: placementapi.Heartbeat, Version: &version}, nil))
}

func TestUnconfirmedLeaderNeitherRenewsNorUnlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		defer d.resign(nil)
		d.replicated = true
		asked := time.Now()
		d.confirm(asked)
		time.Sleep(time.Second) // as if the process was paused
		a := joinWithLease(t, d, "a", placementapi.Hello{})
		a.beat(7)
		d.confirm(asked) // a late response proves nothing
		receiveAll(a)
		require.Equal(t, "update 1", a.take())

		a.mute = placementapi.Renew
		d.confirm(time.Now())
		receiveAll(a)
		require.Equal(t, "renew 7, unlock 1", a.take())
	})
}

func TestReturningHostShowsThatItIsNoFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		defer d.resign(nil)
		a := joinWithLease(t, d, "a", placementapi.Hello{Returning: true})
		a.mute = placementapi.Renew
		time.Sleep(4 * time.Second)
		a.beat(1)
		b := join(t, d, "shop", "b", "Cart")
		receiveAll(a, b)
		require.Equal(t, "renew 1", a.take()+b.take())

		time.Sleep(time.Second)
		synctest.Wait()
		receiveAll(a, b)
		require.Equal(t, "update 1, unlock 1", a.take())
		require.Equal(t, "lock 1, update 1, unlock 1", b.take())
		require.Equal(t, []string{"a:50002", "b:50002"}, b.hosts("Cart"))
	})
}

func TestNamespaceOutlivesItsLastLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		defer d.resign(nil)
		a := joinWithLease(t, d, "a", placementapi.Hello{})
		receiveAll(a)
		d.leave(a.m, false)
		require.Empty(t, d.state().GetTables())

		b := join(t, d, "shop", "b", "Cart")
		receiveAll(b)
		require.Equal(t, "lock 2, update 2", b.take(), "a may still serve")
		time.Sleep(5 * time.Second)
		synctest.Wait()
		receiveAll(b)
		require.Equal(t, "unlock 2", b.take())
		d.leave(b.m, false)
		require.Empty(t, d.namespaces)
	})
}

func TestHostLostAfterItsAcknowledgementDelaysOnlyTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		defer d.resign(nil)
		a := joinWithLease(t, d, "a", placementapi.Hello{})
		receiveAll(a)
		b := join(t, d, "shop", "b", "Cart")
		require.True(t, b.step())
		a.acknowledge("update", 2)
		d.leave(a.m, false)
		receiveAll(b)
		require.Equal(t, "lock 2, update 2, unlock 2, lock 3, update 3", b.take())
	})
}

func TestHostThatResumesItsLeaseJoinsTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		defer d.resign(nil)
		a, b := joinWithLease(t, d, "a", placementapi.Hello{}), join(t, d, "shop", "b", "Cart")
		a.mute = placementapi.Change
		receiveAll(a, b)
		a.acknowledge("update", 2)
		receiveAll(a, b)
		b.take()
		d.leave(a.m, false)
		a = joinWithLease(t, d, "a", placementapi.Hello{})
		a.mute = placementapi.Update
		receiveAll(a, b)
		require.Equal(t, "lock 3, update 3", b.take(), "a still has the actors that these tables give to b")
		require.Equal(t, "update 3", a.take())
		a.acknowledge("update", 3)
		require.True(t, b.step())
		require.Equal(t, "unlock 3", b.take())
	})
}
