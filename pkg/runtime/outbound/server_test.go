package outbound_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// database is a component whose server works on a fixed number of calls at a time. Like a real server, it finishes a
// call that it has begun, even if the caller has left.
type database struct {
	load     *admission.Load
	rules    *resiliency.Rules
	target   *outbound.Target
	workers  chan struct{}
	declared int

	duration atomic.Int64
	begun    atomic.Int64
}

// newDatabase returns a state store that carries 40 calls a second. Its driver declares the given limit.
func newDatabase(declared int) *database { return newComponent("state.postgresql", declared) }

func newComponent(typ string, declared int) *database {
	d := &database{load: admission.NewLoad(0, telemetry.Discard()), workers: make(chan struct{}, 4), declared: declared}
	d.duration.Store(int64(100 * time.Millisecond))
	d.rules = resiliency.NewRules("", telemetry.NewMetrics("shop"), telemetry.Discard())
	d.rules.Load = d.load
	d.target = outbound.ToComponent(d.rules, resource.ResolvedComponent{Name: "orders", Type: typ}, true, nil).WithDriver(d)
	return d
}

func (d *database) MaxInFlight() int { return d.declared }

// declare applies policies to all targets.
func (d *database) declare(t *testing.T, edit func(*resource.Resiliency)) {
	t.Helper()
	policies := new(resource.Resiliency)
	edit(policies)
	require.NoError(t, d.rules.Apply(t.Context(), &resource.Settings{Resources: []resource.Resource{policies}}))
}

// declareTimeout applies a timeout policy to all targets.
func (d *database) declareTimeout(t *testing.T, timeout time.Duration) {
	t.Helper()
	d.declare(t, func(r *resource.Resiliency) {
		r.Spec.Policies.Timeouts = map[string]resource.Duration{"DefaultTimeoutPolicy": resource.Duration(timeout)}
	})
}

// takes is a request whose call needs some time, however many others there are.
func (d *database) takes(ctx context.Context, duration time.Duration) error {
	return d.takesFromItsStart(ctx, func() time.Duration { return duration })
}

// takesFromItsStart is takes for a duration that depends on when the call leaves the queue.
func (d *database) takesFromItsStart(ctx context.Context, duration func() time.Duration) error {
	request := d.load.NewRequest(ctx)
	return request.End(outbound.Do(request, d.target, 0, func(ctx context.Context) error {
		backoff.Sleep(ctx, duration())
		return ctx.Err()
	}))
}

// keepBusy lets each caller save again and again until stop is called, which returns the number of failures.
func (d *database) keepBusy(ctx context.Context, callers int) (stop func() int64) {
	var stopped atomic.Bool
	var failures atomic.Int64
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for !stopped.Load() {
				if d.save(ctx) != nil {
					failures.Add(1)
				}
			}
		})
	}
	return func() int64 {
		stopped.Store(true)
		group.Wait()
		return failures.Load()
	}
}

// call makes one call. Unless ctx belongs to a request, the call is stored work.
func (d *database) call(ctx context.Context) error {
	return outbound.Do(ctx, d.target, 0, func(ctx context.Context) error {
		select {
		case d.workers <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		d.begun.Add(1)
		done := make(chan struct{})
		time.AfterFunc(time.Duration(d.duration.Load()), func() {
			<-d.workers
			close(done)
		})
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// save is a request of the API with one call.
func (d *database) save(ctx context.Context) error {
	request := d.load.NewRequest(ctx)
	return request.End(d.call(request))
}

type result struct {
	sent, took time.Duration
	err        error
}

// offer starts a request after each interval, whether or not the earlier ones have ended.
func offer(ctx context.Context, count int, interval time.Duration, request func(context.Context) error) []result {
	results, start := make([]result, count), time.Now()
	var group sync.WaitGroup
	for i := range results {
		group.Go(func() {
			sent := time.Now()
			err := request(ctx)
			results[i] = result{sent.Sub(start), time.Since(sent), err}
		})
		time.Sleep(interval)
	}
	group.Wait()
	return results
}

func successes(results []result) (n int) {
	for _, r := range results {
		if r.err == nil {
			n++
		}
	}
	return n
}
