package outbound_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

func TestOverloadDoesNotLowerThroughput(t *testing.T) {
	for _, c := range []struct {
		name             string
		declared         int
		policy, deadline time.Duration
		leavesAfter      time.Duration
	}{
		{name: "the driver knows its limit", declared: 1},
		{name: "the driver declares none"},
		{name: "the server is slower than the pool", declared: 1000},
		{name: "a declared timeout and a breaker", declared: 1, policy: time.Second},
		{name: "callers have deadlines", declared: 1, deadline: time.Second},
		{name: "callers have short deadlines", declared: 1, deadline: 400 * time.Millisecond},
		{name: "callers leave without notice", declared: 1, leavesAfter: 2 * time.Second},
		{name: "callers leave a driver without a limit", leavesAfter: 4900 * time.Millisecond},
		{name: "callers leave a wide pool", declared: 25, leavesAfter: 4900 * time.Millisecond},
		{name: "callers leave soon", declared: 1, leavesAfter: 500 * time.Millisecond},
	} {
		for _, factor := range []int{2, 10} {
			t.Run(fmt.Sprintf("%s, %d times", c.name, factor), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := newDatabase(c.declared)
					if c.policy > 0 {
						d.declare(t, func(r *resource.Resiliency) {
							r.Spec.Policies.Timeouts = map[string]resource.Duration{"DefaultTimeoutPolicy": resource.Duration(c.policy)}
							r.Spec.Policies.CircuitBreakers = map[string]resource.CircuitBreaker{"DefaultCircuitBreakerPolicy": {}}
						})
					}
					const seconds, capacity = 120, 10
					d.workers = make(chan struct{}, 1)
					symptoms := make(chan []symptom.Symptom, 1)
					time.AfterFunc(seconds*time.Second, func() { symptoms <- d.load.Symptoms(t.Context()) })
					results := offer(t.Context(), capacity*seconds*factor, time.Second/time.Duration(capacity*factor), func(ctx context.Context) error {
						ctx, cancel := context.WithCancel(ctx)
						defer cancel()
						if c.leavesAfter > 0 {
							time.AfterFunc(c.leavesAfter, cancel)
						}
						if c.deadline > 0 {
							ctx, cancel = context.WithTimeout(ctx, c.deadline)
							defer cancel()
						}
						return d.save(ctx)
					})
					inTime := 0
					for _, r := range results {
						if r.err == nil && r.sent+r.took <= seconds*time.Second {
							inTime++
						}
						if errors.Is(r.err, admission.ErrBusy) {
							require.Equal(t, http.StatusTooManyRequests, apierror.From(r.err).HTTP)
							require.Equal(t, cmp.Or(c.policy, admission.MaxWait), r.took, "no request is refused early")
						}
						require.NotErrorIs(t, r.err, resiliency.ErrRefused, "no circuit breaker opens")
					}
					assert.GreaterOrEqual(t, inTime, capacity*seconds*9/10, "90 % of the capacity")
					found := <-symptoms
					require.Len(t, found, 1)
					assert.Equal(t, symptom.Subject{Kind: symptom.Saturated, Name: "orders"}, found[0].Subject)
					time.Sleep(2 * time.Minute)
					assert.Empty(t, d.load.Symptoms(t.Context()))
				})
			})
		}
	}
}

// The server has a pipeline of 11 s, and executes also the calls that have timed out.
func TestServerThatFinishesAbandonedCallsRecovers(t *testing.T) {
	for _, patience := range []time.Duration{4900 * time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatabase(110)
			var mu sync.Mutex
			free := time.Now()
			late := 0
			for _, r := range offer(t.Context(), 12000, 10*time.Millisecond, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, patience)
				defer cancel()
				request := d.load.NewRequest(ctx)
				return request.End(outbound.Do(request, d.target, 0, func(ctx context.Context) error {
					mu.Lock()
					duration := max(0, time.Until(free)) + 100*time.Millisecond
					free = time.Now().Add(duration)
					mu.Unlock()
					backoff.Sleep(ctx, duration)
					return ctx.Err()
				}))
			}) {
				if end := r.sent + r.took; r.err == nil && end > 30*time.Second && end <= 2*time.Minute {
					late++
				}
			}
			assert.GreaterOrEqual(t, late, 900*9/10, "with a patience of %s", patience)
		})
	}
}

