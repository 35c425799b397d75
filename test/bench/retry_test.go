package main

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

var (
	retriedInstances = flag.Int("retried", 10_000, "the number of failed instances in the RetryAll benchmark")
	fanOutSize       = flag.Int("fan-out", 10_000, "the number of activities in a fan-out of the Engine benchmark")
	fanOutRounds     = flag.Int("fan-outs", 5, "how many fan-outs the Engine benchmark runs with each build")
)

// BenchmarkRetryAll compares "dapr workflow retry --all" on a distant PostgreSQL with the starts of the same instances.
// In both phases, each instance runs one activity and ends.
func BenchmarkRetryAll(b *testing.B) {
	withBuild(b, *currentPrograms, func(ctx context.Context, run *bench) {
		n := *retriedInstances
		store := newCabledStore(ctx, b, run, postgresStore)
		h := store.workflowHost(ctx, b, run, "shop", "{}")
		var repaired atomic.Bool
		var charges atomic.Int64
		registry := task.NewTaskRegistry()
		require.NoError(b, registry.AddWorkflowN(flows.Name, func(c *task.WorkflowContext) (any, error) { return nil, c.CallActivity("charge").Await(nil) }))
		require.NoError(b, registry.AddActivityN("charge", func(task.ActivityContext) (any, error) {
			if !repaired.Load() {
				return nil, errors.New("the bank is down")
			}
			return charges.Add(1), nil
		}))
		h.replaceWorker(ctx, b, registry)
		completed := h.completedInstances(ctx, b)
		store.cable.SetDelay(serverDelay)

		starts := h.timePhase(ctx, b, "FAILED", n, func(ctx context.Context) error { return h.startMany(ctx, n, nil) })
		repaired.Store(true)
		retries := h.timePhase(ctx, b, "COMPLETED", completed+n, func(ctx context.Context) error {
			return run.onAll(ctx, filepath.Join(*currentPrograms, "dapr"), h.appID, []string{"retry", "--all"}, "Retrying workflow instance", n)
		})
		require.EqualValues(b, n, charges.Load())
		b.ReportMetric(starts.accepted.Seconds(), "s-starts")
		b.ReportMetric(retries.accepted.Seconds(), "s-retry")
		b.ReportMetric(retries.accepted.Seconds()/starts.accepted.Seconds(), "times(goal:≤2)")
		b.ReportMetric(retries.ended.Seconds()/starts.ended.Seconds(), "times-until-all-end")
		b.ReportMetric(mebi(int64(retries.peak)), "MiB(goal:≤256)")
	})
}

// phaseCost has the times until all requests have returned and until all instances have ended, and the sidecar's memory.
type phaseCost struct {
	accepted, ended time.Duration
	peak            memory
}

// timePhase makes some requests, and waits until a number of instances have a status.
func (h *workflowHost) timePhase(ctx context.Context, b *testing.B, status string, count int, requests func(context.Context) error) (cost phaseCost) {
	b.Helper()
	began := time.Now()
	peak, err := h.sidecar.peakUntil(ctx, func(ctx context.Context) error {
		if err := requests(ctx); err != nil {
			return err
		}
		cost.accepted = time.Since(began)
		for {
			page, err := h.list(ctx, workflowapi.Query{Limit: 1})
			if err != nil || page.Counts[status] == count {
				return err
			}
			backoff.Sleep(ctx, 100*time.Millisecond)
		}
	})
	require.NoError(b, err)
	cost.ended = time.Since(began)
	cost.peak = peak
	return cost
}

// BenchmarkEngine compares a step and a large fan-out on Redis with the previous release. The builds take turns.
func BenchmarkEngine(b *testing.B) {
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		var hosts [2]*workflowHost
		var steps [2]subject
		for i, run := range runs {
			run.turn = 100 * time.Millisecond
			h, err := run.workflowHost(ctx, "engine", redisStore)
			require.NoError(b, err)
			hosts[i] = h
			steps[i] = subject{title: "step", connect: h.chain(shortChain), steps: shortChain, measured: []*process{h.sidecar}}
		}
		b.Run("step", func(b *testing.B) {
			cpu, rates, err := runs[0].inTurns(ctx, steps, 1)
			require.NoError(b, err)
			reportCosts(b, "µs", 1e6/rates[0], 1e6/rates[1])
			reportCosts(b, "µs-CPU", cpu[0], cpu[1])
		})
		b.Run("fan-out", func(b *testing.B) {
			require.Positive(b, *fanOutRounds, "-fan-outs")
			var took, cpu [2][]time.Duration
			for round := range *fanOutRounds {
				for _, i := range []int{round % 2, 1 - round%2} {
					elapsed, used := hosts[i].timeFanOut(ctx, b)
					took[i] = append(took[i], elapsed)
					cpu[i] = append(cpu[i], used)
				}
			}
			reportCosts(b, "ms", millis(median(took[0])), millis(median(took[1])))
			reportCosts(b, "ms-CPU", millis(median(cpu[0])), millis(median(cpu[1])))
		})
	})
}

func (h *workflowHost) timeFanOut(ctx context.Context, b *testing.B) (took, cpu time.Duration) {
	b.Helper()
	run, err := h.follow(flows.Plan{{FanOut: *fanOutSize}})(ctx, 0)
	require.NoError(b, err)
	before, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	began := time.Now()
	require.NoError(b, run())
	took = time.Since(began)
	after, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	return took, after - before
}

func reportCosts(b *testing.B, unit string, current, previous float64) {
	b.Helper()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(current, unit)
	b.ReportMetric(previous, unit+"-previous")
	b.ReportMetric(current/previous, "times-"+unit+"(goal:≤1.05)")
}
