package recovery

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

var (
	order   = task{kind: reconcile, id: "order"}
	errDown = errors.New("the store is down")
)

// testQueue notes the milliseconds at which its tasks start, and the last result that it has reported.
type testQueue struct {
	Engine
	*queue

	notes    sync.Mutex
	starts   []int64
	reported error
}

func (q *testQueue) Report(_, _ string, err error) {
	q.notes.Lock()
	defer q.notes.Unlock()
	q.reported = err
}

// startQueue returns a queue whose tasks take the same time, and fail with the errors in turn. After those, they succeed.
func startQueue(t *testing.T, takes time.Duration, errs ...error) *testQueue {
	t.Helper()
	q, began := new(testQueue), time.Now()
	run := func(context.Context, task) (err error) {
		q.notes.Lock()
		if len(q.starts) < len(errs) {
			err = errs[len(q.starts)]
		}
		q.starts = append(q.starts, time.Since(began).Milliseconds())
		q.notes.Unlock()
		time.Sleep(takes)
		return err
	}
	q.queue = newQueue(&Options{Engine: q, Log: slog.New(slog.DiscardHandler)}, run)
	var group sync.WaitGroup
	q.start(t.Context(), &group)
	t.Cleanup(group.Wait)
	return q
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestQueue(t *testing.T) {
	anyFailed := func(_ task, failed bool) bool { return failed }
	all := func(task) bool { return true }
	for _, c := range []struct {
		name   string
		takes  time.Duration
		errs   []error
		steps  func(*testing.T, *testQueue)
		starts []int64
	}{
		{name: "the earliest and the latest request cause a run", starts: []int64{1000, 3000}, steps: func(_ *testing.T, q *testQueue) {
			for _, delay := range []time.Duration{2 * time.Second, 3 * time.Second, time.Second, time.Second} {
				q.add(order, delay)
			}
		}},
		{name: "requests during a run cause one more run after it", takes: time.Second, starts: []int64{0, 1000}, steps: func(_ *testing.T, q *testQueue) {
			for range 3 {
				q.add(order, 0)
				pass(0)
			}
		}},
		{
			name: "the backoff doubles up to its limit", errs: []error{errDown, errDown, errDown, errDown, errDown, errDown},
			starts: []int64{0, 250, 750, 1750, 3750, 7750, 12750}, steps: func(t *testing.T, q *testQueue) {
				t.Helper()
				q.add(order, 0)
				pass(0)
				require.True(t, q.has(anyFailed))
			},
		},
		{
			name: "a success resets the backoff", errs: []error{errDown, nil, errDown},
			starts: []int64{0, 250, 2000, 2250}, steps: func(t *testing.T, q *testQueue) {
				t.Helper()
				q.add(order, 0)
				q.add(order, 2*time.Second)
				pass(time.Second)
				require.False(t, q.has(anyFailed))
				require.False(t, q.isEmpty())
			},
		},
		{name: "a request does not wait for the backoff", errs: []error{errDown}, starts: []int64{0, 100}, steps: func(_ *testing.T, q *testQueue) {
			q.add(order, 0)
			pass(100 * time.Millisecond)
			q.add(order, 0)
		}},
		{name: "a permanent failure is not retried", errs: []error{record.ErrInvalid}, starts: []int64{0}, steps: func(_ *testing.T, q *testQueue) {
			q.add(order, 0)
		}},
		{name: "a cancellation withdraws a failure", errs: []error{errDown}, starts: []int64{0}, steps: func(t *testing.T, q *testQueue) {
			t.Helper()
			q.add(order, 0)
			pass(0)
			require.ErrorIs(t, q.reported, errDown)
			q.cancel(all)
			require.True(t, q.isEmpty())
		}},
		{name: "a request waits for a cancelled run", takes: time.Second, starts: []int64{0, 1000}, steps: func(_ *testing.T, q *testQueue) {
			q.add(order, 0)
			pass(0)
			q.cancel(all)
			q.add(order, 0)
		}},
		{name: "the workers are limited", takes: time.Second, starts: append(make([]int64, maxWorkers), 1000, 1000), steps: func(_ *testing.T, q *testQueue) {
			for i := range maxWorkers + 2 {
				q.add(task{kind: reconcile, id: strconv.Itoa(i)}, 0)
			}
			pass(0)
			// This run has not begun, so it serves the request too.
			q.add(task{kind: reconcile, id: strconv.Itoa(maxWorkers + 1)}, 0)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startQueue(t, c.takes, c.errs...)
				c.steps(t, q)
				pass(time.Minute)
				require.Equal(t, c.starts, q.starts)
				require.NoError(t, q.reported)
				require.Empty(t, q.entries)
			})
		})
	}
}