func TestBurstsThatFitAMinuteSucceed(t *testing.T) {
	for name, c := range map[string]struct {
		count    int
		interval time.Duration
		prepare  func(*testing.T, *database)
	}{
		"all at once":             {count: 2390},
		"twice the rate for 30 s": {count: 2400, interval: time.Second / 80},
		"during a pause of the server": {count: 4000, interval: time.Millisecond, prepare: func(_ *testing.T, d *database) {
			d.duration.Store(int64(3 * time.Second))
			time.AfterFunc(time.Second, func() { d.duration.Store(int64(time.Millisecond)) })
		}},
		"a slow server without a limit": {count: 3000, interval: 5 * time.Millisecond, prepare: func(_ *testing.T, d *database) {
			d.workers, d.declared = make(chan struct{}, 3000), 0
			d.duration.Store(int64(2 * time.Second))
		}},
		"a very slow server without a limit": {count: 3000, interval: 20 * time.Millisecond, prepare: func(_ *testing.T, d *database) {
			d.workers, d.declared = make(chan struct{}, 3000), 0
			d.duration.Store(int64(4 * time.Second))
		}},
		"with declared retries": {count: 500, prepare: func(t *testing.T, d *database) {
			t.Helper()
			d.declare(t, func(r *resource.Resiliency) {
				r.Spec.Policies.Retries = map[string]resource.Retry{"DefaultRetryPolicy": {MaxRetries: new(2)}}
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDatabase(4)
				if c.prepare != nil {
					c.prepare(t, d)
				}
				assert.Equal(t, c.count, successes(offer(t.Context(), c.count, c.interval, d.save)))
			})
		})
	}
}

// Requests have several calls, in parallel and in turn, as bulk saves do.
func TestRequestIsRefusedWholeOrNotAtAll(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			d := newDatabase(4)
			d.duration.Store(int64(time.Second))
			var number, acknowledged atomic.Int64
			results := offer(t.Context(), 500, 30*time.Millisecond, func(ctx context.Context) error {
				random := rand.New(rand.NewPCG(seed, uint64(number.Add(1))))
				request := d.load.NewRequest(ctx)
				var errs []error
				for range 1 + random.IntN(2) {
					for _, r := range offer(request, 1+random.IntN(3), time.Duration(random.IntN(50))*time.Millisecond, d.call) {
						errs = append(errs, r.err)
					}
				}
				err := request.End(errors.Join(errs...))
				if err == nil {
					acknowledged.Add(int64(len(errs)))
				}
				return err
			})
			require.Less(t, successes(results), len(results), "seed %d", seed)
			require.Equal(t, acknowledged.Load(), d.begun.Load(), "seed %d", seed)
		})
	}
}

func TestStoredWorkWaitsAndLeavesAShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() { assert.Equal(t, 2000, successes(offer(t.Context(), 2000, 0, d.call))) })
		for _, r := range offer(t.Context(), 350, 100*time.Millisecond, d.save) {
			require.NoError(t, r.err)
			require.Less(t, r.took, 300*time.Millisecond)
		}
		found := d.load.Symptoms(t.Context())
		require.Len(t, found, 1)
		assert.Contains(t, found[0].Error, "work is late")
	})
}

func TestSuddenSlowdownOpensNoBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(100)
		d.declare(t, func(r *resource.Resiliency) {
			r.Spec.Policies.CircuitBreakers = map[string]resource.CircuitBreaker{"DefaultCircuitBreakerPolicy": {}}
		})
		// The driver has sent all calls in batches that are too large for the server, and lowers its limit afterwards.
		d.duration.Store(int64(6 * time.Second))
		time.AfterFunc(time.Second, func() { d.target.WithDriver(&database{declared: 4}) })
		require.Zero(t, successes(offer(t.Context(), 100, 0, d.save)))
		d.duration.Store(int64(100 * time.Millisecond))
		assert.NoError(t, d.save(t.Context()))
	})
}

