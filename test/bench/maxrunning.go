package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const maxRunningTitle = "maxRunning"

const (
	// shortQueue is the length of the baseline's queue, and the number of samples.
	shortQueue = 100
	// longQueueGoal is a multiple of the cost in the short queue, and releaseGoal a multiple of a step.
	longQueueGoal = 1.5
	releaseGoal   = 3
	// idleNoise is the share of a core by which two idle sidecars differ.
	idleNoise = 0.002
	// queueRest lets a sidecar finish the writes that follow a start or a release.
	queueRest = 20 * time.Millisecond
)

// limitedHost runs one instance at a time, and has the samples of its queue.
type limitedHost struct {
	*workflowHost
	// holder is the number in the ID of the running instance.
	holder                int64
	starts, releases, cpu []time.Duration
	idle                  float64
}

// measureMaxRunning compares a long queue with a short one, and a release with a step. The three sidecars take turns.
func (b *bench) measureMaxRunning(ctx context.Context, r *report) error {
	if !b.only.MatchString(maxRunningTitle) || b.isDapr() {
		return nil
	}
	plain, err := b.workflowHost(ctx, maxRunningTitle, redisStore)
	if err != nil {
		return err
	}
	short, err := b.limitedHost(ctx, "short", shortQueue)
	if err != nil {
		return err
	}
	long, err := b.limitedHost(ctx, "long", b.waiting)
	if err != nil {
		return err
	}
	var steps []time.Duration
	for range shortQueue {
		step, err := plain.timeStep(ctx)
		if err != nil {
			return plain.sidecar.failed(maxRunningTitle, err)
		}
		steps = append(steps, step)
		for _, h := range []*limitedHost{short, long} {
			if err := h.sample(ctx); err != nil {
				return h.sidecar.failed(maxRunningTitle, err)
			}
		}
	}
	for _, h := range []*limitedHost{short, long} {
		if h.idle, err = h.idleShare(); err != nil {
			return err
		}
	}

	title := fmt.Sprintf("%d instances behind maxRunning: ", b.waiting)
	add := func(what string, samples, baseline []time.Duration, of string, goal float64) {
		ratio := float64(median(samples)) / float64(median(baseline))
		r.workflows = append(r.workflows, []string{
			title + what, fmt.Sprintf("%s, %.2f × the %s %s", micros(median(samples)), ratio, micros(median(baseline)), of), fmt.Sprintf("≤ %g ×: %s", goal, met(ratio <= goal)),
		})
	}
	among := fmt.Sprint("among ", shortQueue)
	add("a start", long.starts, short.starts, among, longQueueGoal)
	add("a release", long.releases, short.releases, among, longQueueGoal)
	add("CPU time of both", long.cpu, short.cpu, among, longQueueGoal)
	add("from an end to the next first step", long.releases, steps, "of a step", releaseGoal)
	r.workflows = append(r.workflows, []string{
		title + "idle", fmt.Sprintf("%.2f %% of a core; %.2f %% %s", 100*long.idle, 100*short.idle, among),
		fmt.Sprintf("≤ %.1f %% more: %s", 100*idleNoise, met(long.idle <= short.idle+idleNoise)),
	})
	return nil
}

var awaitsRelease = flows.Plan{{Event: "release"}}

// limitedHost returns a host at which some instances wait.
func (b *bench) limitedHost(ctx context.Context, name string, waiting int) (*limitedHost, error) {
	fmt.Fprintf(b.progress, "%s: %d instances\n", maxRunningTitle, waiting)
	host, err := b.configuredHost(ctx, maxRunningTitle+" "+name, "{workflowConcurrencyLimits: [{name: "+flows.Name+", maxRunning: 1}]}")
	if err != nil {
		return nil, err
	}
	h := &limitedHost{workflowHost: host, holder: host.started.Load() + 1}
	// The instances that the samples release start one by one, so that their order is known.
	for range shortQueue + 1 {
		if _, err := h.start(ctx, awaitsRelease); err != nil {
			return nil, err
		}
	}
	return h, h.startMany(ctx, waiting-shortQueue, awaitsRelease)
}

// timeStep returns the mean time of a step in a short chain.
func (h *workflowHost) timeStep(ctx context.Context) (time.Duration, error) {
	id, err := h.start(ctx, flows.Plan{{Chain: shortChain}})
	if err != nil {
		return 0, err
	}
	res, err := h.hub.WaitForInstanceCompletion(ctx, &protos.GetInstanceRequest{InstanceId: id})
	s := res.GetWorkflowState()
	return s.GetCompletedTimestamp().AsTime().Sub(s.GetStartedAt().AsTime()) / shortChain, err
}

// sample starts one instance and ends the holder, so the queue keeps its length.
func (h *limitedHost) sample(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	measured := append(h.services.and(h.sidecar), h.redis)
	before, err := totalCPU(measured)
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err := h.start(ctx, awaitsRelease); err != nil {
		return err
	}
	h.starts = append(h.starts, time.Since(began))
	time.Sleep(queueRest)

	if _, err := h.hub.RaiseEvent(ctx, &protos.RaiseEventRequest{InstanceId: instanceID(h.holder), Name: "release", Input: wrapperspb.String("{}")}); err != nil {
		return err
	}
	ended, err := h.lastEventWith(ctx, protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED)
	if err != nil {
		return err
	}
	h.holder++
	firstStep, err := h.lastEventWith(ctx, protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING)
	if err != nil {
		return err
	}
	h.releases = append(h.releases, firstStep.Sub(ended))
	after, err := totalCPU(measured)
	h.cpu = append(h.cpu, after-before)
	return err
}

func instanceID(n int64) string { return "order-" + strconv.FormatInt(n, 10) }

// lastEventWith returns the time of the holder's last event, once the holder has a status. It polls, because a wait would
// load the instance before its release does.
func (h *limitedHost) lastEventWith(ctx context.Context, status protos.OrchestrationStatus) (time.Time, error) {
	for backoff.Sleep(ctx, queueRest) {
		res, err := h.hub.GetInstance(ctx, &protos.GetInstanceRequest{InstanceId: instanceID(h.holder)})
		if s := res.GetWorkflowState(); err != nil || s.GetWorkflowStatus() == status {
			return s.GetLastUpdatedTimestamp().AsTime(), err
		}
	}
	return time.Time{}, fmt.Errorf("wait until %s is %s: %w", instanceID(h.holder), status, ctx.Err())
}
