package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const turnsTitle, rateTitle, manyKeysTitle = "sharing by key in turns", "sharing by key under a rate", "sharing by key among many"

const (
	// backlog is the number of activities that wait, and sharedSlots the concurrency limit for which they do.
	backlog, sharedSlots = 10_000, 4
	// activityRate is in starts a second.
	activityRate = 100

	turnsGoal                    = 2 // activities for each slot
	peakRateGoal, meanRateGoal   = 105, 95
	manyKeysGoal                 = 1.5
	bigTenant, smallTenant, late = "big", "small", "late"
)

// ingestion is an app whose instances each run one activity. Its workers run in this process, and note all starts.
type ingestion struct {
	*workflowHost
	client *client.TaskHubGrpcClient
	// open ends the activities, which then still take the time in work.
	open chan struct{}
	work atomic.Int64

	mu     sync.Mutex
	starts []activityStart
}

type activityStart struct {
	at   time.Time
	name string
}

// document is the input of an instance. The name only tells its start from others.
type document struct {
	Tenant string `json:"tenant"`
	Name   string `json:"name,omitempty"`
}

func (b *bench) measureSharing(ctx context.Context, r *report) error {
	for _, part := range []struct {
		title   string
		measure func(context.Context) (row []string, _ error)
	}{{turnsTitle, b.measureTurns}, {rateTitle, b.measureRate}, {manyKeysTitle, b.measureManyKeys}} {
		if !b.only.MatchString(part.title) {
			continue
		}
		fmt.Fprintln(b.progress, part.title)
		row, err := part.measure(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", part.title, err)
		}
		r.workflows = append(r.workflows, row)
	}
	return nil
}

func (b *bench) newIngestion(ctx context.Context, title, limits string) (*ingestion, error) {
	h, err := b.configuredHost(ctx, title, "{keys: [{name: ingest, key: input.tenant}], activityConcurrencyLimits: ["+limits+"]}")
	if err != nil {
		return nil, err
	}
	h.worker.stop()
	t := &ingestion{workflowHost: h, open: make(chan struct{})}
	t.client, err = t.connect(ctx, h.sidecar)
	return t, err
}

// connect gives a sidecar a worker, and returns once an instance can start there.
func (t *ingestion) connect(ctx context.Context, sidecar *process) (*client.TaskHubGrpcClient, error) {
	registry := task.NewTaskRegistry()
	conn, err := flows.Dial(sidecar.grpc)
	err = errors.Join(err, registry.AddActivityN("embed", t.embed), registry.AddWorkflowN("ingest", func(c *task.WorkflowContext) (any, error) {
		var d document
		if err := c.GetInput(&d); err != nil || d.Tenant == "" {
			return nil, err
		}
		return nil, c.CallActivity("embed", task.WithActivityInput(d.Name)).Await(nil)
	}))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	c := client.NewTaskHubGrpcClient(conn, telemetry.ForDriver(telemetry.Discard()))
	if err := c.StartWorkItemListener(ctx, registry); err != nil {
		return nil, err
	}
	return c, sidecar.wait(ctx, func(ctx context.Context) bool {
		_, err := c.ScheduleNewWorkflow(ctx, "ingest", api.WithInput(document{}))
		return err == nil
	})
}

func (t *ingestion) embed(c task.ActivityContext) (any, error) {
	var name string
	err := c.GetInput(&name)
	t.mu.Lock()
	t.starts = append(t.starts, activityStart{time.Now(), name})
	t.mu.Unlock()
	<-t.open
	time.Sleep(time.Duration(t.work.Load()))
	return nil, err
}

// started returns the starts so far. The caller must not change them.
func (t *ingestion) started() []activityStart {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clip(t.starts)
}

// upload starts n instances, 32 at once.
func (t *ingestion) upload(ctx context.Context, n int, documentOf func(i int) document) error {
	starts, ctx := errgroup.WithContext(ctx)
	starts.SetLimit(32)
	for i := range n {
		starts.Go(func() error {
			_, err := t.client.ScheduleNewWorkflow(ctx, "ingest", api.WithInput(documentOf(i)))
			return err
		})
	}
	return starts.Wait()
}

func ofBigTenant(int) document { return document{Tenant: bigTenant} }