func TestRequestsWithoutATimeoutWaitAsLongAsItTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Equal(t, 4000, successes(offer(t.Context(), 4000, 0, newComponent("bindings.postgresql", 4).save)))
	})
}

func TestImpatientCallersCostPatientOnesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		offer(t.Context(), 2000, 2*time.Millisecond, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return d.save(ctx)
		})
		stop := d.keepBusy(t.Context(), 100)
		time.Sleep(3 * time.Minute)
		assert.Zero(t, stop())
	})
}

func TestRetriesBridgeAnOutage(t *testing.T) {
	for name, failsAfter := range map[string]time.Duration{"silence": time.Hour, "slow errors": 900 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatabase(4)
			d.declare(t, func(r *resource.Resiliency) {
				r.Spec.Policies.Timeouts = map[string]resource.Duration{"DefaultTimeoutPolicy": resource.Duration(time.Second)}
				r.Spec.Policies.Retries = map[string]resource.Retry{"DefaultRetryPolicy": {MaxRetries: new(25)}}
			})
			unrelated := d.load.Watch()
			back := time.Now().Add(2 * time.Minute)
			assert.Equal(t, 1200, successes(offer(t.Context(), 1200, 50*time.Millisecond, func(ctx context.Context) error {
				request := d.load.NewRequest(ctx)
				return request.End(outbound.Do(request, d.target, 0, func(ctx context.Context) error {
					if time.Now().After(back) {
						return nil
					}
					backoff.Sleep(ctx, failsAfter)
					return errors.New("no route to host")
				}))
			})), name)
			assert.False(t, unrelated.Overloaded(), "no request has failed, so no handler runs again")
		})
	}
}

// The service takes any number of calls. They last up to 6 s, so every sixth times out for a reason of its own.
func TestTimeoutPolicyThrottlesNoHealthyService(t *testing.T) {
	for _, interval := range []time.Duration{0, 10 * time.Millisecond, 200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			d := newComponent("bindings.http", 0)
			d.declareTimeout(t, 5*time.Second)
			var number, harmed atomic.Uint64
			for range 2 {
				offer(t.Context(), 5000, interval, func(ctx context.Context) error {
					duration := time.Duration(rand.New(rand.NewPCG(1, number.Add(1))).Int64N(int64(6 * time.Second)))
					if d.takes(ctx, duration) != nil && duration < 5*time.Second {
						harmed.Add(1)
					}
					return nil
				})
			}
			assert.Zero(t, harmed.Load(), "a call every %s", interval)
		})
	}
}

func TestCanceledCallsThrottleNoHealthyService(t *testing.T) {
	for leaveAfter := 500 * time.Millisecond; leaveAfter < 6*time.Second; leaveAfter += 250 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			d := newComponent("bindings.http", 0)
			time.AfterFunc(10*time.Second, func() {
				ctx, cancel := context.WithTimeout(t.Context(), leaveAfter)
				defer cancel()
				offer(ctx, 8, 0, func(ctx context.Context) error { return d.takes(ctx, time.Hour) })
			})
			for _, r := range offer(t.Context(), 100, 200*time.Millisecond, func(ctx context.Context) error { return d.takes(ctx, 4*time.Second) }) {
				require.Equal(t, 4*time.Second, r.took, "others have left after %s", leaveAfter)
			}
		})
	}
}

// The service takes any number of calls. Their duration climbs beyond the timeout, and then returns to 3 s.
func TestLimitEndsIfItMakesNoCallFaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(0)
		began := time.Now()
		for _, r := range offer(t.Context(), 600, 100*time.Millisecond, func(ctx context.Context) error {
			duration := 3 * time.Second
			if since := time.Since(began); since < 12*time.Second {
				duration += since / 4
			}
			if since := time.Since(began); since == time.Second || since > 17*time.Second && since%(2*time.Second) == 0 { // a cache hit
				duration = time.Millisecond
			}
			return d.takes(ctx, duration)
		})[350:] {
			require.LessOrEqual(t, r.took, 3*time.Second, "after %s", r.sent)
		}
	})
}

