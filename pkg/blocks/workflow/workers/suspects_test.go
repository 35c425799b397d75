package workers_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// crashingApp is a worker that a turn or the activity "poison" crashes after a second. Its other activities take a
// minute. It restarts after restartTime.
type crashingApp struct {
	pool *workers.Pool
	log  lockedbuffer.Buffer

	mu sync.Mutex
	// uptimes has the time from each start to the crash.
	uptimes []time.Duration
}

const restartTime = 10 * time.Minute

func startCrashingApp(t *testing.T) *crashingApp {
	t.Helper()
	a := new(crashingApp)
	a.pool = workers.New(workers.Options{Log: slog.New(slog.NewTextHandler(&a.log, nil))})
	go func() {
		for a.run(t.Context()); backoff.Sleep(t.Context(), restartTime); {
			a.run(t.Context())
		}
	}()
	return a
}

func (a *crashingApp) run(ctx context.Context) {
	ctx, crash := context.WithCancel(ctx)
	defer crash()
	began := time.Now()
	w := &worker{context: func() context.Context { return ctx }, items: make(chan *protos.WorkItem, 1000)}
	go a.pool.Serve(new(protos.GetWorkItemsRequest), w)
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case item := <-w.items:
			go func() {
				if req := item.GetActivityRequest(); req == nil || req.GetName() == "poison" {
					backoff.Sleep(ctx, time.Second)
					crash()
				} else if backoff.Sleep(ctx, time.Minute) {
					_ = a.pool.CompleteActivity(result(req.GetTaskId(), "done"))
				}
			}()
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.uptimes = append(a.uptimes, time.Since(began))
}

// repeat makes an attempt each second, and closes the channel after one without an error.
func repeat(ctx context.Context, attempt func() error) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		for backoff.Sleep(ctx, time.Second) {
			if attempt() == nil {
				close(done)
				return
			}
		}
	}()
	return done
}

func (a *crashingApp) repeatActivity(ctx context.Context, name string, id int32) <-chan struct{} {
	return repeat(ctx, func() error {
		_, err := a.pool.RunActivity(ctx, &protos.ActivityRequest{Name: name, TaskId: id, WorkflowInstance: &protos.WorkflowInstance{InstanceId: "i"}})
		return err
	})
}

func TestATaskThatCrashesItsWorkerIsSingledOutAndPaused(t *testing.T) {
	for _, name := range []string{"poison", "flow"} {
		synctest.Test(t, func(t *testing.T) {
			a := startCrashingApp(t)
			ctx, terminate := context.WithCancel(t.Context())
			defer terminate()
			if name == "poison" {
				a.repeatActivity(ctx, name, 0)
			} else {
				repeat(ctx, func() error {
					_, err := a.pool.RunWorkflow(ctx, &protos.WorkflowRequest{InstanceId: "i", NewEvents: history("e", 1)})
					return err
				})
			}
			var others []<-chan struct{}
			for id := range int32(64) {
				others = append(others, a.repeatActivity(t.Context(), "innocent", id+1))
			}
			for _, done := range others {
				<-done
			}
			a.mu.Lock()
			assert.LessOrEqual(t, len(a.uptimes), 3+6+1, "each crash halves the suspects, and the last suspect may run once beside healthy ones")
			a.mu.Unlock()

			time.Sleep(15 * restartTime)
			a.mu.Lock()
			assert.Less(t, a.uptimes[2], 5*time.Second, "three attempts have no pause")
			assert.Greater(t, a.uptimes[len(a.uptimes)-1], 150*time.Second, "the time without a worker is no part of the pause")
			a.mu.Unlock()
			for a.pool.Count() == 0 {
				time.Sleep(time.Second)
			}
			time.Sleep(2 * time.Second)
			crashes := a.pool.Crashes()
			require.Len(t, crashes, 1)
			assert.Equal(t, name, crashes[0].Name)
			assert.Regexp(t, "level=WARN .* "+name+` \(instance i\)`, a.log.String())

			terminate()
			time.Sleep(restartTime)
			assert.Empty(t, a.pool.Crashes())
		})
	}
}

