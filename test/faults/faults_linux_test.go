package faults

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

var (
	seed     = flag.Uint64("seed", 1, "chooses the order of the faults, and the sidecars that they strike")
	rounds   = flag.Int("rounds", 1, "how often each fault strikes")
	chosen   = flag.String("faults", "", `"all", or names separated by commas; the default is `+shortRound)
	patience = flag.Duration("patience", 3*time.Minute, "how long work may take to resume")
	jobStore = flag.String("scheduler", "etcd", "where the scheduler keeps its jobs: etcd, or postgresql for two replicas on the app's database")
)

func onPostgreSQL() bool { return *jobStore == "postgresql" }

const (
	shortRound = "scheduler-leader,sidecar-one-way"
	// shortestFault is longer than all leases and limits on silence, so that their effects are in the table.
	shortestFault = 10 * time.Second
	// settling is how long the test watches for what the end of a fault disturbs.
	settling = 2 * time.Second
)

// fault is one row of the table.
type fault struct {
	name string
	// strike begins the fault, and returns the host that it has struck. It may use the sidecar, which the seed has chosen.
	strike func(c *cluster, sidecar *host) *host
	// repair is what has to be done after the network is whole again.
	repair func(c *cluster, struck *host)
	// stops are the kinds of work that cannot resume while the fault lasts.
	stops []string
	// lasts replaces shortestFault.
	lasts time.Duration
	// dropsNothing says that the fault is not in the network.
	dropsNothing bool
}

var faults = []fault{
	{name: "sidecar-vanishes", strike: func(c *cluster, h *host) *host {
		c.cut(h, c.hosts...)
		h.Process.Kill()
		return h
	}, repair: func(_ *cluster, h *host) { h.Start() }},
	{name: "sidecar-new-address", strike: (*cluster).move},
	{name: "sidecar-store", strike: func(c *cluster, h *host) *host {
		c.cut(h, c.database.primary)
		return h
	}},
	{name: "sidecar-peers", strike: func(c *cluster, h *host) *host {
		c.cut(h, append([]*host{c.front}, c.replicas...)...)
		return h
	}},
	{name: "sidecar-scheduler", strike: func(c *cluster, h *host) *host {
		c.cut(h, c.schedulers...)
		return h
	}},
	{name: "sidecar-one-way", strike: func(c *cluster, h *host) *host { // it receives, but nothing that it sends arrives
		c.drop([]*host{h}, c.hosts...)
		return h
	}},
	{
		name: "sidecar-descriptors", dropsNothing: true, stops: []string{"actors", "reminders", "workflows"},
		strike: (*cluster).exhaustDescriptors, repair: func(c *cluster, _ *host) { c.restoreDescriptors() },
	},
	{name: "scheduler-leader", strike: func(c *cluster, _ *host) *host {
		h := c.schedulerLeader()
		c.cut(h, c.hosts...)
		return h
	}},
	{name: "scheduler-leader-peers", strike: func(c *cluster, _ *host) *host {
		h := c.schedulerLeader()
		c.cut(h, append([]*host{c.database.primary}, c.schedulers...)...) // sidecars reach it, but it cannot reach its store
		return h
	}},
	{name: "scheduler-leader-paused", dropsNothing: true, strike: func(c *cluster, _ *host) *host {
		h := c.schedulerLeader()
		h.Process.Signal(syscall.SIGSTOP)
		return h
	}, repair: func(_ *cluster, h *host) { h.Process.Signal(syscall.SIGCONT) }},
	{name: "scheduler-leader-one-way", strike: func(c *cluster, _ *host) *host { // it sends, but receives nothing
		h := c.schedulerLeader()
		c.drop(c.hosts, h)
		return h
	}},
	{name: "scheduler-new-address", strike: func(c *cluster, _ *host) *host { return c.move(c.schedulerLeader()) }},
	{name: "placement-leader", strike: func(c *cluster, _ *host) *host {
		h := c.placementLeader()
		c.cut(h, c.hosts...)
		return h
	}},
	{name: "placement-new-address", strike: func(c *cluster, _ *host) *host { return c.move(c.placementLeader()) }},
	// This fault outlasts the time after which a sidecar that alone has lost its store hands over its actors.
	{name: "store", lasts: 25 * time.Second, stops: []string{"actors", "reminders", "workflows"}, strike: func(c *cluster, _ *host) *host {
		c.cut(c.database.primary, c.replicas...)
		return c.database.primary
	}},
	{
		name: "store-burst", dropsNothing: true,
		strike: (*cluster).overloadStore, repair: func(c *cluster, _ *host) { c.database.sql("drop function slow cascade") },
	},
	{name: "store-failover", strike: func(c *cluster, _ *host) *host {
		c.database.failOver()
		return c.database.standby
	}, repair: func(c *cluster, _ *host) { c.database.addStandby() }},
}

// move lets a host vanish, and starts its program again at once with a new address.
func (c *cluster) move(h *host) *host {
	c.t.Helper()
	c.dropAddress(h.Address)
	h.Process.Kill()
	c.renumber(h)
	h.Start()
	return h
}