// await polls the starts.
func (t *ingestion) await(ctx context.Context, done func([]activityStart) bool) error {
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	for !done(t.started()) {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// overtaken starts an instance, and returns how many other activities start before its own.
func (t *ingestion) overtaken(ctx context.Context, d document) (others int, err error) {
	if err := t.upload(ctx, 1, func(int) document { return d }); err != nil {
		return 0, err
	}
	// A start returns after the first turn, so the activity waits from now on.
	since := len(t.started())
	err = t.await(ctx, func(all []activityStart) bool {
		others = slices.IndexFunc(all, func(s activityStart) bool { return s.name == d.Name })
		return others >= 0
	})
	return max(others-since, 0), err
}

// measureTurns has an activity with the key of the backlog as its baseline.
func (b *bench) measureTurns(ctx context.Context) ([]string, error) {
	const tries = 20
	t, err := b.newIngestion(ctx, turnsTitle, fmt.Sprintf("{name: embed, maxConcurrent: %d}", sharedSlots))
	if err != nil {
		return nil, err
	}
	if err := t.upload(ctx, backlog+tries*sharedSlots*turnsGoal, ofBigTenant); err != nil {
		return nil, err
	}
	t.work.Store(int64(50 * time.Millisecond))
	close(t.open)
	most := 0
	for i := range tries {
		others, err := t.overtaken(ctx, document{smallTenant, strconv.Itoa(i)})
		if err != nil {
			return nil, err
		}
		most = max(most, others)
	}
	t.work.Store(0)
	baseline, err := t.overtaken(ctx, document{bigTenant, late})
	return []string{
		fmt.Sprintf("an activity behind %d of another key, with %d slots", backlog, sharedSlots),
		fmt.Sprintf("at most %d start before it in %d tries; %d with the same key", most, tries, baseline),
		fmt.Sprintf("≤ %d for each slot: %s", turnsGoal, met(most <= turnsGoal*sharedSlots)),
	}, err
}

// measureRate has an app without the rate as its baseline.
func (b *bench) measureRate(ctx context.Context) ([]string, error) {
	const killAfter, measured = 5 * time.Second, 20 * time.Second
	run := func(title, limits string, instances int) (*ingestion, *process, error) {
		t, err := b.newIngestion(ctx, title, limits)
		var replica *process
		for i := 0; i < 2 && err == nil; i++ {
			if replica, err = t.addSidecar(); err == nil {
				_, err = t.connect(ctx, replica)
			}
		}
		if err != nil {
			return nil, nil, err
		}
		close(t.open)
		return t, replica, t.upload(ctx, instances, ofBigTenant)
	}
	unlimited, _, err := run(rateTitle+" baseline", "", 10*activityRate)
	if err != nil {
		return nil, err
	}
	t, replica, err := run(rateTitle, fmt.Sprintf("{name: embed, rate: %d/1s}", activityRate), 40*activityRate)
	if err != nil {
		return nil, err
	}
	before := len(t.started())
	time.Sleep(killAfter)
	err = replica.cmd.Process.Kill()
	time.Sleep(measured - killAfter)
	starts := t.started()
	peak, mean := busiestSecond(starts), float64(len(starts)-before)/measured.Seconds()
	t.sidecar.stop()
	return []string{
		fmt.Sprintf("a rate of %d a second on three replicas, with one killed", activityRate),
		fmt.Sprintf("at most %d in a second, %.1f on average; %d without the rate", peak, mean, busiestSecond(unlimited.started())),
		fmt.Sprintf("≤ %d, ≥ %d: %s", peakRateGoal, meanRateGoal, met(peak <= peakRateGoal && mean >= meanRateGoal)),
	}, err
}

// busiestSecond returns the most starts in any span of a second.
func busiestSecond(starts []activityStart) (most int) {
	first := 0
	for last, s := range starts {
		for s.at.Sub(starts[first].at) >= time.Second {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}

// measureManyKeys starts the backlog and lets it run, first with one key. The limit for each key never holds work back.
func (b *bench) measureManyKeys(ctx context.Context) ([]string, error) {
	var cpu [2]time.Duration
	var peak [2]memory
	for i, keys := range []int{1, backlog} {
		t, err := b.newIngestion(ctx, fmt.Sprint(manyKeysTitle, " ", keys), fmt.Sprintf("{name: embed, maxConcurrent: %d, perKey: {maxConcurrent: 100}}", sharedSlots))
		if err != nil {
			return nil, err
		}
		peak[i], err = t.sidecar.peakUntil(ctx, func(ctx context.Context) error {
			err := t.upload(ctx, backlog, func(i int) document { return document{Tenant: fmt.Sprintf("tenant-%05d", i%keys)} })
			close(t.open)
			return errors.Join(err, t.await(ctx, func(all []activityStart) bool { return len(all) >= backlog }))
		})
		if err == nil {
			cpu[i], err = totalCPU(t.services.and(t.sidecar))
		}
		if err != nil {
			return nil, err
		}
	}
	moreCPU, moreMemory := float64(cpu[1])/float64(cpu[0]), float64(peak[1])/float64(peak[0])
	return []string{
		fmt.Sprintf("%d keys with one waiting activity each", backlog),
		fmt.Sprintf("%.1f s of CPU and %s: %.2f × and %.2f × those for one key", cpu[1].Seconds(), peak[1].megabytes(), moreCPU, moreMemory),
		fmt.Sprintf("≤ %.1f ×: %s", manyKeysGoal, met(max(moreCPU, moreMemory) <= manyKeysGoal)),
	}, nil
}
