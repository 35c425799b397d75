package schedulerclient_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// member is a mock scheduler. The test plays its part through the channels.
type member struct {
	schedulerv1.UnimplementedSchedulerServer
	address string
	hosts   chan []string
	streams chan *watcher
	// responses has the errors of the next calls of ScheduleJob.
	responses chan error
	scheduled atomic.Pointer[schedulerv1.Job]
	// getJob replaces GetJob, unless it is nil.
	getJob atomic.Pointer[func() error]
}

// watcher is a call of WatchJobs. results is closed at its end.
type watcher struct {
	call    schedulerv1.Scheduler_WatchJobsServer
	initial *schedulerv1.WatchJobsRequestInitial
	results chan *schedulerv1.WatchJobsRequestResult
}

func newMember(t *testing.T) *member {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	m := &member{address: l.Addr().String(), hosts: make(chan []string, 9), streams: make(chan *watcher, 9), responses: make(chan error, 9)}
	server := grpc.NewServer()
	schedulerv1.RegisterSchedulerServer(server, m)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return m
}

func (m *member) WatchHosts(_ *schedulerv1.WatchHostsRequest, call schedulerv1.Scheduler_WatchHostsServer) error {
	for {
		select {
		case <-call.Context().Done():
			return nil
		case addresses := <-m.hosts:
			if addresses == nil {
				return status.Error(codes.Unavailable, "no leader")
			}
			res := &schedulerv1.WatchHostsResponse{}
			for _, address := range addresses {
				res.Hosts = append(res.Hosts, &schedulerv1.Host{Address: address})
			}
			call.Send(res)
		}
	}
}

func (m *member) WatchJobs(call schedulerv1.Scheduler_WatchJobsServer) error {
	first, err := call.Recv()
	w := &watcher{call, first.GetInitial(), make(chan *schedulerv1.WatchJobsRequestResult, 9)}
	defer close(w.results)
	m.streams <- w
	for err == nil {
		var req *schedulerv1.WatchJobsRequest
		if req, err = call.Recv(); err == nil {
			w.results <- req.GetResult()
		}
	}
	return nil
}

func (m *member) ScheduleJob(_ context.Context, req *schedulerv1.ScheduleJobRequest) (*schedulerv1.ScheduleJobResponse, error) {
	m.scheduled.CompareAndSwap(nil, req.GetJob())
	return &schedulerv1.ScheduleJobResponse{}, <-m.responses
}

func (m *member) GetJob(context.Context, *schedulerv1.GetJobRequest) (*schedulerv1.GetJobResponse, error) {
	if replaced := m.getJob.Load(); replaced != nil {
		return nil, (*replaced)()
	}
	return &schedulerv1.GetJobResponse{Job: m.scheduled.Load()}, nil
}

func next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(time.Minute):
		t.Fatal("nothing arrives")
	}
	return value
}

// run runs a client that receives jobs. A firing fails, is given back or waits for slow, as its name says.
func run(t *testing.T, o schedulerclient.Options, slow chan struct{}) *schedulerclient.Client {
	t.Helper()
	o.Namespace, o.AppID, o.Streams = "ns", "app", 1
	o.Dial = func(address string) (*grpc.ClientConn, error) {
		return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	c := schedulerclient.New(o)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { c.Run(t.Context()) })
	running.Go(func() {
		c.ReceiveJobs(t.Context(), func(ctx context.Context, firing *schedulerv1.WatchJobsResponse) error {
			if firing.GetName() == "slow" {
				select {
				case <-slow:
				case <-ctx.Done():
				}
			}
			return map[string]error{"fails": errors.New("no"), "back": schedulerclient.ErrNotDelivered}[firing.GetName()]
		})
	})
	return c
}

func (w *watcher) fire(t *testing.T, id uint64, name string) {
	t.Helper()
	require.NoError(t, w.call.Send(&schedulerv1.WatchJobsResponse{Id: id, Name: name}))
}

func TestFollowsTheHosts(t *testing.T) {
	seed, a, b := newMember(t), newMember(t), newMember(t)
	seed.hosts <- nil // the first attempt fails
	seed.hosts <- []string{a.address, b.address}
	c := run(t, schedulerclient.Options{Addresses: []string{seed.address}}, nil)
	fromA, fromB := next(t, a.streams), next(t, b.streams)
	eventually.True(t, func() bool { return len(c.Connected()) == 2 }, "gRPC reports both") // it uses a connection before that
	require.ElementsMatch(t, []string{a.address, b.address}, c.Connected())
	fromA.fire(t, 7, "fails")
	require.Equal(t, schedulerv1.WatchJobsRequestResultStatus_FAILED, next(t, fromA.results).GetStatus())

	seed.hosts <- []string{b.address}
	require.Nil(t, next(t, fromA.results), "the stream ends")
	eventually.True(t, func() bool { return slices.Equal(c.Connected(), []string{b.address}) }, "one host is left")
	fromB.fire(t, 8, "works")
	require.Equal(t, uint64(8), next(t, fromB.results).GetId(), "the stream of a host that stays is kept")
}