// TestFaults brings faults on a cluster under traffic, one after the other.
func TestFaults(t *testing.T) {
	require.Contains(t, []string{"etcd", "postgresql"}, *jobStore, "-scheduler")
	list := chosenFaults(t)
	switch {
	case testing.Short():
		t.Skip("slow")
	case os.Getuid() != 0:
		require.Empty(t, *chosen, "run this as root")
		t.Skip("run this as root")
	case !isolated():
		isolate(t)
		return
	}
	t.Logf("-seed %d", *seed)
	c := newCluster(t)
	pause := 250 * time.Millisecond
	if *chosen == "" { // other tests share the cores, and nobody reads the table
		pause *= 3
	}
	longestFault := 3*(*patience) + time.Minute
	lanes, stop := c.startTraffic(pause, time.Duration(*rounds*len(list)+1)*longestFault)
	if stuck := awaitWork(lanes, time.Now()); len(stuck) > 0 {
		t.Fatalf("work does not begin: %v", stuck)
	}

	var rows []string
	defer func() { printTable(t, rows) }()
	random := rand.New(rand.NewPCG(*seed, 0))
	for range *rounds {
		for _, i := range random.Perm(len(list)) {
			rows = append(rows, c.endure(list[i], c.replicas[random.IntN(len(c.replicas))], lanes))
		}
	}
	stop()
	c.check(lanes)
}

func chosenFaults(t *testing.T) (list []fault) {
	t.Helper()
	if *chosen == "all" {
		return faults
	}
	var names []string
	for _, f := range faults {
		names = append(names, f.name)
	}
	for name := range strings.SplitSeq(cmp.Or(*chosen, shortRound), ",") {
		require.Contains(t, names, name, "-faults")
		list = append(list, faults[slices.Index(names, name)])
	}
	return list
}

// endure keeps up a fault until work has resumed, ends it, and waits until everything works. It returns a row of the table.
func (c *cluster) endure(f fault, sidecar *host, lanes []*lane) string {
	c.t.Helper()
	began := time.Now()
	struck := f.strike(c, sidecar)
	c.t.Logf("%s: %s strikes %s", clock(began), f.name, struck.Name)
	// A struck sidecar still gets calls, and what it acknowledges counts. But it need not serve them.
	expected := slices.DeleteFunc(slices.Clone(lanes), func(l *lane) bool { return l.replica == struck || slices.Contains(f.stops, l.name) })
	stuck := awaitWork(expected, began.Add(cmp.Or(f.lasts, shortestFault)))
	if len(stuck) > 0 {
		c.t.Errorf("work does not resume during %s: %v", f.name, stuck)
	}
	assert.True(c.t, f.dropsNothing || c.hasDropped(), "%s has dropped no packet", f.name)

	row := f.name
	for _, k := range kinds {
		other := func(l *lane) bool { return l.name != k.name }
		switch {
		case slices.Contains(f.stops, k.name):
			row += "\tstop"
		case len(slices.DeleteFunc(slices.Clone(stuck), other)) > 0:
			row += "\tnever"
		default:
			row += "\t" + c.outage(slices.DeleteFunc(slices.Clone(expected), other), began)
		}
	}

	ended := time.Now()
	c.t.Logf("%s: %s ends", clock(ended), f.name)
	c.mend()
	if f.repair != nil {
		f.repair(c, struck)
	}
	c.awaitHealth()
	if stuck := awaitWork(lanes, time.Now().Add(settling)); len(stuck) > 0 {
		c.t.Fatalf("work does not resume after %s: %v", f.name, stuck)
	}
	return row + "\t" + c.outage(lanes, ended)
}

// awaitWork waits until all lanes work at once, after the time. It returns those that still do not.
func awaitWork(lanes []*lane, since time.Time) (stuck []*lane) {
	time.Sleep(time.Until(since))
	eventually.Holds(*patience, func() bool {
		stuck = slices.DeleteFunc(slices.Clone(lanes), func(l *lane) bool { return l.works(since) })
		return len(stuck) == 0
	})
	return stuck
}

// outage returns the seconds for which any of the lanes was held up, and logs an error for each kind of work.
func (c *cluster) outage(lanes []*lane, since time.Time) string {
	c.t.Helper()
	var longest time.Duration
	logged := make(map[string]bool)
	for _, l := range lanes {
		outage, failure := l.heldUp(since)
		longest = max(longest, outage)
		if failure != nil && !logged[l.name] {
			logged[l.name] = true
			c.t.Logf("  %s: %.600v", l, failure)
		}
	}
	return fmt.Sprintf("%.0f", longest.Seconds())
}

func printTable(t *testing.T, rows []string) {
	t.Helper()
	fmt.Fprintln(t.Output(), "Seconds until work resumes while the fault lasts, and until all work resumes after its end:")
	table := tabwriter.NewWriter(t.Output(), 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "fault")
	for _, k := range kinds {
		fmt.Fprint(table, "\t", k.name)
	}
	fmt.Fprintln(table, "\tafterwards")
	slices.Sort(rows)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	assert.NoError(t, table.Flush())
}
