package actors

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/test/helpers/counters"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var (
	chaosSeed   = flag.Uint64("chaos-seed", 1, "chooses the faults of TestChaos, and their order")
	chaosRounds = flag.Int("chaos-rounds", 1, "rounds of TestChaos for each store; a round has three faults")
)

const (
	chaosActors = 16
	// chaosLongestPause is the most time between two calls of an actor.
	chaosLongestPause = 200 * time.Millisecond
	// chaosOutage is longer than the leases of placement.
	chaosOutage = 4 * time.Second
)

// TestChaos increments counters and registers reminders on three hosts, while hosts and the leaders of placement
// and the scheduler are killed, paused and cut off. In each round, the three stores together meet all nine faults.
func TestChaos(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	for i, store := range []chaosStore{
		{"sqlite", "daprd", "connectionString", sqliteFile, true},
		{"redis", "daprd", "redisHost", servers.Redis, false},
		{"postgresql", "daprd-all", "connectionString", servers.Postgres, true},
	} {
		t.Run(store.name, func(t *testing.T) {
			t.Parallel()
			t.Logf("-chaos-seed %d", *chaosSeed)
			c := newChaosCluster(t, store)
			stopCallers := c.startCallers()
			c.awaitProgress()
			random := rand.New(rand.NewPCG(*chaosSeed, 0))
			for range *chaosRounds {
				faults := random.Perm(3)
				for _, victim := range random.Perm(3) {
					c.strike([]string{"host", "placement", "scheduler"}[victim], []string{"kill", "pause", "cut"}[(faults[victim]+i)%3], random.IntN(3))
				}
			}
			stopCallers()
			c.check()
		})
	}
}

// startCallers starts goroutines that each call one actor through all hosts, and register reminders for it.
func (c *chaosCluster) startCallers() (stop func()) {
	ctx, cancel := context.WithCancel(c.T.Context())
	var callers sync.WaitGroup
	for i := range chaosActors {
		callers.Go(func() {
			random, actor := rand.New(rand.NewPCG(*chaosSeed, uint64(i+1))), "a"+strconv.Itoa(i)
			for n := 0; ctx.Err() == nil; n++ {
				p := counters.Promise{Actor: actor, Cause: "call-" + strconv.Itoa(n)}
				path, body := "/method/"+p.Cause, ""
				if random.IntN(5) == 0 {
					p.Cause = "reminder-" + strconv.Itoa(n)
					// The default backoff would make the recovery take longer.
					path, body = "/reminders/"+p.Cause, fmt.Sprintf(`{"dueTime":"%dms","failurePolicy":{"constant":{"interval":"1s"}}}`, random.IntN(1000))
				}
				call, cancel := context.WithTimeout(ctx, 2*time.Second)
				if counters.Call(call, c.Client, http.MethodPut, c.hosts[random.IntN(3)].URL+"/v1.0/actors/Counter/"+actor+path, body, &p.Count) == nil {
					c.history.Promise(p)
				}
				cancel()
				time.Sleep(time.Duration(random.Int64N(int64(chaosLongestPause))))
			}
		})
	}
	stop = func() {
		cancel()
		callers.Wait()
	}
	c.T.Cleanup(stop)
	return stop
}

// strike brings a fault on a host or a leader, ends it, and waits until everything works.
func (c *chaosCluster) strike(victim, fault string, host int) {
	n, strike := &c.hosts[host].Node, func(_ *rig.Node, fault string) { c.strikeHost(c.hosts[host], fault) }
	switch victim {
	case "placement":
		n, strike = c.PlacementLeader(), c.strikeLeader
	case "scheduler":
		n, strike = c.SchedulerLeader(), c.strikeLeader
	}
	began := time.Now()
	c.T.Logf("%s: %s %s", began.UTC().Format("15:04:05.000"), fault, n.Name)
	strike(n, fault)
	c.T.Logf("the fault has ended after %s", time.Since(began).Round(time.Millisecond))
	c.awaitProgress()
}

func (c *chaosCluster) strikeLeader(n *rig.Node, fault string) {
	switch fault {
	case "kill":
		n.Process.Kill()
		c.awaitProgress()
		n.Start()
	case "pause":
		n.Process.Signal(syscall.SIGSTOP)
		c.awaitProgress()
		n.Process.Signal(syscall.SIGCONT)
	case "cut": // it still reaches its peers, so nobody takes its place
		n.Cut.Store(true)
		time.Sleep(chaosOutage)
		n.Cut.Store(false)
	}
}

// strikeHost arranges that writes of the host arrive after other hosts have taken over its actors.
func (c *chaosCluster) strikeHost(n *chaosHost, fault string) {
	defer n.app.Stalled.Store(false)
	switch fault {
	case "kill":
		n.Process.Kill()
		c.awaitProgress()
		n.Start()
	case "pause": // the writes wait in the sidecar's sockets
		n.app.Stalled.Store(true)
		time.Sleep(2 * chaosLongestPause)
		n.Process.Signal(syscall.SIGSTOP)
		n.app.Stalled.Store(false)
		c.awaitTakeover()
		n.Process.Signal(syscall.SIGCONT)
	case "cut": // the writes wait in the link to the store, where only the store can refuse them
		n.Cut.Store(true)
		c.awaitTakeover()
		n.Cut.Store(false)
	}
}

// awaitTakeover is awaitProgress while a host may hold a lock in the store.
func (c *chaosCluster) awaitTakeover() {
	progress, began := c.progress(), time.Now()
	c.Await("the other hosts take over", func() bool { return progress() || c.store.locks && time.Since(began) > 4*chaosOutage })
}

func (c *chaosCluster) awaitProgress() {
	c.T.Helper()
	c.Await("all actors and a new reminder work", c.progress())
}

// progress returns a condition: every actor has been written again, and a new reminder has fired.
func (c *chaosCluster) progress() func() bool {
	oldWrites, oldPromises := c.history.Snapshot()
	return func() bool {
		writes, promises := c.history.Snapshot()
		written, reminded := make(map[string]bool), false
		for _, w := range writes[len(oldWrites):] {
			if w.Accepted {
				written[w.Actor] = true
				reminded = reminded || slices.Contains(promises[len(oldPromises):], counters.Promise{Actor: w.Actor, Cause: w.Cause})
			}
		}
		return len(written) == chaosActors && reminded
	}
}

// check waits for the reminders that are still to come, and compares the history with the store.
func (c *chaosCluster) check() {
	var actors []string
	for i := range chaosActors {
		actors = append(actors, "a"+strconv.Itoa(i))
	}
	eventually.NoError(c.T, 2*rig.Deadline, func() error { return c.history.Verify(c.T.Context(), c.Client, c.hosts[0].URL, actors) })
	writes, promises := c.history.Snapshot()
	c.T.Logf("%d increments and reminders were acknowledged, and %d writes attempted", len(promises), len(writes))
}

func sqliteFile(tb testing.TB) string {
	tb.Helper()
	return filepath.Join(tb.TempDir(), "state.db")
}
