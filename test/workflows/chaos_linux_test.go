package workflows

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/test/flows"
	"github.com/hyperdapr/dapr/test/programs"
	"github.com/hyperdapr/dapr/test/rig"
	"github.com/hyperdapr/dapr/test/servers"
	"github.com/hyperdapr/dapr/test/tier"
)

var (
	chaosSeed     = flag.Uint64("chaos-seed", 1, "chooses the workflows and the faults of TestChaos")
	chaosRounds   = flag.Int("chaos-rounds", 1, "rounds of TestChaos; a round has 200 workflows and ten faults")
	chaosReplicas = flag.Int("chaos-replicas", 1, "replicas of placement and of the scheduler in TestChaos")
	chaosStore    = flag.String("chaos-store", "redis", "the store of TestChaos: redis, sqlite or postgresql")
)

const (
	// chaosWave is the number of workflows that start around each fault.
	chaosWave = 20
	// chaosLongestOutage is longer than the leases of placement.
	chaosLongestOutage = 5 * time.Second
	// chaosPatience is the time for the remaining workflows after the last fault.
	chaosPatience = 5 * time.Minute
)

// TestChaos runs workflows on two replicas. In each round, it kills and pauses a worker, a sidecar, placement, the
// scheduler and the store, in a random order. Every workflow must end with the right result and a whole history.
func TestChaos(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	t.Logf("-chaos-seed %d", *chaosSeed)
	c := newChaosCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	random := rand.New(rand.NewPCG(*chaosSeed, 0))
	var count int
	for range *chaosRounds {
		for _, fault := range random.Perm(2 * len(c.victims)) {
			var started atomic.Int32
			for range chaosWave {
				count++
				name, plan, delay := "w"+strconv.Itoa(count), chaosPlan(random, 2), chaosTime(random, 500*time.Millisecond)
				running.Go(func() {
					time.Sleep(delay)
					ids, err := c.flows.Start(ctx, name, plan)
					if err == nil {
						started.Add(1)
						err = c.flows.Finish(ctx, ids, plan)
					}
					assert.NoError(t, err, "%+v", plan)
				})
			}
			// So the last fault is over, and the next one meets workflows in all stages.
			c.Await("half of the new workflows have started", func() bool { return started.Load() >= chaosWave/2 })
			if victims := c.victims[fault/2](); len(victims) > 0 {
				c.strike(victims[random.IntN(len(victims))], fault%2 == 0, random)
			}
		}
	}
	ended := time.Now()
	defer time.AfterFunc(chaosPatience, cancel).Stop()
	running.Wait()
	t.Logf("the last of %d workflows has ended %s after the last fault", count, time.Since(ended).Round(time.Millisecond))
}

func chaosTime(random *rand.Rand, longest time.Duration) time.Duration {
	return 1 + time.Duration(random.Int64N(int64(longest)))
}

// chaosPlan returns up to three steps, with up to this many generations of children.
func chaosPlan(random *rand.Rand, generations int) (plan flows.Plan) {
	if random.IntN(8) == 0 {
		plan = flows.Plan{{Chain: 1}, {Anew: true}}
	}
	for i := range 1 + random.IntN(3) {
		step := flows.Step{Work: chaosTime(random, 200*time.Millisecond)}
		switch kind := random.IntN(5); {
		case kind == 0:
			step.FanOut = 2 + random.IntN(4)
		case kind == 1:
			step.Timer = chaosTime(random, 2*time.Second)
		case kind == 2 && generations == 2: // nobody raises the events of children
			step.Event = "event-" + strconv.Itoa(i)
		case kind == 3 && generations > 0:
			for range 1 + random.IntN(generations) {
				step.Children = append(step.Children, chaosPlan(random, generations-1))
			}
		default:
			step.Chain = 1 + random.IntN(3)
		}
		plan = append(plan, step)
	}
	return plan
}

// chaosCluster has two sidecars, each with a worker.
type chaosCluster struct {
	*rig.Cluster
	flows flows.Client
	// victims return the nodes of each kind among which a fault chooses.
	victims []func() []*rig.Node
}

func newChaosCluster(t *testing.T) *chaosCluster {
	t.Helper()
	built, err := programs.Build("../..", "./test/flows/worker")
	require.NoError(t, err)
	c := &chaosCluster{Cluster: rig.NewCluster(t, *chaosReplicas)}
	c.flows.HTTP = c.Client
	home := t.TempDir()
	var sidecars, workers, stores []*rig.Node
	var component, program string
	switch *chaosStore {
	case "redis":
		redis := chaosRedis(t)
		stores, component = append(stores, redis), rig.ActorStore("redis", "redisHost", redis.Address)
	case "sqlite":
		component = rig.ActorStore("sqlite", "connectionString", filepath.Join(home, "state.db"))
	case "postgresql":
		program, component = "daprd-all", rig.ActorStore("postgresql", "connectionString", servers.Postgres(t))
	default:
		t.Fatalf("-chaos-store is %q: use redis, sqlite or postgresql", *chaosStore)
	}
	for i := range 2 {
		sidecar, worker := &rig.Node{Name: fmt.Sprintf("sidecar-%d", i)}, &rig.Node{Name: fmt.Sprintf("worker-%d", i)}
		g := c.Join(sidecar)
		g.Home, g.Program, g.Resources = home, program, component
		sidecar.Start = func() { sidecar.Process = rig.StartSidecar(t, "shop", g).Process }
		worker.Start = func() {
			worker.Process = rig.Spawn(t, home, filepath.Join(built, "worker"), []string{sidecar.Address}, nil)
		}
		sidecar.Start()
		worker.Start()
		sidecars, workers, c.flows.Sidecars = append(sidecars, sidecar), append(workers, worker), append(c.flows.Sidecars, sidecar.URL)
	}
	c.victims = []func() []*rig.Node{
		func() []*rig.Node { return workers },
		func() []*rig.Node { return sidecars },
		func() []*rig.Node { return []*rig.Node{c.PlacementLeader()} },
		func() []*rig.Node { return []*rig.Node{c.SchedulerLeader()} },
		func() []*rig.Node { return stores },
	}
	return c
}

// chaosRedis starts a Redis server that writes each change to a file before it answers.
func chaosRedis(t *testing.T) *rig.Node {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	require.NoError(t, err, "run make deps")
	folder, port := t.TempDir(), servers.FreePort(t)
	n := &rig.Node{Name: "redis", Address: "127.0.0.1:" + port}
	n.Start = func() {
		n.Process = rig.Spawn(t, folder, program, []string{"--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "yes", "--appendfsync", "no"}, nil)
		n.Process.Await("Redis listens", func() bool { return freeport.Answers(n.Address) })
	}
	n.Start()
	return n
}

// strike kills or pauses a node, and brings it back after a while.
func (c *chaosCluster) strike(n *rig.Node, kill bool, random *rand.Rand) {
	now := time.Now().UTC().Format("15:04:05.000")
	if kill {
		outage := chaosTime(random, time.Second)
		c.T.Logf("%s: kill %s for %s", now, n.Name, outage.Round(time.Millisecond))
		n.Process.Kill()
		time.Sleep(outage)
		n.Start()
		return
	}
	outage := chaosLongestOutage - chaosTime(random, chaosLongestOutage/2)
	c.T.Logf("%s: pause %s for %s", now, n.Name, outage.Round(time.Millisecond))
	n.Process.Signal(syscall.SIGSTOP)
	time.Sleep(outage)
	n.Process.Signal(syscall.SIGCONT)
}
