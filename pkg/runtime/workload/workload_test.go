package workload_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// scheduler notes the calls of a Tracker as texts.
type scheduler struct {
	grpc.ClientConnInterface
	reconnected chan struct{}
	log         lockedbuffer.Buffer

	mu      sync.Mutex
	calls   []string
	full    string
	failure error
	silent  bool
}

func (s *scheduler) Conn() grpc.ClientConnInterface { return s }

func (s *scheduler) Reconnected() <-chan struct{} { return s.reconnected }

func (s *scheduler) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	request := in.(*wrapperspb.BytesValue).GetValue()
	s.mu.Lock()
	var response any
	switch {
	case strings.HasSuffix(method, "/Announce"):
		var a schedulerapi.Announcement
		json.Unmarshal(request, &a)
		s.calls = append(s.calls, fmt.Sprint("announce ", a.OnCall, a.ActorTypes))
	case strings.HasSuffix(method, "/Find"):
		s.calls = append(s.calls, "find")
		if strings.Contains(string(request), `"bank"`) {
			response = "bank"
		}
	default:
		var r schedulerapi.Report
		json.Unmarshal(request, &r)
		text := fmt.Sprintf("%d queued, %d running", r.Queued, r.Running)
		for _, h := range r.Holds {
			text += fmt.Sprintf(", %d for %s/%s", h.Count, h.Namespace, h.AppID)
		}
		s.calls = append(s.calls, text)
		response = schedulerapi.ReportAnswer{Full: s.full}
	}
	failure, silent := s.failure, s.silent
	s.mu.Unlock()
	if silent {
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	out.(*wrapperspb.BytesValue).Value, _ = json.Marshal(response)
	return failure
}

func (s *scheduler) set(edit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit()
}

// after lets time pass, and returns the calls since its last use.
func (s *scheduler) after(d time.Duration) (calls []string) {
	time.Sleep(d)
	synctest.Wait()
	s.set(func() { calls, s.calls = s.calls, nil })
	return calls
}

// fixture is a running Tracker on virtual time.
type fixture struct {
	*workload.Tracker
	*scheduler
	queued atomic.Int64
	stop   func()
}

func run(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{scheduler: &scheduler{reconnected: make(chan struct{})}}
		f.Tracker = workload.New(workload.Options{
			App: schedulerapi.App{AppID: "shop"}, Sidecar: "one", Scheduler: f.scheduler, WakeOnCall: true, WakeTimeout: time.Minute,
			Log: slog.New(slog.NewTextHandler(&f.log, nil)),
		})
		f.AddSource(func() (queued, running int) { return int(f.queued.Load()), 0 })
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { f.Run(ctx) })
		f.stop = func() { cancel(); running.Wait() }
		defer f.stop()
		require.Equal(t, []string{"announce true []"}, f.after(time.Hour), "an idle sidecar reports nothing")
		test(t, f)
		f.after(time.Hour) // probes end
	})
}

const idle, one = "0 queued, 0 running", "0 queued, 1 running"

func TestShortWorkIsReportedAtOnceAndThenSeldom(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Begin()
		f.End()
		require.Equal(t, []string{one}, f.after(0))
		for range 20 {
			f.Begin()
			f.End()
			require.Empty(t, f.after(100*time.Millisecond))
		}
		require.Equal(t, []string{idle}, f.after(time.Hour))
	})
}

func TestLongWorkNeverExpiresAndIsWithdrawnAtTheEnd(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.queued.Store(7)
		f.Begin()
		for range 5 {
			calls := f.after(schedulerapi.ReportLifetime / 2)
			require.NotEmpty(t, calls)
			require.Subset(t, []string{"7 queued, 1 running"}, calls)
		}
		f.stop()
		require.Equal(t, []string{idle}, f.after(0))
	})
}

func TestANewLeaderAndOneThatHasFailedGetTheReportAgain(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Begin()
		f.after(0)
		f.AddActorTypes([]string{"cart"})
		f.AddActorTypes(nil)
		require.Equal(t, []string{"announce true [cart]"}, f.after(0))
		f.set(func() { f.failure = status.Error(codes.Unavailable, "no leader") })
		f.reconnected <- struct{}{}
		require.Equal(t, []string{one, "announce true [cart]"}, f.after(0))
		f.set(func() { f.failure = nil })
		require.Equal(t, []string{one, "announce true [cart]"}, f.after(2*time.Second))
	})
}

