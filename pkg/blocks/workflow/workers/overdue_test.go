package workers_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// timed gives all activities one time limit, at first a minute.
type timed struct {
	*timeouts.Watcher
	limit atomic.Int64
}

func newTimed() *timed {
	l := new(timed)
	l.limit.Store(int64(time.Minute))
	l.Watcher = timeouts.New("shop", func(string) timeouts.Limit { return timeouts.Limit{Duration: time.Duration(l.limit.Load())} }, clock.RealClock{}, false)
	return l
}

func (l *timed) activity(ctx context.Context, p *workers.Pool, id int32) <-chan outcome {
	ctx, _ = l.Begin(ctx, &protos.ActivityRequest{Name: "charge", TaskId: id})
	return activity(ctx, p, "charge", id)
}

// timeoutAfter waits for an activity, and returns how long it has taken to time out.
func timeoutAfter(t *testing.T, activity <-chan outcome) time.Duration {
	t.Helper()
	start := time.Now()
	require.ErrorAs(t, (<-activity).err, new(*timeouts.Error))
	return time.Since(start)
}

func TestATimeoutFreesTheSlotAndItsLateResultIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := workers.New(workers.Options{Limits: func() resource.Workflow {
			return resource.Workflow{MaxConcurrentActivityInvocations: 1, GlobalMaxConcurrentActivityInvocations: 1}
		}}), newTimed()
		w := connect(t, p, "", "")
		first, queued := l.activity(t.Context(), p, 0), l.activity(t.Context(), p, 1)
		assert.Equal(t, time.Minute, timeoutAfter(t, first))
		assert.Equal(t, time.Minute, timeoutAfter(t, queued))
		require.NoError(t, p.CompleteActivity(result(1, "late")))

		// The next execution has the same numbers, and the worker's process outlives its stream.
		w.disconnect()
		w = connect(t, p, "", "")
		next := l.activity(t.Context(), p, 0)
		require.NoError(t, p.CompleteActivity(result(0, "late")))
		require.NoError(t, p.CompleteActivity(result((<-w.items).GetActivityRequest().GetTaskId(), "own")))
		assert.Equal(t, outcome{text: "own"}, <-next)
		require.ErrorIs(t, p.CompleteActivity(result(0, "again")), workers.ErrUnknown)
	})
}

func TestAnAttemptAfterATimeoutKeepsItsNumberIfTheWorkerReturnsTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := workers.New(workers.Options{}), newTimed()
		w := connect(t, p, "", "")
		complete := func(text string) {
			item := <-w.items
			assert.Zero(t, item.GetActivityRequest().GetTaskId())
			res := result(0, text)
			res.CompletionToken = item.GetCompletionToken()
			require.NoError(t, p.CompleteActivity(res))
		}
		l.activity(t.Context(), p, 0)
		complete("earlier")
		timeoutAfter(t, l.activity(t.Context(), p, 0))
		timeoutAfter(t, l.activity(t.Context(), p, 0))
		third := l.activity(t.Context(), p, 0)
		for _, text := range []string{"late", "late", "own"} {
			complete(text)
		}
		assert.Equal(t, outcome{text: "own"}, <-third)
	})
}

func TestTimeInTheQueueOfAWorkerDoesNotCount(t *testing.T) {
	for agent, threads := range map[string]int32{"grpc-python/1.76": 2, "grpc-node-js/1.14": 10} {
		t.Run(agent, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, l := workers.New(workers.Options{}), newTimed()
				connect(t, p, agent, "")
				var all []<-chan outcome
				for id := range 5 * threads {
					all = append(all, l.activity(t.Context(), p, id))
				}
				hung := l.activity(t.Context(), p, 5*threads)
				for id := range 5 * threads {
					if id%threads == 0 {
						time.Sleep(50 * time.Second)
					}
					require.NoError(t, p.CompleteActivity(result(id, "done")))
					assert.Equal(t, outcome{text: "done"}, <-all[id])
				}
				// The result of a later activity gives it no more time.
				l.activity(t.Context(), p, 99)
				time.Sleep(20 * time.Second)
				require.NoError(t, p.CompleteActivity(result(99, "done")))
				assert.Equal(t, 40*time.Second, timeoutAfter(t, hung))
			})
		})
	}
}

func TestAChangedTimeLimitAppliesToRunningActivities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := workers.New(workers.Options{}), newTimed()
		connect(t, p, "", "")
		hung := l.activity(t.Context(), p, 0)
		for _, limit := range []time.Duration{0, 3 * time.Hour} {
			l.limit.Store(int64(limit))
			l.Review()
			time.Sleep(time.Hour)
		}
		assert.Equal(t, time.Hour, timeoutAfter(t, hung))
	})
}

func TestAnActivityFailsIfItsWorkersKeepDisconnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := workers.New(workers.Options{}), newTimed()
		cutOff := func() error {
			w := connect(t, p, "", "")
			ctx, run := l.Begin(t.Context(), &protos.ActivityRequest{Name: "charge"})
			hung := activity(ctx, p, "charge", 0)
			time.Sleep(59 * time.Second)
			w.disconnect()
			require.ErrorIs(t, (<-hung).err, workers.ErrWorkerGone)
			return run.CutOff()
		}
		require.NoError(t, cutOff())
		require.NoError(t, cutOff())
		require.ErrorContains(t, cutOff(), "its workers keep disconnecting")
	})
}

func TestOnlyTheLastTimeoutsAreRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := workers.New(workers.Options{}), newTimed()
		w := connect(t, p, "", "")
		for id := range int32(10_001) {
			timeoutAfter(t, l.activity(t.Context(), p, id))
			<-w.items
		}
		require.ErrorIs(t, p.CompleteActivity(result(0, "late")), workers.ErrUnknown)
		require.NoError(t, p.CompleteActivity(result(1, "late")))
	})
}

// jumping is a clock that is ahead of the real one.
type jumping struct {
	clock.RealClock
	offset atomic.Int64
}

func (c *jumping) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

func TestTheClockOfATestDoesNotPassAnActivityByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(jumping)
		p := workers.New(workers.Options{Clock: c})
		l := &timed{Watcher: timeouts.New("shop", func(string) timeouts.Limit { return timeouts.Limit{Duration: time.Minute} }, c, true)}
		probe := func() (s testapi.Status) {
			l.Probe(t.Context(), testapi.Probe{}, &s)
			synctest.Wait()
			return s
		}
		connect(t, p, "", "")
		hung := l.activity(t.Context(), p, 0)
		c.offset.Add(int64(time.Hour)) // before the clock knows of the activity
		assert.Equal(t, time.Minute, probe().Next.Sub(c.Now()))

		time.Sleep(50 * time.Second)
		assert.Equal(t, testapi.Status{Next: c.Now().Add(10 * time.Second)}, probe())
		c.offset.Add(int64(10 * time.Second))
		assert.True(t, probe().InTransit)
		assert.Zero(t, timeoutAfter(t, hung))
	})
}
