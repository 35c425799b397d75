package placement

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/ring"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// leading returns the directory of a leader.
func leading(window time.Duration) *directory {
	d := newDirectory(&options{
		id: "dapr-placement-0", disseminateTimeout: 8 * time.Second, coalesceWindow: window, replication: 100,
	}, telemetry.Discard(), newMetrics(prometheus.NewRegistry()))
	d.lead(false)
	return d
}

// sidecar is a connected sidecar.
type sidecar struct {
	t *testing.T
	d *directory
	m *member
	h *placementv1.Host
	// mute is the operation that the sidecar does not acknowledge.
	mute string
	// got has the orders so far, such as "lock 1".
	got   []string
	table *placementv1.PlacementTables
}

func newHost(namespace, app string, types ...string) *placementv1.Host {
	return &placementv1.Host{
		Name: app + ":50002", Port: 50002, Id: app, Namespace: namespace, Entities: types, Operation: placementv1.HostOperation_REPORT,
	}
}

func join(t *testing.T, d *directory, namespace, app string, types ...string) *sidecar {
	t.Helper()
	m, err := d.connect(nil)
	require.NoError(t, err)
	s := &sidecar{t: t, d: d, m: m, h: newHost(namespace, app, types...)}
	require.NoError(t, d.receive(m, s.h, nil))
	return s
}

// step receives and acknowledges one order, if there is one.
func (s *sidecar) step() bool {
	s.t.Helper()
	select {
	case o := <-s.m.orders:
		s.got = append(s.got, fmt.Sprint(o.GetOperation(), " ", o.GetVersion()))
		if o.GetOperation() == "update" {
			s.table = o.GetTables()
		}
		if s.mute != o.GetOperation() {
			s.acknowledge(o.GetOperation(), o.GetVersion())
		}
		return true
	default:
		return false
	}
}

func (s *sidecar) acknowledge(operation string, version uint64) {
	s.t.Helper()
	op := placementv1.HostOperation(placementv1.HostOperation_value[strings.ToUpper(operation)])
	require.NoError(s.t, s.d.receive(s.m, &placementv1.Host{Operation: op, Version: &version}, nil))
}

// take returns the orders since the last call.
func (s *sidecar) take() string {
	got := strings.Join(s.got, ", ")
	s.got = nil
	return got
}

// hosts returns the host names of an actor type in the sidecar's tables.
func (s *sidecar) hosts(actorType string) []string {
	return slices.Sorted(maps.Keys(s.table.GetEntries()[actorType].GetLoadMap()))
}

func (s *sidecar) ended() error {
	select {
	case <-s.m.ended:
		return s.m.err
	default:
		return nil
	}
}

// receiveAll lets the sidecars receive all orders.
func receiveAll(sidecars ...*sidecar) {
	for again := true; again; {
		again = false
		for _, s := range sidecars {
			again = s.step() || again
		}
	}
}

func TestRounds(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart", "User")
	receiveAll(a)
	require.Equal(t, "lock 1, update 1, unlock 1", a.take())
	require.Equal(t, []string{"a:50002"}, a.hosts("Cart"))
	require.EqualValues(t, 100, a.table.GetReplicationFactor())
	require.Equal(t, "a", a.table.GetEntries()["Cart"].GetLoadMap()["a:50002"].GetId())

	// A sidecar without actors gets the tables and changes nothing.
	guest := join(t, d, "shop", "guest")
	receiveAll(a, guest)
	require.Equal(t, "lock 1, update 1, unlock 1", guest.take())
	require.Equal(t, []string{"a:50002"}, guest.hosts("User"))
	require.Empty(t, a.take())

	// Another namespace has its own versions and tables.
	other := join(t, d, "office", "a", "Cart")
	receiveAll(a, guest, other)
	require.Equal(t, "lock 1, update 1, unlock 1", other.take())
	require.Empty(t, a.take()+guest.take())

	b := join(t, d, "shop", "b", "Cart")
	receiveAll(a, guest, other, b)
	for _, s := range []*sidecar{a, guest, b} {
		require.Equal(t, "lock 2, update 2, unlock 2", s.take())
		require.Equal(t, []string{"a:50002", "b:50002"}, s.hosts("Cart"))
		require.Equal(t, []string{"a:50002"}, s.hosts("User"))
	}

	// A repeated report changes nothing.
	require.NoError(t, d.receive(a.m, a.h, nil))
	receiveAll(a, guest, b)
	require.Empty(t, a.take()+guest.take()+b.take())

	require.NoError(t, d.receive(b.m, newHost("shop", "b", "Cart", "User"), nil))
	receiveAll(a, guest, b)
	require.Equal(t, "lock 3, update 3, unlock 3", guest.take())
	require.Equal(t, []string{"a:50002", "b:50002"}, guest.hosts("User"))

	d.leave(a.m, false)
	receiveAll(guest, b, other)
	require.Equal(t, "lock 4, update 4, unlock 4", guest.take())
	require.Equal(t, []string{"b:50002"}, guest.hosts("Cart"))

	d.leave(guest.m, false)
	b.take()
	receiveAll(b, other)
	require.Empty(t, b.take()+other.take(), "a host without actors leaves unnoticed")
}

