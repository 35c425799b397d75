package workers_test

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// stateful is the field capabilities with WORKER_CAPABILITY_STATEFUL_HISTORY, as protoc encodes it.
const stateful = "\x22\x01\x02"

// worker is a stream that keeps its items as an SDK would read them.
type worker struct {
	context    func() context.Context
	items      chan *protos.WorkItem
	disconnect func()
}

func (w *worker) Context() context.Context { return w.context() }

func (w *worker) Send(item *protos.WorkItem) error {
	encoded, err := proto.Marshal(item)
	if err != nil {
		return err
	}
	decoded := new(protos.WorkItem)
	err = proto.Unmarshal(encoded, decoded)
	w.items <- decoded
	return err
}

func (w *worker) has() int {
	synctest.Wait()
	return len(w.items)
}

func connect(t *testing.T, p *workers.Pool, agent, fields string) *worker {
	t.Helper()
	ctx, cancel := context.WithCancel(metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", agent)))
	w := &worker{context: func() context.Context { return ctx }, items: make(chan *protos.WorkItem, 1000)}
	w.disconnect = func() { cancel(); synctest.Wait() }
	req := new(protos.GetWorkItemsRequest)
	req.ProtoReflect().SetUnknown([]byte(fields))
	go func() { assert.NoError(t, p.Serve(req, w)) }()
	synctest.Wait()
	return w
}

// outcome has the result or the custom status of a response, or the error.
type outcome struct {
	text string
	err  error
}

func activity(ctx context.Context, p *workers.Pool, name string, id int32) <-chan outcome {
	c := make(chan outcome, 1)
	go func() {
		res, err := p.RunActivity(ctx, &protos.ActivityRequest{Name: name, TaskId: id, WorkflowInstance: &protos.WorkflowInstance{InstanceId: "i"}})
		c <- outcome{res.GetResult().GetValue(), err}
	}()
	synctest.Wait()
	return c
}

func result(id int32, text string) *protos.ActivityResponse {
	return &protos.ActivityResponse{InstanceId: "i", TaskId: id, Result: wrapperspb.String(text)}
}

func turn(ctx context.Context, p *workers.Pool, instance string, past []*protos.HistoryEvent) <-chan outcome {
	c := make(chan outcome, 1)
	go func() {
		res, err := p.RunWorkflow(ctx, &protos.WorkflowRequest{InstanceId: instance, PastEvents: past, NewEvents: []*protos.HistoryEvent{{EventId: -1}}})
		c <- outcome{res.GetCustomStatus().GetValue(), err}
	}()
	synctest.Wait()
	return c
}

func respond(instance, token, text string) *protos.WorkflowResponse {
	return &protos.WorkflowResponse{InstanceId: instance, CompletionToken: token, CustomStatus: wrapperspb.String(text)}
}

func history(execution string, n int) []*protos.HistoryEvent {
	events := make([]*protos.HistoryEvent, n)
	for i := range events {
		events[i] = &protos.HistoryEvent{EventId: int32(i), Timestamp: &timestamppb.Timestamp{Seconds: int64(i)}}
	}
	events[0].EventType = &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{
		Name: "flow", WorkflowInstance: &protos.WorkflowInstance{ExecutionId: wrapperspb.String(execution)},
	}}
	return events
}

func TestItemsFailWithTheirWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := make(chan bool, 10)
		p := workers.New(workers.Options{Connected: func(_ context.Context, connected bool) { changes <- connected }})
		require.ErrorIs(t, (<-activity(t.Context(), p, "a", 0)).err, workers.ErrNoWorker)

		first := connect(t, p, "", "")
		lost := activity(t.Context(), p, "a", 0)
		second := connect(t, p, "", "")
		kept := activity(t.Context(), p, "a", 1)
		assert.Equal(t, []int{1, 1, 2}, []int{first.has(), second.has(), p.Count()})

		first.disconnect()
		require.ErrorIs(t, (<-lost).err, workers.ErrWorkerGone)
		require.ErrorIs(t, p.CompleteActivity(result(0, "late")), workers.ErrUnknown)
		require.NoError(t, p.CompleteActivity(result(1, "done")))
		require.ErrorIs(t, p.CompleteActivity(result(1, "again")), workers.ErrUnknown)
		assert.Equal(t, outcome{text: "done"}, <-kept)

		p.Close()
		assert.Equal(t, []bool{true, false}, []bool{<-changes, <-changes})
		assert.Empty(t, changes)
	})
}

