package workflowcheck

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

// progressEvery is the time between two reports of progress.
const progressEvery = 2 * time.Second

const (
	// processes is how many starts of the command replay each instance, one after the other.
	processes = 2
	// pythonProcesses is their number for an instance that may loop over a set. In Python, the order of a set is fixed for
	// the life of a process, and two processes agree on that of two items half of the time.
	pythonProcesses = 6
)

// Options describes a check.
type Options struct {
	// StartTimeout limits each start of the command, and TurnTimeout each response of its worker.
	StartTimeout, TurnTimeout time.Duration
	// Strict counts an instance with a warning as failed.
	Strict bool
	// SidecarAPI is the HTTP API of the command's sidecar, and RealSecrets has the names of its secret stores.
	SidecarAPI  sidecarapi.Client
	RealSecrets []string
	// Progress gets the number of the process, from 1, and how many of its instances it has replayed.
	Progress func(process, done, of int)
}

// Run replays all instances of a source against the command that launch starts. sidecar is the address of its sidecar.
//
// Each round replays the instances in a new process, to find code whose responses differ. It replays several instances at
// once. If the worker hangs or crashes, it replays each of these alone, and starts the command again as often as that
// takes. So only an instance that stops the worker by itself has such a finding.
func Run(ctx context.Context, s Source, sidecar string, launch Launch, o Options) (_ Report, err error) {
	conn, err := grpc.NewClient("passthrough:///"+sidecar, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return Report{}, err
	}
	defer conn.Close()
	c := &checker{Options: o, instances: s.Instances, outcomes: make([]outcome, len(s.Instances)), kept: make([]History, len(s.Instances))}
	c.reads = &reads{files: s.Files, sidecar: o.SidecarAPI, realSecrets: o.RealSecrets}
	httpPort, stopHTTP, err := c.reads.serveHTTP()
	if err != nil {
		return Report{}, err
	}
	defer stopHTTP()
	c.start = func(address string) (*worker, error) {
		// The seed decides the order of Python's sets. Fixed ones give the same report each time.
		env := []string{"PYTHONHASHSEED=" + strconv.Itoa(c.round+1), "DAPR_HTTP_PORT=" + httpPort}
		return startWorker(ctx, conn, c.reads, address, launch, env, o.StartTimeout)
	}
	defer func() {
		if c.worker != nil {
			err = errors.Join(err, c.worker.stop())
		}
	}()
	for ; c.prepare(); c.round++ {
		if err := c.runRound(ctx); err != nil {
			return Report{}, err
		}
	}
	return newReport(s, c.outcomes, c.sdk, o.Strict), context.Cause(ctx)
}

type checker struct {
	Options
	instances []Instance
	outcomes  []outcome
	// kept has the histories that fit into maxKept, at the indexes of their instances.
	kept      []History
	bytesRead atomic.Int64
	reads     *reads

	// round counts from 0, and due has the indexes of its instances.
	round int
	due   []int
	// next is the first index of due that no replay has taken.
	next, done atomic.Int64
	// mu guards samples, which counts the round's replays of each place in the code.
	mu      sync.Mutex
	samples map[replay.Path]int
	// needsResults says that the worker was lost on the empty results of a look ahead, so there are no further ones.
	needsResults atomic.Bool

	// start takes the address for the worker, or "" for a new one.
	start func(address string) (*worker, error)
	// worker is the last start of the command, or nil.
	worker *worker
	sdk    workersdk.SDK
}

// prepare selects the instances of a round, and reports whether there are any.
func (c *checker) prepare() bool {
	c.due, c.samples = nil, make(map[replay.Path]int)
	c.next.Store(0)
	c.done.Store(0)
	further := c.sdk.SetOrderPerProcess && c.round < pythonProcesses
	for n, o := range c.outcomes {
		if !o.settled() && (c.round < processes || further && o.mayLoopOverSet) {
			c.due = append(c.due, n)
		}
	}
	return len(c.due) > 0
}

func (c *checker) runRound(ctx context.Context) error {
	defer c.showProgress()()
	if err := c.restart(ctx); err != nil {
		return err
	}
	for int(c.next.Load()) < len(c.due) {
		suspects, err := c.together(ctx)
		if err != nil {
			return err
		}
		for _, n := range suspects {
			if err := c.alone(ctx, n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *checker) showProgress() (stop func()) {
	var running sync.WaitGroup
	stopped := make(chan struct{})
	running.Go(func() {
		for tick := time.Tick(progressEvery); ; {
			select {
			case <-tick:
				c.Progress(c.round+1, int(c.done.Load()), len(c.due))
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		running.Wait()
	}
}

// revive starts the command, unless its worker is alive.
func (c *checker) revive(ctx context.Context) error {
	if c.worker.alive.Err() == nil {
		return nil
	}
	return c.restart(ctx)
}

// restart ends the command if it runs, and starts it.
func (c *checker) restart(ctx context.Context) (err error) {
	var address string
	if c.worker != nil {
		// A worker that outlives its command, as one in a container does, finds the next round at the same address. One that
		// hangs must not.
		if c.worker.alive.Err() == nil {
			address = c.worker.address
		}
		if err := errors.Join(context.Cause(ctx), c.worker.stop()); err != nil {
			return err
		}
	}
	if c.worker, err = c.start(address); err == nil {
		c.sdk = workersdk.Of(c.worker.userAgent)
	}
	return err
}

// together replays instances until the worker is lost. It returns the indexes of those that it could not finish, and of
// those that have failed while some replay lacked the app's data.
func (c *checker) together(ctx context.Context) (suspects []int, err error) {
	if err := c.revive(ctx); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for range atOnce {
		group.Go(func() error {
			for i := int(c.next.Add(1)) - 1; i < len(c.due) && ctx.Err() == nil; i = int(c.next.Add(1)) - 1 {
				n := c.due[i]
				before, missed := c.outcomes[n], c.reads.lastMiss.Load()
				lost, err := c.replay(ctx, n)
				unexplained := c.outcomes[n].blamesCode() && c.reads.lastMiss.Load() != missed
				if lost != nil || unexplained {
					c.outcomes[n] = before
					mu.Lock()
					suspects = append(suspects, n)
					mu.Unlock()
				}
				if lost != nil || err != nil {
					return err
				}
				if !unexplained {
					c.done.Add(1)
				}
			}
			return nil
		})
	}
	err = group.Wait()
	return suspects, err
}

// alone replays one instance, and blames it if the worker is lost, unless it has lacked the app's data.
func (c *checker) alone(ctx context.Context, n int) error {
	defer c.done.Add(1)
	if err := c.revive(ctx); err != nil {
		return err
	}
	missed := c.reads.lastMiss.Load()
	defer func() {
		if m := c.reads.lastMiss.Load(); m != missed && c.outcomes[n].blamesCode() {
			c.outcomes[n] = c.outcomes[n].excusedBy(m, c.instances[n].Name)
		}
	}()
	lost, err := c.replay(ctx, n)
	if lost == nil || ctx.Err() != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	m := replay.Mismatch{Cause: crash, Workflow: c.instances[n].Name, Detail: "disconnects"}
	if errors.Is(lost, errHangs) {
		m.Cause, m.Detail = hang, fmt.Sprintf("does not respond within %s", c.TurnTimeout)
	} else if code, exited := c.worker.exitCode(); exited {
		m.Detail = fmt.Sprintf("exits with code %d", code)
	}
	err = c.worker.stop()
	c.outcomes[n] = outcome{mismatch: m, output: c.worker.output.Lines()}
	return err
}
