package main

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

var holdingInstances = flag.Int("holding", 10_000, "the number of instances that hold an activity in the Holds benchmark")

// BenchmarkHolds compares a step beside instances that hold an activity with a step of the previous release, beside as many
// instances that only wait. The builds take turns.
func BenchmarkHolds(b *testing.B) {
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		var steps [2]subject
		for i, run := range runs {
			run.turn = 100 * time.Millisecond
			h, err := run.workflowHost(ctx, "holds", redisStore)
			require.NoError(b, err)
			h.fillWithOrders(ctx, b, run, i == 0)
			steps[i] = subject{title: "step", connect: h.chain(shortChain), steps: shortChain, measured: []*process{h.sidecar}}
		}
		cpu, rates, err := runs[0].inTurns(ctx, steps, 1)
		require.NoError(b, err)
		reportCosts(b, "µs", 1e6/rates[0], 1e6/rates[1])
		reportCosts(b, "µs-CPU", cpu[0], cpu[1])
	})
}

// fillWithOrders leaves instances that wait for an event. With holds, each has been retried, and holds its failed notification.
func (h *workflowHost) fillWithOrders(ctx context.Context, b *testing.B, run *bench, holds bool) {
	b.Helper()
	n := *holdingInstances
	var isDown atomic.Bool
	var notified, waiting atomic.Int64
	isDown.Store(holds)
	counting := func(successes *atomic.Int64) task.Activity {
		return func(task.ActivityContext) (any, error) {
			if isDown.Load() {
				return nil, errors.New("the service is down")
			}
			return successes.Add(1), nil
		}
	}
	registry, err := flows.Registry()
	require.NoError(b, err)
	require.NoError(b, errors.Join(
		registry.AddWorkflowN("order", orderWithNotification), registry.AddActivityN("notify", counting(&notified)),
		registry.AddActivityN("charge", counting(&waiting)), registry.AddActivityN("reserve", func(task.ActivityContext) (any, error) { return true, nil }),
	))
	h.replaceWorker(ctx, b, registry)
	start := func(ctx context.Context) error {
		starts, ctx := errgroup.WithContext(ctx)
		starts.SetLimit(32)
		for range n {
			starts.Go(func() error {
				_, err := h.hub.StartInstance(ctx, &protos.CreateInstanceRequest{InstanceId: instanceID(h.started.Add(1)), Name: "order"})
				return err
			})
		}
		return starts.Wait()
	}
	wantNotified := n
	if holds {
		h.timePhase(ctx, b, "FAILED", n, start)
		isDown.Store(false)
		wantNotified = 0
		start = func(ctx context.Context) error {
			return run.onAll(ctx, filepath.Join(*currentPrograms, "dapr"), h.appID, []string{"retry", "--all"}, "Retrying workflow instance", n)
		}
	}
	h.timePhase(ctx, b, "RUNNING", n, start)
	require.Eventually(b, func() bool { return waiting.Load() >= int64(n) }, 10*time.Minute, 100*time.Millisecond)
	time.Sleep(10 * time.Second) // The last turns end, and the instances leave the memory.
	require.EqualValues(b, wantNotified, notified.Load())
}

func orderWithNotification(c *task.WorkflowContext) (any, error) {
	c.CallActivity("notify")
	for _, name := range []string{"reserve", "charge"} {
		if err := c.CallActivity(name).Await(nil); err != nil {
			return nil, err
		}
	}
	return nil, c.WaitForSingleEvent("delivered", -1).Await(nil)
}