func TestLateAnswerIsNotTakenForTheNextTurn(t *testing.T) {
	for _, how := range []string{"cancelled", "disconnected"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := workers.New(workers.Options{})
				w := connect(t, p, "", "")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				first := turn(ctx, p, "i", nil)
				<-w.items
				if how == "cancelled" {
					cancel()
				} else {
					w.disconnect()
					w = connect(t, p, "", "")
				}
				require.Error(t, (<-first).err)

				second := turn(t.Context(), p, "i", nil)
				assert.Zero(t, w.has())
				require.NoError(t, p.CompleteWorkflow(respond("i", "", "first")))
				<-w.items
				require.NoError(t, p.CompleteWorkflow(respond("i", "", "second")))
				assert.Equal(t, outcome{text: "second"}, <-second)
			})
		})
	}
}

func TestAnswersForTheFormerProcessAreNotTakenForNewTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "", "")
		turn(t.Context(), p, "new", nil)
		assert.Equal(t, "new", (<-w.items).GetWorkflowRequest().GetInstanceId())

		connected, recovered := time.Now(), turn(t.Context(), p, "i", history("one", 3))
		for _, instance := range []string{"other", "i"} {
			time.Sleep(900 * time.Millisecond)
			require.ErrorIs(t, p.CompleteWorkflow(respond(instance, "", "late")), workers.ErrUnknown)
		}
		for w.has() == 0 { // responds for other replicas never stop
			time.Sleep(100 * time.Millisecond)
			require.ErrorIs(t, p.CompleteWorkflow(respond("other", "", "")), workers.ErrUnknown)
		}
		assert.Equal(t, 5*time.Second, time.Since(connected))
		require.NoError(t, p.CompleteWorkflow(respond("i", "", "own")))
		assert.Equal(t, outcome{text: "own"}, <-recovered)
	})
}

// lines is a log that another goroutine can read.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestItemsWithoutAnAnswerAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := make(lines, 10)
		p := workers.New(workers.Options{Log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		connect(t, p, "", "")
		began := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		first := turn(ctx, p, "i", nil)
		activity(t.Context(), p, "pay", 0)
		_, delayed := p.Delayed("i")
		assert.False(t, delayed)

		assert.Regexp(t, "not responded to a turn.*restart the worker.*instance=i", <-log)
		d, _ := p.Delayed("i")
		assert.Contains(t, d.Why, "not responded to a turn")
		assert.Equal(t, began, d.Since)

		cancel()
		require.ErrorIs(t, (<-first).err, context.Canceled)
		_, delayed = p.Delayed("i")
		assert.False(t, delayed)
		turn(t.Context(), p, "i", nil)
		assert.Regexp(t, "the response to an earlier turn.*instance=i", <-log)
		d, _ = p.Delayed("i")
		assert.Contains(t, d.Why, "the response to an earlier turn")

		assert.Regexp(t, "not responded to an activity.*restart the worker.*instance=i name=pay", <-log)
	})
}

func TestTokensTellTurnsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "", "")
		turn(t.Context(), p, "i", nil)
		require.NoError(t, p.CompleteWorkflow(respond("i", (<-w.items).GetCompletionToken(), "")))

		ctx, cancel := context.WithCancel(t.Context())
		turn(ctx, p, "i", nil)
		cancel()
		next := turn(t.Context(), p, "i", nil)
		require.ErrorIs(t, p.CompleteWorkflow(respond("i", (<-w.items).GetCompletionToken(), "old")), workers.ErrUnknown)
		require.NoError(t, p.CompleteWorkflow(respond("i", (<-w.items).GetCompletionToken(), "new")))
		assert.Equal(t, outcome{text: "new"}, <-next)
	})
}

func TestActivitiesWithOneNumberGetTheirOwnResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "", "")
		before, after := activity(t.Context(), p, "before", 3), activity(t.Context(), p, "after", 3)
		for _, item := range []*protos.WorkItem{<-w.items, <-w.items} {
			require.NoError(t, p.CompleteActivity(result(item.GetActivityRequest().GetTaskId(), item.GetActivityRequest().GetName())))
		}
		assert.Equal(t, []outcome{{text: "before"}, {text: "after"}}, []outcome{<-before, <-after})
	})
}

func TestPausedWorkerIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		paused := connect(t, p, "", "")
		waiting := turn(t.Context(), p, "i", nil)
		healthy := connect(t, p, "", "")
		time.Sleep(time.Minute)
		for id := range int32(5) {
			activity(t.Context(), p, "a", id)
		}
		assert.Equal(t, []int{1, 5}, []int{paused.has(), healthy.has()})

		paused.disconnect()
		require.ErrorIs(t, (<-waiting).err, workers.ErrWorkerGone)
		next := turn(t.Context(), p, "i", nil)
		time.Sleep(time.Minute)
		require.NoError(t, p.CompleteWorkflow(respond("i", "", "done")))
		assert.Equal(t, outcome{text: "done"}, <-next)
	})
}

func TestNodeWorkerGetsNoMoreThanItKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "grpc-node-js/1.13.0", "")
		for id := range int32(150) {
			activity(t.Context(), p, "a", id)
		}
		assert.Equal(t, 100, w.has())
		require.NoError(t, p.CompleteActivity(result(0, "")))
		assert.Equal(t, 101, w.has())
		assert.Equal(t, 49, connect(t, p, "grpc-node-js/1.13.0", "").has())
	})
}

func TestReservationsFitTheLimitAndTheWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{Limits: func() resource.Workflow { return resource.Workflow{MaxConcurrentActivityInvocations: 120} }})
		_, err := p.Reserve(t.Context(), "a")
		require.ErrorIs(t, err, workers.ErrNoWorker)

		w := connect(t, p, "grpc-node-js/1.13.0", "")
		reserved := make(chan func(), 150)
		for range cap(reserved) {
			go func() {
				if release, err := p.Reserve(t.Context(), "a"); err == nil {
					reserved <- release
				}
			}()
		}
		synctest.Wait()
		require.Len(t, reserved, 100)
		(<-reserved)()
		synctest.Wait()
		require.Len(t, reserved, 100)

		other := connect(t, p, "grpc-node-js/1.13.0", "")
		require.Len(t, reserved, 120)
		activity(workers.Admitted(t.Context()), p, "a", 0)
		assert.Equal(t, 1, w.has()+other.has(), "a reserved activity does not wait for the limit again")
	})
}

func TestWorkerThatKeepsHistoriesGetsOnlyNewEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var size int
		p := workers.New(workers.Options{Sized: func(_ string, n int) { size = n }})
		w := connect(t, p, "", stateful)
		check := func(past []*protos.HistoryEvent, sent int, fields string, actions ...*protos.WorkflowAction) {
			t.Helper()
			done := turn(t.Context(), p, "i", past)
			req := (<-w.items).GetWorkflowRequest()
			assert.Len(t, req.GetPastEvents(), sent)
			assert.Len(t, req.GetNewEvents(), 1)
			assert.Equal(t, fields, string(req.ProtoReflect().GetUnknown()))
			require.NoError(t, p.CompleteWorkflow(&protos.WorkflowResponse{InstanceId: "i", Actions: actions}))
			require.NoError(t, (<-done).err)
			assert.Equal(t, proto.Size(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: req.GetNewEvents()}), size)
		}
		check(history("one", 3), 3, "")
		other := connect(t, p, "", stateful)
		check(history("one", 6), 3, "\x4a\x02\x08\x03")
		check(history("one", 6), 0, "\x4a\x02\x08\x06")
		other.disconnect()
		check(history("two", 8), 8, "")
		check(history("two", 9), 1, "\x4a\x02\x08\x08", &protos.WorkflowAction{
			WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: new(protos.CompleteWorkflowAction)},
		})
		check(append(history("two", 9), &protos.HistoryEvent{EventId: 77, Timestamp: history("two", 10)[9].GetTimestamp()}), 10, "")
		check(history("two", 10), 10, "")
		check(append(history("two", 10), workflowhistory.Reopening{}.Event()), 11, "")

		for fields, keeps := range map[string]bool{"": false, "\x08\x02": false, "\x22\x01\x01": false, "\x20\x02": true, "\x08\x05\x22\x02\x63\x02": true} {
			w.disconnect()
			w = connect(t, p, "", fields)
			check(history("two", 11), 11, "")
			if keeps {
				check(history("two", 12), 1, "\x4a\x02\x08\x0b")
			} else {
				check(history("two", 12), 12, "")
			}
		}
	})
}

func TestOtherWorkersGetTheWholeHistoryInEachTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		w := connect(t, p, "", "")
		for i, past := range [][]*protos.HistoryEvent{
			nil, history("one", 3), history("one", 6), history("one", 6), history("one", 2000), history("one", 2003), history("two", 2006), history("two", 2),
		} {
			if i == 5 {
				runtime.GC() // frees what the last turn has encoded
			}
			done := turn(t.Context(), p, "i", past)
			want := &protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: []*protos.HistoryEvent{{EventId: -1}}}
			assert.True(t, proto.Equal(want, (<-w.items).GetWorkflowRequest()), "turn %d", i)
			require.NoError(t, p.CompleteWorkflow(respond("i", "", "")))
			require.NoError(t, (<-done).err)
		}
	})
}

func TestOnlyWorkersThatAskForPingsGetThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{})
		pinged, other := connect(t, p, "", "\x22\x02\x03\x02"), connect(t, p, "", stateful) // the first as Python 1.19 encodes it
		time.Sleep(time.Minute)
		assert.Equal(t, []int{4, 0}, []int{pinged.has(), other.has()})
		ping, err := proto.Marshal(<-pinged.items)
		require.NoError(t, err)
		assert.Equal(t, "\x32\x00", string(ping))
	})
}