// The service takes any number of calls. For a while, it responds to none before their callers leave. Under a lowered
// limit, calls in the order of their arrival would then all begin too late, for ever.
func TestCallsSucceedAgainAfterASlowSpell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newComponent("bindings.http", 0)
		began := time.Now()
		results := offer(t.Context(), 800, 47*time.Millisecond, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			duration := 500 * time.Millisecond
			if since := time.Since(began); since < 12*time.Second {
				duration += since / 2
			}
			return d.takes(ctx, duration)
		})
		assert.Equal(t, 400, successes(results[400:]))
	})
}

// The service takes any number of calls, and hangs on every sixth. The others need most of their time even when it is idle.
func TestTimeoutsThrottleNoServiceThatIsAlwaysSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newComponent("bindings.http", 0)
		d.declareTimeout(t, 2*time.Second)
		var number, succeeded atomic.Int64
		offer(t.Context(), 20, 1500*time.Millisecond, func(ctx context.Context) error {
			succeeded.Add(int64(successes(offer(ctx, 30, 0, func(ctx context.Context) error {
				if number.Add(1)%6 == 0 {
					return d.takes(ctx, time.Hour)
				}
				return d.takes(ctx, 1700*time.Millisecond)
			}))))
			return nil
		})
		assert.EqualValues(t, 20*25, succeeded.Load())
	})
}

// The server is already 3 s behind when the load begins, as after a pause or a burst of another replica. So none of its
// responses is quick.
func TestOverloadOfAServerThatIsAlreadyLate(t *testing.T) {
	for _, interval := range []time.Duration{66 * time.Millisecond, 33 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			const seconds, capacity = 60, 10
			d := newDatabase(0)
			d.workers = make(chan struct{}, 1)
			d.workers <- struct{}{}
			time.AfterFunc(3*time.Second, func() { <-d.workers })
			inTime := 0
			for _, r := range offer(t.Context(), int(seconds*time.Second/interval), interval, d.save) {
				if end := r.sent + r.took; r.err == nil && end > seconds/2*time.Second && end <= seconds*time.Second {
					inTime++
				}
			}
			assert.GreaterOrEqual(t, inTime, capacity*seconds/2*9/10, "a call every %s", interval)
		})
	}
}

// A window makes such a lull: it shrinks after the first timeouts, and grows again.
func TestALoweredLimitOutlastsALull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(0)
		defer d.keepBusy(t.Context(), 2)()
		time.Sleep(50 * time.Millisecond) // Calls that all end together would leave the component idle for an instant.
		defer d.keepBusy(t.Context(), 2)()
		require.Less(t, successes(offer(t.Context(), 800, 10*time.Millisecond, d.save)), 800)
		time.Sleep(15 * time.Second)
		assert.Equal(t, 800, successes(offer(t.Context(), 800, 10*time.Millisecond, d.save)))
	})
}

// Two customers pay at once, and the bank needs nearly all of the time for one, and too long for the other.
func TestOnlyAWaitInTheQueueExcusesHandlers(t *testing.T) {
	for declared, excused := range map[int]bool{0: false, 2: false, 1: true} {
		synctest.Test(t, func(t *testing.T) {
			d := newComponent("bindings.http", declared)
			d.declareTimeout(t, 4*time.Second)
			handler := d.load.Watch()
			go d.takes(t.Context(), 3600*time.Millisecond)
			synctest.Wait()
			err := d.takes(t.Context(), 6*time.Second)
			require.ErrorIs(t, err, outbound.ErrTimeout)
			assert.Equal(t, excused, handler.Overloaded(), "with %d connections", declared)
			assert.Equal(t, excused, errors.Is(err, admission.ErrOverloaded), "with %d connections", declared)
		})
	}
}

