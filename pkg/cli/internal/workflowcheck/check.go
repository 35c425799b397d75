package workflowcheck

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/testworld"
	"github.com/hyperdapr/dapr/pkg/internal/replay"
	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// progressEvery is the time between two reports of progress.
const progressEvery = 2 * time.Second

// Options describes a check.
type Options struct {
	// StartTimeout limits each start of the command, and TurnTimeout each answer of its worker.
	StartTimeout, TurnTimeout time.Duration
	// Progress gets the number of finished instances while the check runs.
	Progress func(done int)
}

// Run replays all instances of a source against the command that launch starts. sidecar is the address of its sidecar.
//
// It replays several instances at once. If the worker hangs or crashes, it replays each of these alone, and starts the
// command again as often as that takes. So only an instance that stops the worker by itself has such a finding.
func Run(ctx context.Context, s Source, sidecar string, launch testworld.Launch, o Options) (_ Report, err error) {
	conn, err := grpc.NewClient("passthrough:///"+sidecar, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return Report{}, err
	}
	defer conn.Close()
	c := &checker{Options: o, instances: s.Instances, outcomes: make([]outcome, len(s.Instances))}
	c.start = func() (*worker, error) { return startWorker(ctx, conn, launch, o.StartTimeout) }
	defer func() {
		if c.worker != nil {
			err = errors.Join(err, c.worker.stop())
		}
	}()
	defer c.showProgress()()

	for int(c.next.Load()) < len(c.instances) {
		suspects, err := c.together(ctx)
		if err != nil {
			return Report{}, err
		}
		for _, n := range suspects {
			if err := c.alone(ctx, n); err != nil {
				return Report{}, err
			}
		}
	}
	return newReport(s, c.outcomes, c.sdk), context.Cause(ctx)
}

type checker struct {
	Options
	instances []Instance
	outcomes  []outcome
	// next is the index of the first instance that no replay has taken.
	next, done atomic.Int64

	start func() (*worker, error)
	// worker is the last start of the command, or nil.
	worker *worker
	sdk    string
}

// outcome is the result of one instance. Its zero value is a pass.
type outcome struct {
	mismatch replay.Mismatch
	// output is the end of the output of a worker that has hung or crashed.
	output []string
	// purged says that the instance has gone since it was listed.
	purged bool
}

func (c *checker) showProgress() (stop func()) {
	var running sync.WaitGroup
	stopped := make(chan struct{})
	running.Go(func() {
		for tick := time.Tick(progressEvery); ; {
			select {
			case <-tick:
				c.Progress(int(c.done.Load()))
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
func (c *checker) revive(ctx context.Context) (err error) {
	if c.worker != nil {
		if c.worker.alive.Err() == nil {
			return nil
		}
		if err := errors.Join(context.Cause(ctx), c.worker.stop()); err != nil {
			return err
		}
	}
	if c.worker, err = c.start(); err == nil {
		c.sdk = sdkOf(c.worker.userAgent)
	}
	return err
}

// together replays instances until the worker is lost. It returns the indexes of those that it could not finish.
func (c *checker) together(ctx context.Context) (suspects []int, err error) {
	if err := c.revive(ctx); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for range atOnce {
		group.Go(func() error {
			for n := int(c.next.Add(1)) - 1; n < len(c.instances) && ctx.Err() == nil; n = int(c.next.Add(1)) - 1 {
				lost, err := c.replay(ctx, n)
				if lost != nil {
					mu.Lock()
					suspects = append(suspects, n)
					mu.Unlock()
				}
				if lost != nil || err != nil {
					return err
				}
				c.done.Add(1)
			}
			return nil
		})
	}
	err = group.Wait()
	return suspects, err
}

// alone replays one instance, and blames it if the worker is lost.
func (c *checker) alone(ctx context.Context, n int) error {
	defer c.done.Add(1)
	if err := c.revive(ctx); err != nil {
		return err
	}
	lost, err := c.replay(ctx, n)
	if lost == nil || ctx.Err() != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	m := replay.Mismatch{Cause: crash, Workflow: c.instances[n].Name, Detail: "disconnects"}
	if errors.Is(lost, errHangs) {
		m.Cause, m.Detail = hang, fmt.Sprintf("does not answer within %s", c.TurnTimeout)
	} else if code, exited := c.worker.exitCode(); exited {
		m.Detail = fmt.Sprintf("exits with code %d", code)
	}
	err = c.worker.stop()
	c.outcomes[n] = outcome{mismatch: m, output: c.worker.output.lines()}
	return err
}

// replay sets the outcome of an instance, unless the worker is lost.
func (c *checker) replay(ctx context.Context, n int) (lost, err error) {
	i := c.instances[n]
	h, err := i.Read(ctx)
	switch code := sidecarapi.ErrorCode(err); {
	case code == workflowapi.CodeNotFound:
		c.outcomes[n].purged = true
		return nil, nil
	case code != "":
		c.outcomes[n].mismatch = replay.Mismatch{Cause: unreadable, Workflow: i.Name, Detail: code}
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("instance %q: %w", i.ID, err)
	}
	execution := workflowhistory.ProgressOf(h.Events).Started.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()
	for _, point := range replay.Checkpoints(h.Events) {
		answer, lost := c.worker.ask(&protos.WorkflowRequest{
			InstanceId: i.ID, ExecutionId: execution, PastEvents: point.Past, NewEvents: point.New, PropagatedHistory: h.Propagated,
		}, c.TurnTimeout)
		if lost != nil {
			return lost, nil
		}
		if m := point.Compare(answer); m != nil {
			c.outcomes[n].mismatch = *m
			break
		}
	}
	return nil, nil
}