func FuzzCapabilities(f *testing.F) {
	f.Add([]byte(stateful))
	f.Add([]byte("\x22\x01\xff"))
	f.Fuzz(func(t *testing.T, fields []byte) {
		synctest.Test(t, func(t *testing.T) {
			p := workers.New(workers.Options{})
			connect(t, p, "", string(fields))
			assert.Equal(t, 1, p.Count())
		})
	})
}

func TestPayloadsOverTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{MaxBodySize: 1000})
		connect(t, p, "", "")
		long := strings.Repeat("x", 960)
		refusedTurn, refused, large := turn(t.Context(), p, "i", nil), activity(t.Context(), p, "a", 0), activity(t.Context(), p, "a", 1)
		p.Refused(respond("i", "", long+long))
		p.Refused(result(0, long+long))
		require.NoError(t, p.CompleteActivity(result(1, long)))
		for _, c := range []<-chan outcome{refusedTurn, refused, large, activity(t.Context(), p, long, 2), turn(t.Context(), p, "j", history(long, 1))} {
			var tooLarge *workers.TooLargeError
			require.ErrorAs(t, (<-c).err, &tooLarge)
			assert.Contains(t, tooLarge.Error(), "increase daprd --max-body-size")
		}
	})
}

func TestAnItemThatBreaksStreamsIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := workers.New(workers.Options{MaxBodySize: 16 << 20})
		large := history(strings.Repeat("x", 5<<20), 1)
		for range 2 {
			w := connect(t, p, "", "")
			time.Sleep(2 * time.Second)
			lost := turn(t.Context(), p, "large", large)
			require.Equal(t, 1, w.has())
			w.disconnect()
			require.ErrorIs(t, (<-lost).err, workers.ErrWorkerGone)
		}
		w := connect(t, p, "", "")
		refused := func() {
			t.Helper()
			err := (<-turn(t.Context(), p, "large", large)).err
			require.ErrorAs(t, err, new(*workers.TooLargeError))
			require.ErrorContains(t, err, "the worker's gRPC channel")
		}
		refused()
		activity(t.Context(), p, "other", 0)
		time.Sleep(time.Hour)
		refused()
		assert.Equal(t, 1, w.has(), "only the activity")

		require.NoError(t, p.CompleteActivity(result(0, "")))
		for id := range int32(2) { // first to an idle worker, whose limit turns out to be raised
			done := turn(t.Context(), p, "large", large)
			require.NoError(t, p.CompleteWorkflow(respond("large", "", "done")))
			assert.Equal(t, outcome{text: "done"}, <-done)
			activity(t.Context(), p, "other", id)
		}
	})
}

func TestLimitsOfTwoReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := workers.Options{Scheduler: new(semaphores.Set), Limits: func() resource.Workflow {
			return resource.Workflow{
				MaxConcurrentActivityInvocations: 2, GlobalMaxConcurrentActivityInvocations: 3,
				ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "rare", MaxConcurrent: 1}},
				WorkflowConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "flow", MaxConcurrent: 1}},
			}
		}}
		left, right := workers.New(o), workers.New(o)
		l, r := connect(t, left, "", ""), connect(t, right, "", "")
		time.Sleep(time.Minute)
		counts := func() []int { return []int{l.has(), r.has()} }

		activity(t.Context(), left, "rare", 0)
		activity(t.Context(), right, "rare", 1)
		assert.Equal(t, []int{1, 0}, counts(), "by name")
		activity(t.Context(), left, "a", 2)
		ctx, cancel := context.WithCancel(t.Context())
		unwanted := activity(ctx, left, "a", 3)
		assert.Equal(t, []int{2, 0}, counts(), "of one sidecar")
		cancel()
		require.ErrorIs(t, (<-unwanted).err, context.Canceled)
		activity(t.Context(), right, "a", 4)
		activity(t.Context(), right, "a", 5)
		assert.Equal(t, []int{2, 1}, counts(), "of all replicas")

		turn(t.Context(), left, "i", history("one", 1))
		turn(t.Context(), right, "j", history("one", 1))
		assert.Equal(t, []int{3, 1}, counts(), "workflows have their own")

		l.disconnect()
		assert.Equal(t, 3, r.has(), "a worker that goes frees its share")
		require.NoError(t, right.CompleteActivity(result(4, "")))
		assert.Equal(t, 4, r.has())
	})
}

func TestTheIntervalOfPingsCanBeSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takesPings = "\x22\x01\x03"
		w := connect(t, workers.New(workers.Options{PingInterval: time.Second}), "", takesPings)
		time.Sleep(3 * time.Second)
		assert.Equal(t, 3, w.has())
	})
}