// A workflow's commit has a deadline, and the loads before it have none.
func TestStoredWorkWithADeadlineTakesTurnsWithThatWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(1)
		commit := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return d.call(ctx)
		}
		for _, c := range []struct{ many, one func(context.Context) error }{{d.call, commit}, {commit, d.call}} {
			done := make(chan []result)
			go func() { done <- offer(t.Context(), 500, 0, c.many) }()
			synctest.Wait()
			assert.Less(t, offer(t.Context(), 1, 0, c.one)[0].took, time.Second)
			assert.Equal(t, 500, successes(<-done))
		}
	})
}

// The outbox publishes before it saves, and gives the transaction up if that save is late.
func TestACallAfterCheckRoomDoesNotWaitAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		var longest atomic.Int64
		assert.Equal(t, 2000, successes(offer(t.Context(), 2000, 2*time.Millisecond, func(ctx context.Context) error {
			request := d.load.NewRequest(ctx)
			err := d.target.CheckRoom(request)
			time.Sleep(time.Millisecond)
			published := time.Now()
			err = request.End(cmp.Or(err, d.call(request)))
			longest.Store(max(longest.Load(), int64(time.Since(published))))
			return err
		})))
		assert.Less(t, time.Duration(longest.Load()), time.Second)
	})
}

func TestFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		d.duration.Store(int64(time.Hour))
		for _, r := range offer(t.Context(), 100, 0, d.call) {
			require.ErrorIs(t, r.err, outbound.ErrTimeout)
			require.NotErrorIs(t, r.err, admission.ErrOverloaded, "an outage counts for a circuit breaker")
			require.LessOrEqual(t, r.took, 10*time.Second)
		}
		handler, activity := d.load.Watch(), d.load.WatchWithoutOutages()
		offer(t.Context(), 100, 0, d.save)
		assert.True(t, handler.Overloaded())
		assert.False(t, activity.Overloaded(), "an outage repeats no activity")
		held := 0
		for _, r := range offer(t.Context(), 200, 20*time.Millisecond, func(ctx context.Context) error {
			request := d.load.NewRequest(ctx)
			admission.AddBody(request, int(memory.Calls.Of(0)/32))
			return request.End(d.call(request))
		}) {
			if r.took > 0 {
				held++
			}
		}
		assert.Equal(t, 31, held, "the bodies stay within their share")
	})
}

func TestFrozenDriverThatIgnoresItsContextKeepsFewBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(0)
		d.target.IgnoresContext = true
		var held atomic.Int64
		thaw := make(chan struct{})
		upload := func(ctx context.Context) error {
			request := d.load.NewRequest(ctx)
			admission.AddBody(request, int(memory.Calls.Of(0)/32))
			return request.End(outbound.Do(request, d.target, 0, func(context.Context) error {
				held.Add(1)
				<-thaw
				time.Sleep(time.Second)
				return nil
			}))
		}
		offer(t.Context(), 600, 100*time.Millisecond, upload)
		assert.LessOrEqual(t, held.Load(), int64(32+12), "the share, and one request in each timeout that tries the server")
		close(thaw)
		time.Sleep(2 * time.Second)
		assert.Equal(t, 31, successes(offer(t.Context(), 31, 0, upload)))
	})
}

func TestLockedRowDoesNotLimitOtherCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(0)
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() {
			offer(t.Context(), 600, 50*time.Millisecond, func(ctx context.Context) error {
				return outbound.Do(ctx, d.target, 0, func(ctx context.Context) error {
					<-ctx.Done()
					return ctx.Err()
				})
			})
		})
		time.Sleep(8 * time.Second) // at first, the server responds to nothing
		for _, r := range offer(t.Context(), 44, 500*time.Millisecond, d.save) {
			require.Equal(t, 100*time.Millisecond, r.took)
		}
	})
}

func TestDeclaredRetryWithoutADurationStillPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(4)
		d.declare(t, func(r *resource.Resiliency) {
			r.Spec.Policies.Retries = map[string]resource.Retry{"DefaultRetryPolicy": {Duration: new(resource.Duration), MaxRetries: new(3)}}
		})
		start := time.Now()
		require.Error(t, outbound.Do(t.Context(), d.target, 0, func(context.Context) error { return errors.New("connection refused") }))
		assert.Equal(t, 70*time.Millisecond, time.Since(start))
	})
}
