package limiter_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// scheduler is a model of the scheduler and its client. The real ones meet in the simulation and in test/workflows.
type scheduler struct {
	// ofDapr knows no permits.
	ofDapr bool

	mu      sync.Mutex
	permits *semaphores.Set
	stopped chan struct{}
}

func (s *scheduler) restart() *scheduler {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped != nil {
		close(s.stopped)
	}
	s.permits, s.stopped = new(semaphores.Set), make(chan struct{})
	return s
}

func (s *scheduler) current() (*semaphores.Set, chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.permits, s.stopped
}

func (s *scheduler) AcquirePermit(ctx context.Context, p schedulerapi.Permit) (func(), error) {
	permits, _ := s.current()
	if s.ofDapr {
		return nil, errors.ErrUnsupported
	}
	if !p.Try {
		return permits.Acquire(ctx, p.Key, int(p.Limit))
	}
	release, until := permits.Try(p.Key, int(p.Limit))
	if release == nil {
		return nil, schedulerapi.Taken(max(time.Until(until), 0))
	}
	return release, nil
}

func (s *scheduler) Hold(ctx context.Context, p schedulerapi.Permit) (func(), error) {
	permits, stopped := s.current()
	if p.Lasts > 0 {
		permits.Keep(p.Key, p.Lasts)
		return func() {}, nil
	}
	release, _ := permits.Try(p.Key, 0)
	context.AfterFunc(ctx, release)
	return func() {
		select {
		case <-ctx.Done():
		case <-stopped:
		}
	}, ctx.Err()
}

var twoAMinute = limiter.Limit{Key: "mail", Size: 2, Period: time.Minute, Shared: true}

// margin is how much longer than its minute a start counts.
const margin = 100 * time.Millisecond

func replica(t *testing.T, s limiter.Scheduler) *limiter.Limiter {
	t.Helper()
	l := limiter.New(s, nil, nil)
	t.Cleanup(l.Close)
	return l
}

// start returns how long a start has had to wait.
func start(t *testing.T, l *limiter.Limiter, limit limiter.Limit) time.Duration {
	t.Helper()
	began := time.Now()
	p, err := l.Acquire(t.Context(), limit)
	require.NoError(t, err)
	require.NoError(t, limiter.Permits{p}.Begin(t.Context()))
	p.Release()
	return time.Since(began)
}

func TestNoPeriodHasMoreStartsThanTheRate(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			s := new(scheduler).restart()
			limit := limiter.Limit{Key: "mail", Size: 1 + int(seed%7), Period: time.Second, Shared: true}
			var mu sync.Mutex
			var times []time.Time
			var replicas sync.WaitGroup
			for i := range uint64(3) {
				l, dice := replica(t, s), rand.New(rand.NewPCG(seed, i))
				replicas.Go(func() {
					for range 30 {
						p, err := l.Acquire(t.Context(), limit)
						assert.NoError(t, err)
						time.Sleep(time.Duration(dice.IntN(700)) * time.Millisecond) // it waits for a slot
						if dice.IntN(4) > 0 && assert.NoError(t, limiter.Permits{p}.Begin(t.Context())) {
							mu.Lock()
							times = append(times, time.Now())
							mu.Unlock()
						}
						p.Release()
					}
				})
			}
			replicas.Wait()
			slices.SortFunc(times, time.Time.Compare)
			for i := limit.Size; i < len(times); i++ {
				require.GreaterOrEqual(t, times[i].Sub(times[i-limit.Size]), limit.Period*102/100, "seed %d", seed)
			}
		})
	}
}

func TestStartsOutlastTheirSidecarAndTheScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(scheduler).restart()
		killed, stays := replica(t, s), replica(t, s)
		assert.Zero(t, start(t, killed, twoAMinute)+start(t, killed, twoAMinute))
		killed.Close()
		assert.Equal(t, time.Minute+margin, start(t, stays, twoAMinute))
		assert.Zero(t, start(t, stays, twoAMinute))

		for range 2 {
			time.Sleep(10 * time.Second)
			s.restart()
			synctest.Wait()
		}
		assert.Equal(t, 40*time.Second+margin, start(t, replica(t, s), twoAMinute))
	})
}

func TestAnUnusedPermitCostsNoStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := replica(t, new(scheduler).restart())
		for range 5 {
			p, _, err := l.Try(t.Context(), twoAMinute)
			require.NoError(t, err)
			require.NotNil(t, p)
			p.Release()
			p.Release()
		}
	})
}

func TestTryNamesTheTimeOfTheNextStart(t *testing.T) {
	for name, s := range map[string]*scheduler{"ours": {}, "Dapr's": {ofDapr: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first, second := replica(t, s.restart()), replica(t, s)
				next := time.Now().Add(time.Minute + margin)
				start(t, first, twoAMinute)
				time.Sleep(time.Second)
				start(t, first, twoAMinute)

				p, until, err := first.Try(t.Context(), twoAMinute)
				require.NoError(t, err)
				assert.Nil(t, p)
				assert.WithinDuration(t, next, until, 0)

				p, until, err = second.Try(t.Context(), twoAMinute)
				require.NoError(t, err)
				assert.Equal(t, s.ofDapr, p != nil, "only Dapr's scheduler leaves each sidecar its own rate")
				assert.Equal(t, name == "ours", next.Equal(until))
			})
		})
	}
}

// jumpingClock is ahead of the real time.
type jumpingClock struct {
	mu     sync.Mutex
	offset time.Duration
}

func (c *jumpingClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.offset)
}

func (c *jumpingClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

func TestARateFollowsTheClockOfATest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(jumpingClock)
		l := limiter.New(nil, c, nil)
		probe := func() (s testapi.Status) {
			l.Probe(t.Context(), testapi.Probe{}, &s)
			return s
		}
		start(t, l, twoAMinute)
		start(t, l, twoAMinute)
		assert.Zero(t, probe().Next, "nothing waits")

		waited := make(chan time.Duration)
		go func() { waited <- start(t, l, twoAMinute) }()
		synctest.Wait()
		assert.WithinDuration(t, c.Now().Add(time.Minute), probe().Next, 0)
		c.mu.Lock()
		c.offset = time.Minute
		c.mu.Unlock()
		assert.NotEmpty(t, probe().Work)
		assert.Zero(t, <-waited)
		time.Sleep(testapi.RateHandOver)
		assert.Empty(t, probe().Work)

		start(t, l, twoAMinute)
		l.Forget()
		assert.Zero(t, start(t, l, twoAMinute)+start(t, l, twoAMinute))
	})
}