func TestPhasesWaitForAcknowledgements(t *testing.T) {
	d := leading(0)
	a, b := join(t, d, "shop", "a", "Cart"), join(t, d, "shop", "b", "Cart")
	receiveAll(a, b)
	a.take()
	a.mute, b.mute = "lock", "lock"
	c := join(t, d, "shop", "c", "Cart")
	require.False(t, a.step(), "who has no tables yet is locked first")
	receiveAll(a, b, c)
	require.Equal(t, "lock 3", a.take())
	a.acknowledge("lock", 3)
	receiveAll(a, b, c)
	require.Empty(t, a.take())
	b.acknowledge("lock", 2) // late
	b.acknowledge("unlock", 3)
	receiveAll(a, b, c)
	require.Empty(t, a.take())
	b.acknowledge("lock", 3)
	receiveAll(a, b, c)
	require.Equal(t, "update 3, unlock 3", a.take())
}

func TestChangesDuringARound(t *testing.T) {
	d := leading(0)
	a, b := join(t, d, "shop", "a", "Cart"), join(t, d, "shop", "b", "Cart")
	receiveAll(a, b)
	a.take()
	a.mute = "lock"
	c := join(t, d, "shop", "c", "Cart")
	receiveAll(a, b, c)

	// A new host waits for the next round. The tables do not contain one that has left.
	late, guest := join(t, d, "shop", "late", "Cart"), join(t, d, "shop", "guest")
	d.leave(b.m, false)
	a.mute = ""
	a.acknowledge("lock", 3)
	require.True(t, a.step())
	require.Equal(t, []string{"a:50002", "c:50002"}, a.hosts("Cart"))
	receiveAll(a, c, late, guest)
	require.Equal(t, "lock 3, update 3, unlock 3, lock 4, update 4, unlock 4", a.take())
	require.Equal(t, "lock 4, update 4, unlock 4", late.take())
	require.Equal(t, "lock 2, update 2, unlock 2, lock 3, update 3, unlock 3, lock 4, update 4, unlock 4", guest.take())
	require.Equal(t, []string{"a:50002", "c:50002", "late:50002"}, guest.hosts("Cart"))
}

func TestHostThatLeavesDuringItsFirstRoundIsRemoved(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart")
	receiveAll(a)
	a.mute = "update"
	b := join(t, d, "shop", "b", "Cart")
	receiveAll(a, b)
	d.leave(b.m, false)
	a.mute = ""
	a.acknowledge("update", 2)
	receiveAll(a)
	require.Equal(t, []string{"a:50002"}, a.hosts("Cart"))
}

func TestReconnectChangesNothing(t *testing.T) {
	d := leading(0)
	a, b := join(t, d, "shop", "a", "Cart"), join(t, d, "shop", "b", "Cart")
	receiveAll(a, b)
	a.take()
	// b reconnects while a gets the tables of another app.
	other := join(t, d, "shop", "other", "User")
	receiveAll(other)
	d.leave(b.m, false)
	again := join(t, d, "shop", "b", "Cart")
	receiveAll(a, other, again)
	require.Equal(t, "lock 3, update 3, unlock 3", a.take())
	require.Equal(t, "lock 3, update 3, unlock 3", again.take())
	require.Equal(t, []string{"a:50002", "b:50002"}, again.hosts("Cart"))
}

func TestGaugesOfAnEmptyNamespaceShowZeroForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		shop, office := join(t, d, "shop", "a", "Cart"), join(t, d, "office", "b", "Cart")
		receiveAll(shop, office)
		d.leave(shop.m, false)
		d.leave(office.m, false)
		receiveAll(join(t, d, "office", "b", "Cart"))
		require.Equal(t, 2, testutil.CollectAndCount(d.metrics.actorRuntimes))
		require.Zero(t, testutil.ToFloat64(d.metrics.actorRuntimes.WithLabelValues("shop")))

		time.Sleep(keepEmptyMetrics)
		synctest.Wait()
		require.InDelta(t, 1, testutil.ToFloat64(d.metrics.actorRuntimes), 0, "only the office is left")
	})
}