func TestAnOldSchedulerIsAskedOnceForEachConnection(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.set(func() { f.failure = status.Error(codes.Unimplemented, "unknown service") })
		f.Begin()
		require.Equal(t, []string{one}, f.after(time.Hour))
		f.Begin()
		require.Empty(t, f.Full(t.Context()))
		require.Empty(t, f.after(time.Hour))
		require.Empty(t, f.log.String())

		f.set(func() { f.failure = nil })
		f.reconnected <- struct{}{}
		require.Contains(t, f.after(0), "0 queued, 2 running")
	})
}

func TestAnIdleSidecarLearnsThatTheNamespaceIsFullAndHasRoomAgain(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.set(func() { f.full = "too many jobs" })
		for range 100 {
			require.Equal(t, "too many jobs", f.Full(t.Context()))
		}
		require.Equal(t, []string{idle}, f.after(time.Hour))
		f.set(func() { f.full = "" })
		require.Empty(t, f.Full(t.Context()))

		f.after(time.Hour)
		f.set(func() { f.silent = true })
		began := time.Now()
		require.Empty(t, f.Full(t.Context()))
		require.Empty(t, f.Full(t.Context()))
		require.Equal(t, 500*time.Millisecond, time.Since(began), "a silent scheduler delays only one start")
		f.set(func() { f.silent = false })
	})
}

var bank = schedulerapi.WakeTarget{App: schedulerapi.App{AppID: "bank"}}

func never(context.Context) bool { return false }

func TestHeldCallsAreLimitedAndShareTheirProbes(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var up atomic.Bool
		var probes, sent atomic.Int32
		for range 1000 {
			go func() {
				woken, err := f.Await(t.Context(), new(workload.Hold), bank, func(context.Context) bool { probes.Add(1); return up.Load() })
				if woken && err == nil {
					sent.Add(1)
				}
			}()
		}
		require.Contains(t, strings.Join(f.after(0), "\n"), "for default/bank", "the first hold is reported at once")
		_, err := f.Await(t.Context(), new(workload.Hold), bank, never)
		require.Equal(t, codes.ResourceExhausted, status.Code(err))
		require.Contains(t, f.after(schedulerapi.ReportLifetime/2), one+", 1000 for default/bank")
		require.LessOrEqual(t, time.Duration(probes.Load())*200*time.Millisecond, schedulerapi.ReportLifetime/2)
		require.Zero(t, sent.Load())

		up.Store(true)
		calls := f.after(5 * time.Second)
		require.Equal(t, idle, calls[len(calls)-1])
		require.EqualValues(t, 1000, sent.Load())
	})
}

func TestAllAttemptsOfACallShareItsTimeLimit(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var hold workload.Hold
		began := time.Now()
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := f.Await(short, &hold, bank, never)
		require.ErrorContains(t, err, "the app bank in the namespace default is asleep, and did not wake before the call ended")
		for range 2 {
			_, err = f.Await(t.Context(), &hold, bank, never)
			require.ErrorContains(t, err, "is asleep, and did not wake within 1m0s")
			require.Equal(t, time.Minute, time.Since(began))
		}
	})
}

func TestACallOfAnAppThatDoesNotWakeIsNotHeld(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		began := time.Now()
		for range 100 {
			woken, err := f.Await(t.Context(), new(workload.Hold), schedulerapi.WakeTarget{App: schedulerapi.App{AppID: "other"}}, never)
			require.NoError(t, err)
			require.False(t, woken)
		}
		require.Zero(t, time.Since(began))
		require.Equal(t, []string{"find"}, f.after(time.Hour))
	})
}

func TestMissedStepsAreReportedWhileTheyAreRepeated(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		const held = one + ", 1 for default/bank"
		f.Missed("bank")
		require.Equal(t, []string{held}, f.after(0))
		for range 10 {
			f.Missed("bank")
			require.Subset(t, []string{held}, f.after(10*time.Second))
		}
		require.Contains(t, f.after(time.Minute), idle)
	})
}

func TestHeldCallsAreLimitedByBytes(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		load := admission.NewLoad(80<<20, nil)
		load.Memory().Measure = func() memory.Usage { return memory.Usage{Live: 50 << 20} }
		results := make(chan error, 5)
		for range cap(results) {
			request := load.NewRequest(t.Context())
			admission.AddBody(request, 1e6)
			go func() {
				_, err := f.Await(request, new(workload.Hold), bank, func(context.Context) bool { return true })
				results <- err
			}()
		}
		require.ErrorIs(t, <-results, admission.ErrBusy)
		for range 4 {
			require.NoError(t, <-results)
		}
	})
}
