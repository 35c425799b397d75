//go:build unix

package placement

import (
	"context"
	"flag"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

var fleetSize = flag.Int("hosts", 100, "number of hosts in BenchmarkRollingUpdate")

// fleet is many hosts of one actor type. They look no actor up, and so build no rings: one
// process has no room for a ring for each. pkg/protocol/ring measures the update of a ring.
type fleet struct {
	*world
	oldest []*placementclient.Client
	stops  []func()
	// unlocks counts the calls of Changed. A connected client makes one for each round.
	unlocks atomic.Int64
}

func newFleet(tb testing.TB, size int, daprProtocol bool) *fleet {
	tb.Helper()
	// One process does the work of all hosts, so a round can take long.
	f := &fleet{world: newWorld(tb, placement.Options{OneMachine: true, HostTimeout: time.Hour, DisseminateTimeout: time.Hour}, daprProtocol)}
	// The first host delays the second round until all are connected, which saves many rounds.
	connected := make(chan struct{})
	require.NoError(tb, f.add(func(ctx context.Context, _ func(string, string) bool) {
		select {
		case <-connected:
		case <-ctx.Done():
		}
	}).WaitReady(tb.Context()))
	for i := 1; i < size; i++ {
		f.add(nil)
		if i%100 == 0 || i == size-1 {
			eventually.True(tb, func() bool { return f.server.Sidecars() > i }, "%d hosts are connected", i+1)
		}
	}
	close(connected)
	for _, c := range f.oldest {
		require.NoError(tb, c.WaitReady(tb.Context()))
	}
	return f
}

func (f *fleet) add(moved func(context.Context, func(string, string) bool)) *placementclient.Client {
	o := f.clientOptions(f.connect)
	o.Timeout, o.Moved, o.Changed = time.Hour, moved, func() { f.unlocks.Add(1) }
	c := placementclient.New(o)
	c.SetTypes([]string{actorType})
	f.oldest, f.stops = append(f.oldest, c), append(f.stops, run(f.tb, c))
	return c
}

// replace starts a host and ends the oldest one. These are two changes.
func (f *fleet) replace() {
	round := func(change func() error) {
		all := f.unlocks.Load() + int64(len(f.oldest))
		require.NoError(f.tb, change())
		for f.unlocks.Load() < all {
			time.Sleep(time.Millisecond)
		}
	}
	round(func() error { return f.add(nil).WaitReady(f.tb.Context()) })
	round(func() error { return f.oldest[0].Leave(f.tb.Context()) })
	f.stops[0]()
	f.oldest, f.stops = f.oldest[1:], f.stops[1:]
}

func TestRollingUpdateSendsOnlyChanges(t *testing.T) {
	const size, changes = 60, 6
	sent := func(daprProtocol bool) int {
		f := newFleet(t, size, daprProtocol)
		f.down.Store(0)
		for range changes / 2 {
			f.replace()
		}
		return int(f.down.Load()) / changes / size
	}
	require.Less(t, sent(false), 300, "bytes for each host and change")
	require.Greater(t, sent(true), 2000)
}

// BenchmarkRollingUpdate replaces one host in each iteration. Its times include placement and all hosts.
func BenchmarkRollingUpdate(b *testing.B) {
	cpu := func() time.Duration {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	for _, name := range []string{"changes", "tables"} {
		b.Run(name, func(b *testing.B) {
			f := newFleet(b, *fleetSize, name == "tables")
			down, up, used := f.down.Load(), f.up.Load(), cpu()
			for b.Loop() {
				f.replace()
			}
			changes := float64(2 * b.N)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(b.Elapsed().Seconds()*1000/changes, "ms/change")
			b.ReportMetric((cpu()-used).Seconds()*1000/changes, "cpu-ms/change")
			b.ReportMetric(float64(f.down.Load()-down)/1000/changes, "kB-sent/change")
			b.ReportMetric(float64(f.up.Load()-up)/1000/changes, "kB-received/change")
		})
	}
}