func TestMissingAcknowledgement(t *testing.T) {
	for _, phase := range []string{"lock", "update", "unlock"} {
		t.Run(phase, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := leading(0)
				a, b := join(t, d, "shop", "a", "Cart"), join(t, d, "shop", "b", "Cart")
				receiveAll(a, b)
				b.mute = phase
				c := join(t, d, "shop", "c", "Cart")
				receiveAll(a, b, c)
				time.Sleep(8*time.Second - time.Millisecond)
				synctest.Wait()
				require.NoError(t, b.ended())
				time.Sleep(time.Millisecond)
				synctest.Wait()
				require.Equal(t, codes.DeadlineExceeded, status.Code(b.ended()))
				require.ErrorContains(t, b.ended(), "dissemination timeout after 8s for version 3")
				receiveAll(a, b, c)
				require.NoError(t, a.ended())
				require.NoError(t, c.ended())
				require.Equal(t, []string{"a:50002", "c:50002"}, a.hosts("Cart"))
				require.Equal(t, []string{"a:50002", "c:50002"}, c.hosts("Cart"))
				d.leave(b.m, false)
				d.resign(nil)
			})
		})
	}
}

func TestSilentNewSidecarDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(0)
		a := join(t, d, "shop", "a", "Cart")
		receiveAll(a)
		a.take()
		dead := join(t, d, "shop", "dead", "Cart")
		dead.mute = "lock"
		receiveAll(a, dead)
		require.Equal(t, "lock 2", dead.take())
		require.Empty(t, a.take())
		time.Sleep(8 * time.Second)
		synctest.Wait()
		require.Error(t, dead.ended())
		receiveAll(a)
		require.Equal(t, []string{"a:50002"}, a.hosts("Cart"))
		d.resign(nil)
	})
}

func TestCoalesceWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := leading(time.Second)
		a, b := join(t, d, "shop", "a", "Cart"), join(t, d, "shop", "b", "Cart")
		receiveAll(a, b)
		require.Empty(t, a.take(), "changes are collected")
		time.Sleep(time.Second)
		synctest.Wait()
		receiveAll(a, b)
		require.Equal(t, "lock 1, update 1, unlock 1", a.take())
		require.Equal(t, []string{"a:50002", "b:50002"}, a.hosts("Cart"))

		c, guest := join(t, d, "shop", "c", "Cart"), join(t, d, "shop", "guest")
		receiveAll(a, b, c, guest)
		require.Empty(t, a.take()+c.take())
		require.Equal(t, "lock 1, update 1, unlock 1", guest.take(), "who changes nothing need not wait")
		d.leave(b.m, false)
		time.Sleep(time.Second)
		synctest.Wait()
		receiveAll(a, c, guest)
		require.Equal(t, "lock 2, update 2, unlock 2", a.take())
		require.Equal(t, []string{"a:50002", "c:50002"}, guest.hosts("Cart"))

		d.leave(c.m, false)
		d.resign(nil)
		time.Sleep(time.Minute) // what is left of timers must find nothing
		require.Empty(t, d.namespaces)
	})
}

// Old sidecars only send reports. Each report acknowledges the current order.
func TestSidecarsWithoutAcknowledgements(t *testing.T) {
	synctest.Test(t, testSidecarsWithoutAcknowledgements)
}

func testSidecarsWithoutAcknowledgements(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart")
	receiveAll(a)
	m, err := d.connect(nil)
	require.NoError(t, err)
	old := &sidecar{t: t, d: d, m: m, h: newHost("shop", "old", "Cart")}
	old.h.Operation = placementv1.HostOperation_UNKNOWN
	require.NoError(t, d.receive(m, old.h, nil))
	a.take()
	receiveAll(a)
	require.Equal(t, "lock 2", a.take(), "both are locked at once")
	for range 4 {
		require.NoError(t, d.receive(m, old.h, nil))
		receiveAll(a)
	}
	require.Equal(t, "update 2, unlock 2", a.take())
	require.Len(t, m.orders, 3)
	require.NoError(t, old.ended())

	guest, err := d.connect(nil)
	require.NoError(t, err)
	require.NoError(t, d.receive(guest, &placementv1.Host{Id: "guest", Namespace: "shop"}, nil))
	require.Len(t, guest.orders, 3, "tables that have not changed need no acknowledgement")

	b := join(t, d, "shop", "b", "Cart")
	receiveAll(a, b)
	time.Sleep(time.Minute)
	require.ErrorContains(t, old.ended(), "dissemination timeout after 8s for version 3", "it sent no report")
	d.resign(nil)
}