func TestARollingUpdateMakesNoSuspectAndAnAnswerClearsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedbuffer.Buffer
		p := workers.New(workers.Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
		lose := func() {
			w := connect(t, p, "", "")
			lost := activity(t.Context(), p, "merge", 0)
			w.disconnect()
			require.ErrorIs(t, (<-lost).err, workers.ErrWorkerGone)
		}
		for range 2 {
			lose()
			lose()
			assert.Empty(t, p.Crashes())
			assert.NotContains(t, log.String(), "WARN")
			w := connect(t, p, "", "")
			done := activity(t.Context(), p, "merge", 0)
			require.NoError(t, p.CompleteActivity(result(0, "done")))
			require.Equal(t, outcome{text: "done"}, <-done)
			w.disconnect()
		}
		assert.Equal(t, 4, strings.Count(log.String(), `tasks="the activity merge (instance i)"`))

		for range 3 {
			lose()
		}
		connect(t, p, "", "")
		require.ErrorContains(t, (<-activity(t.Context(), p, "merge", 0)).err, "its next attempt is at")
		assert.Len(t, p.Crashes(), 1)
		time.Sleep(2 * time.Second)
		activity(t.Context(), p, "merge", 0)
		require.NoError(t, p.CompleteActivity(result(0, "done")))
		assert.Empty(t, p.Crashes())
	})
}

// crashTogether makes suspects of some tasks: three workers in a row crash after they have had them for a time.
func crashTogether(t *testing.T, p *workers.Pool, after time.Duration, tasks ...func() <-chan outcome) {
	t.Helper()
	for range 3 {
		w := connect(t, p, "", "")
		time.Sleep(2 * time.Second) // late responses to turns are expected for so long
		for _, begin := range tasks {
			begin()
		}
		time.Sleep(after)
		require.Equal(t, len(tasks), w.has())
		w.disconnect()
	}
}

func TestASuspectThatOutlivesItsCrashesLetsTheNextOneRun(t *testing.T) {
	for _, turns := range []bool{false, true} {
		for _, after := range []time.Duration{time.Second, 10 * time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				p := workers.New(workers.Options{})
				long := func() <-chan outcome { return activity(t.Context(), p, "export", 0) }
				next := func() <-chan outcome { return activity(t.Context(), p, "export", 1) }
				if turns {
					long = func() <-chan outcome { return turn(t.Context(), p, "long", nil) }
					next = func() <-chan outcome { return turn(t.Context(), p, "next", nil) }
				}
				crashTogether(t, p, after, long, next)
				w := connect(t, p, "", "")
				time.Sleep(5 * time.Second)
				long()
				time.Sleep(2 * after)
				require.ErrorContains(t, (<-next()).err, "waits for the end of other", "the first may yet crash the worker")
				time.Sleep(6 * time.Second)
				next()
				require.Equal(t, 2, w.has())

				// The second one crashes the worker at its usual time, and gets no other chance to harm the first.
				time.Sleep(after)
				w.disconnect()
				w = connect(t, p, "", "")
				crashes := p.Crashes()
				require.Len(t, crashes, 1)
				assert.True(t, crashes[0].InstanceID == "next" || crashes[0].TaskID == 1)
				time.Sleep(5 * time.Second)
				long()
				time.Sleep(59 * time.Minute)
				next()
				assert.Equal(t, 1, w.has())
			})
		}
	}
}

func TestASuspectThatCrashesItsWorkerLaterThanBeforeIsSingledOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		late := func() <-chan outcome { return activity(t.Context(), p, "late", 0) }
		innocent := func() <-chan outcome { return activity(t.Context(), p, "innocent", 1) }
		crashTogether(t, p, time.Second, late, innocent)
		for _, running := range []int{2, 1} {
			w := connect(t, p, "", "")
			time.Sleep(10 * time.Second)
			late()
			time.Sleep(30 * time.Second)
			innocent()
			time.Sleep(30 * time.Second)
			require.Equal(t, running, w.has())
			w.disconnect()
		}
		crashes := p.Crashes()
		require.Len(t, crashes, 1)
		assert.Equal(t, "late", crashes[0].Name)
	})
}
