package outbound_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// fire runs count handlers that are due together in one window, as the sidecar does with reminders.
func (d *database) fire(ctx context.Context, count int, handler func(context.Context) error) []result {
	window := d.load.NewWindow()
	return offer(ctx, count, 0, func(ctx context.Context) error {
		return window.Run(ctx, context.Canceled, func() error {
			overload := d.load.Watch()
			if handler(ctx) != nil {
				return overload.Excuse(errors.New("the app responds with 500"))
			}
			return nil
		})
	})
}

func TestHandlersSlowDownToWhatTheStoreCarries(t *testing.T) {
	for name, c := range map[string]struct {
		declared, saves int
		thinks          time.Duration
	}{
		"one save each":           {declared: 4, saves: 1},
		"ten saves each":          {declared: 4, saves: 10},
		"slow handlers that save": {declared: 4, saves: 1, thinks: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDatabase(c.declared)
				var group sync.WaitGroup
				defer group.Wait()
				group.Go(func() {
					if c.thinks > 0 { // the window learns only from the first saves that these handlers need the store
						time.Sleep(20 * time.Second)
						assert.NoError(t, d.save(t.Context()), "this one waits behind the first saves")
						time.Sleep(20 * time.Second)
					}
					for _, r := range offer(t.Context(), 50, time.Second, d.save) {
						assert.NoError(t, r.err)
						assert.Less(t, r.took, 1500*time.Millisecond, "an unrelated request after %s", r.sent)
					}
				})
				start := time.Now()
				results := d.fire(t.Context(), 3000/c.saves, func(ctx context.Context) (err error) {
					time.Sleep(c.thinks)
					for i := 0; i < c.saves && err == nil; i++ {
						err = d.save(ctx)
					}
					return err
				})
				assert.Len(t, results, successes(results))
				// A window sees the effect of its size only when the handlers save, so it follows slow ones less closely.
				assert.Less(t, time.Since(start), 90*time.Second+15*c.thinks, "the store needs 76 s")
			})
		})
	}
}

// The calls wait in the server, so only their duration shows its capacity before they time out.
func TestHandlersSlowDownBeforeAServerWithoutALimitTimesOut(t *testing.T) {
	for _, duration := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond, 200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatabase(0)
			d.duration.Store(int64(duration))
			start := time.Now()
			assert.Equal(t, 3000, successes(d.fire(t.Context(), 3000, d.save)), duration)
			assert.EqualValues(t, 3000, d.begun.Load(), duration)
			assert.Less(t, time.Since(start), 3000*duration/4*12/10, duration)
		})
	}
}

// The model takes any number of calls, at first in half a second and then in three.
func TestASlowerServerDelaysNoHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newComponent("bindings.http", 0)
		d.declareTimeout(t, time.Minute)
		var busy sync.WaitGroup
		defer busy.Wait()
		busy.Go(func() { // Later, the requests for another component wait.
			time.Sleep(30 * time.Second)
			store := newDatabase(4)
			store.load = d.load
			store.target = outbound.ToComponent(d.rules, resource.ResolvedComponent{Name: "carts", Type: "state.redis"}, true, nil).WithDriver(store)
			defer store.keepBusy(t.Context(), 40)()
			time.Sleep(30 * time.Second)
		})
		window, began := d.load.NewWindow(), time.Now()
		results := offer(t.Context(), 1200, 50*time.Millisecond, func(ctx context.Context) error {
			return window.Run(ctx, context.Canceled, func() error {
				if time.Since(began) < 4*time.Second {
					return d.takes(ctx, 500*time.Millisecond)
				}
				return d.takes(ctx, 3*time.Second)
			})
		})
		for _, r := range results {
			require.Less(t, r.took, 4500*time.Millisecond, "after %s", r.sent)
		}
	})
}

func TestHandlersThatPileUpSlowlyArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		d.duration.Store(int64(2 * time.Second)) // two saves a second, while three handlers become due
		window := d.load.NewWindow()
		offer(t.Context(), 200, time.Second/3, func(ctx context.Context) error {
			return window.Run(ctx, context.Canceled, func() error {
				assert.NoError(t, d.save(ctx))
				return nil
			})
		})
	})
}

func TestTimeoutPolicyThrottlesNoHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newComponent("bindings.http", 0)
		d.declareTimeout(t, 5*time.Second)
		var number atomic.Int64
		start := time.Now()
		assert.Equal(t, 1000, successes(d.fire(t.Context(), 1000, func(ctx context.Context) error {
			return d.takes(ctx, time.Duration(1+number.Add(1)%4)*time.Second)
		})))
		assert.Less(t, time.Since(start), 20*time.Second, "32 at a time would take 78 s")
	})
}

func TestSlowHandlersWithoutAStoreAllRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, r := range newDatabase(4).fire(t.Context(), 3000, func(context.Context) error {
			time.Sleep(time.Minute)
			return nil
		}) {
			require.Less(t, r.took, time.Minute+6*time.Second, "512 more begin each second")
		}
	})
}

func TestHandlersOutlastAnOverloadOfTheAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() { offer(t.Context(), 12000, 10*time.Millisecond, d.save) })
		time.Sleep(50 * time.Second)
		var attempts atomic.Int64
		assert.Equal(t, 200, successes(d.fire(t.Context(), 200, func(ctx context.Context) error {
			attempts.Add(1)
			return d.save(ctx)
		})), "a refused save uses up no retry")
		assert.Greater(t, attempts.Load(), int64(200))
	})
}

func TestBusyComponentNeitherSlowsNorRepeatsUnrelatedHandlers(t *testing.T) {
	for _, typ := range []string{"state.postgresql", "bindings.postgresql"} {
		synctest.Test(t, func(t *testing.T) {
			d := newComponent(typ, 4)
			defer d.keepBusy(t.Context(), 400)()
			time.Sleep(20 * time.Second)
			for _, r := range d.fire(t.Context(), 500, func(context.Context) error {
				time.Sleep(time.Minute)
				return errors.New("no such customer")
			}) {
				require.LessOrEqual(t, r.took, time.Minute+2*time.Second, typ)
			}
		})
	}
}

func TestUnrelatedHandlersKeepTheirPaceWhenAComponentGetsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() {
			time.Sleep(30 * time.Second)
			defer d.keepBusy(t.Context(), 80)()
			time.Sleep(2 * time.Minute)
		})
		window := d.load.NewWindow()
		var number atomic.Int64
		for _, r := range offer(t.Context(), 3000, 50*time.Millisecond, func(ctx context.Context) error {
			return window.Run(ctx, context.Canceled, func() error {
				time.Sleep(time.Duration(1+number.Add(1)%9) * time.Second)
				return nil
			})
		}) {
			require.Less(t, r.took, 11*time.Second)
		}
	})
}

func TestHandlerThatCausesItsOwnRefusalIsNotRepeatedWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		runs := 0
		err := d.fire(ctx, 1, func(ctx context.Context) error {
			runs++
			return d.load.NewRequest(ctx).End(new(admission.BusyError))
		})[0].err
		require.EqualError(t, err, "the app responds with 500")
		require.NotErrorIs(t, err, admission.ErrOverloaded, "the failure policy applies")
		assert.Equal(t, 6, runs)
	})
}

func TestFailureWithoutOverloadCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		results := d.fire(t.Context(), 500, func(ctx context.Context) error { return errors.Join(d.save(ctx), errors.New("no such customer")) })
		assert.Zero(t, successes(results))
		assert.EqualValues(t, 500, d.begun.Load())
	})
}