func TestAReplacedStreamAnswersItsFirings(t *testing.T) {
	m, slow := newMember(t), make(chan struct{})
	m.hosts <- []string{m.address}
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}}, slow)
	old := next(t, m.streams)
	require.Equal(t, []schedulerv1.JobTargetType{schedulerv1.JobTargetType_JOB_TARGET_TYPE_JOB}, old.initial.GetAcceptJobTypes())
	old.fire(t, 1, "slow")
	old.fire(t, 2, "works")
	require.Equal(t, uint64(2), next(t, old.results).GetId())

	c.HandleReminders([]string{"B", "A"}, func(context.Context, *schedulerv1.WatchJobsResponse) error { return errors.New("no") })
	current := next(t, m.streams)
	require.Equal(t, []string{"A", "B"}, current.initial.GetActorTypes())
	old.fire(t, 3, "works")
	require.Equal(t, uint64(3), next(t, old.results).GetId(), "the slow firing holds up no other")
	close(slow)
	require.Equal(t, uint64(1), next(t, old.results).GetId())
	require.Nil(t, next(t, old.results), "the stream ends")

	require.NoError(t, current.call.Send(&schedulerv1.WatchJobsResponse{Id: 4, Metadata: c.ReminderMetadata("A", "1")}))
	require.Equal(t, schedulerv1.WatchJobsRequestResultStatus_FAILED, next(t, current.results).GetStatus())
	current.fire(t, 5, "back")
	require.Nil(t, next(t, current.results), "the stream ends without a response")
	require.Equal(t, []string{"A", "B"}, next(t, m.streams).initial.GetActorTypes())
}

func TestALostAnswerIsNoConflict(t *testing.T) {
	m := newMember(t)
	m.hosts <- []string{m.address}
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}, Needed: func() bool { return false }}, nil)
	schedule := func(due string, responses ...codes.Code) codes.Code {
		for _, code := range responses {
			m.responses <- status.Error(code, "mock")
		}
		return status.Code(c.Schedule(t.Context(), &schedulerv1.ScheduleJobRequest{Job: &schedulerv1.Job{DueTime: proto.String(due)}}))
	}
	require.Equal(t, codes.OK, schedule("1h", codes.Unavailable, codes.AlreadyExists))
	require.Equal(t, codes.AlreadyExists, schedule("1h", codes.AlreadyExists))
	require.Equal(t, codes.AlreadyExists, schedule("2h", codes.Unavailable, codes.AlreadyExists))
}

func TestOutdatedDoesNotWaitTwiceForASilentScheduler(t *testing.T) {
	m := newMember(t)
	m.hosts <- []string{m.address}
	silent, respond := context.WithCancel(t.Context())
	defer respond()
	m.getJob.Store(new(func() error {
		<-silent.Done()
		return status.Error(codes.NotFound, "deleted")
	}))
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}}, nil)
	eventually.True(t, func() bool { return len(c.Connected()) == 1 }, "the client connects")
	outdated := func(patience time.Duration) (result, waited bool) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		result = c.Outdated(ctx, &schedulerv1.GetJobRequest{Name: "a"}, 1)
		return result, ctx.Err() != nil
	}

	for _, patience := range []time.Duration{time.Millisecond, 30 * time.Second} {
		result, waited := outdated(patience)
		require.False(t, result)
		require.Equal(t, patience == time.Millisecond, waited, "only the first caller waits")
	}
	respond()
	eventually.True(t, func() bool {
		result, _ := outdated(time.Minute)
		return result
	}, "the client asks again")
}

func TestACallWithoutASchedulerNamesIt(t *testing.T) {
	m := newMember(t)
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}, Patience: time.Millisecond}, nil)
	err := c.Delete(t.Context(), &schedulerv1.DeleteJobRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "the scheduler ("+m.address+") is not available: it has not responded yet")
}

func TestADamagedScopeIsNotAskedForAgain(t *testing.T) {
	m := newMember(t)
	m.hosts <- []string{m.address}
	var asked atomic.Int32
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}, Patience: time.Minute, Scope: func(context.Context) (string, error) {
		if asked.Add(1) == 1 {
			return "", errors.New("the store is starting")
		}
		return "", status.Error(codes.DataLoss, "the key is damaged")
	}}, nil)
	reminder := schedulerapi.Key{Namespace: "ns", AppID: "app", ActorType: "Cart", ActorID: "1", Name: "r"}
	err := c.Schedule(t.Context(), &schedulerv1.ScheduleJobRequest{Name: "r", Metadata: reminder.Metadata()})
	require.Equal(t, codes.DataLoss, status.Code(err), err)
	require.Never(t, func() bool { return asked.Load() > 2 }, 200*time.Millisecond, 10*time.Millisecond)
}