func TestOneHostWithTwoStreams(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart")
	again := join(t, d, "shop", "a", "Cart", "User")
	thief := join(t, d, "shop", "thief", "Cart")
	stolen := newHost("shop", "thief", "Cart")
	stolen.Name = "a:50002"
	require.NoError(t, d.receive(thief.m, stolen, nil))
	receiveAll(a, again, thief)
	require.Equal(t, []string{"a:50002"}, a.hosts("User"))
	require.Equal(t, "a", a.table.GetEntries()["Cart"].GetLoadMap()["a:50002"].GetId(), "another app cannot take its name")
}

func TestInvalidMessages(t *testing.T) {
	version := uint64(1)
	for _, c := range []struct {
		name string
		h    *placementv1.Host
		want string
	}{
		{"version without operation", &placementv1.Host{Id: "a", Namespace: "shop", Version: &version}, "the message has a version but no operation"},
		{"acknowledgement first", &placementv1.Host{Operation: placementv1.HostOperation_LOCK, Version: &version}, "send a report before the acknowledgement"},
		{"acknowledgement without version", &placementv1.Host{Operation: placementv1.HostOperation_UNLOCK}, "has no version"},
		{"unknown operation", &placementv1.Host{Operation: 9}, "unknown operation 9"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := leading(0)
			m, err := d.connect(nil)
			require.NoError(t, err)
			err = d.receive(m, c.h, nil)
			require.Equal(t, codes.InvalidArgument, status.Code(err))
			require.ErrorContains(t, err, c.want)
		})
	}
	d := leading(0)
	a := join(t, d, "shop", "a")
	require.ErrorContains(t, d.receive(a.m, newHost("office", "a"), nil), "open a new stream for another app")
	require.ErrorContains(t, d.receive(a.m, newHost("shop", "b"), nil), "open a new stream for another app")
}

func TestOnlyTheLeaderServes(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart")
	unreported, err := d.connect(nil)
	require.NoError(t, err)
	d.resign(nil)
	require.Equal(t, codes.FailedPrecondition, status.Code(a.ended()))
	require.ErrorContains(t, unreported.err, `placement "dapr-placement-0" is not a leader: no leader is elected yet`)
	require.NoError(t, d.receive(a.m, a.h, nil), "what is still said is not heard")
	d.leave(a.m, false)
	require.Empty(t, d.namespaces)
	require.Empty(t, d.streams)

	d.follow("dapr-placement-2")
	_, err = d.connect(nil)
	require.ErrorContains(t, err, `placement "dapr-placement-0" is not a leader: the leader is "dapr-placement-2"`)
	d.lead(false)
	b := join(t, d, "shop", "b", "Cart")
	receiveAll(b)
	require.Equal(t, []string{"b:50002"}, b.hosts("Cart"))
}

func TestState(t *testing.T) {
	d := leading(0)
	a := join(t, d, "shop", "a", "Cart")
	guest := join(t, d, "office", "guest")
	receiveAll(a, guest)
	w := httptest.NewRecorder()
	d.serveState(w, nil)
	require.JSONEq(t, `{"tables":{
		"shop":{"version":1,"hosts":[{"name":"a:50002","port":50002,"id":"a","namespace":"shop","entities":["Cart"]}]},
		"office":{"version":1}
	}}`, w.Body.String())
}

// All sidecars must compute the same host for an actor.
func TestSidecarsAgree(t *testing.T) {
	d := leading(0)
	var all []*sidecar
	for i := range 7 {
		all = append(all, join(t, d, "shop", fmt.Sprint("app", i), "Cart"))
		receiveAll(all...)
	}
	owners := make(map[string]bool)
	for i := range 100 {
		actor := fmt.Sprint("actor-", i)
		want, ok := ring.New(all[0].hosts("Cart"), int(all[0].table.GetReplicationFactor())).Host(actor)
		require.True(t, ok)
		owners[want] = true
		for _, s := range all[1:] {
			got, _ := ring.New(s.hosts("Cart"), int(s.table.GetReplicationFactor())).Host(actor)
			require.Equal(t, want, got)
		}
	}
	require.Len(t, owners, len(all), "each has a share")
}
