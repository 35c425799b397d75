package scheduler_test

import (
	"context"
	"maps"
	"net"
	"sync"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const patience = 30 * time.Second

var epoch = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

// memoryStore checks the batches that it gets.
type memoryStore struct {
	mu     sync.Mutex
	values map[string][]byte
	before func([]scheduler.Change) error // can refuse or hold up a batch
}

func newStore() *memoryStore { return &memoryStore{values: map[string][]byte{}} }

func (m *memoryStore) clone() *memoryStore {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memoryStore{values: maps.Clone(m.values)}
}

func (m *memoryStore) intercept(before func([]scheduler.Change) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.before = before
}

func (m *memoryStore) Load(_ context.Context, visit func(key, value []byte) error) error {
	for key, value := range m.clone().values {
		if err := visit([]byte(key), value); err != nil {
			return err
		}
	}
	return nil
}

func (m *memoryStore) Apply(_ context.Context, changes []scheduler.Change) error {
	keys, size := map[string]bool{}, 0
	for _, c := range changes {
		keys[c.Key], size = true, size+len(c.Key)+len(c.Value)
	}
	if len(keys) != len(changes) || len(keys) > scheduler.MaxBatchChanges || len(keys) > 1 && size > scheduler.MaxBatchSize {
		panic("the batch breaks the contract")
	}
	m.mu.Lock()
	before := m.before
	m.mu.Unlock()
	if before != nil {
		if err := before(changes); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range changes {
		if m.values[c.Key] = c.Value; c.Value == nil {
			delete(m.values, c.Key)
		}
	}
	return nil
}

// world is a running scheduler.
type world struct {
	*scheduler.Scheduler
	t     testing.TB
	clock *clocktesting.FakeClock
	stop  func() error
}

func start(tb testing.TB, store scheduler.Store, o scheduler.Options) *world {
	tb.Helper()
	if o.Clock == nil {
		o.Clock = clocktesting.NewFakeClock(epoch)
	}
	w := &world{Scheduler: scheduler.New(store, o), t: tb}
	w.clock, _ = o.Clock.(*clocktesting.FakeClock)
	w.run()
	return w
}

func (w *world) run() {
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	stop := sync.OnceValue(func() error { cancel(); return <-ended })
	w.stop = stop
	w.t.Cleanup(func() { stop() })
	require.NoError(w.t, w.WaitReady(ctx))
}

func (w *world) status() scheduler.Status {
	s, err := w.Status(w.t.Context())
	require.NoError(w.t, err)
	return s
}

func (w *world) trySchedule(key schedulerapi.Key, job *pb.Job, overwrite bool) error {
	_, err := w.ScheduleJob(w.t.Context(), &pb.ScheduleJobRequest{Name: key.Name, Metadata: key.Metadata(), Job: job, Overwrite: overwrite})
	return err
}

func (w *world) schedule(key schedulerapi.Key, job *pb.Job) {
	w.t.Helper()
	require.NoError(w.t, w.trySchedule(key, job, true))
}

func (w *world) delete(key schedulerapi.Key) error {
	_, err := w.DeleteJob(w.t.Context(), &pb.DeleteJobRequest{Name: key.Name, Metadata: key.Metadata()})
	return err
}

func (w *world) records() (all []schedulerapi.Record) {
	for r, err := range schedulerapi.All(w.t.Context(), w.Admin(), schedulerapi.ListRequest{WithData: true}) {
		require.NoError(w.t, err)
		all = append(all, r)
	}
	return all
}

func (w *world) keys() (all []string) {
	for _, r := range w.records() {
		all = append(all, r.Key.String())
	}
	return all
}

// dial serves the scheduler on loopback.
func (w *world) dial() *grpc.ClientConn {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(w.t, err)
	server := grpc.NewServer(scheduler.ServerOptions()...)
	pb.RegisterSchedulerServer(server, w.Scheduler)
	schedulerapi.RegisterAdmin(server, w.Admin())
	go server.Serve(listener)
	w.t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(listener.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(schedulerapi.LargeAnswers()))
	require.NoError(w.t, err)
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

func job(name string) schedulerapi.Key {
	return schedulerapi.Key{Namespace: "default", AppID: "shop", Name: name}
}

func reminder(actorType, id, name string) schedulerapi.Key {
	return schedulerapi.Key{Namespace: "default", AppID: "shop", ActorType: actorType, ActorID: id, Name: name}
}

func in(dueTime string) *pb.Job { return &pb.Job{DueTime: &dueTime} }

func constant(interval time.Duration, retries *uint32) *commonv1.JobFailurePolicy {
	return &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Constant{
		Constant: &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(interval), MaxRetries: retries},
	}}
}

func shop(actorTypes ...string) *pb.WatchJobsRequestInitial {
	return &pb.WatchJobsRequestInitial{Namespace: "default", AppId: "shop", ActorTypes: actorTypes}
}

func opening(initial *pb.WatchJobsRequestInitial) *pb.WatchJobsRequest {
	return &pb.WatchJobsRequest{WatchJobRequestType: &pb.WatchJobsRequest_Initial{Initial: initial}}
}

func result(id uint64, succeeded bool) *pb.WatchJobsRequest {
	r := &pb.WatchJobsRequestResult{Id: id}
	if !succeeded {
		r.Status = pb.WatchJobsRequestResultStatus_FAILED
	}
	return &pb.WatchJobsRequest{WatchJobRequestType: &pb.WatchJobsRequest_Result{Result: r}}
}

func assertStatus(tb testing.TB, err error, code codes.Code, text string) {
	tb.Helper()
	assert.Equal(tb, code, status.Code(err), "%v", err)
	assert.ErrorContains(tb, err, text)
}

// sidecar is a stream without a network, whose methods return when the scheduler has acted on them.
// Send blocks until the test takes the firing.
type sidecar struct {
	grpc.ServerStream
	w       *world
	context func() context.Context
	cancel  func()
	in      chan *pb.WatchJobsRequest
	out     chan *pb.WatchJobsResponse
}

func (w *world) connect(initial *pb.WatchJobsRequestInitial) *sidecar {
	ctx, cancel := context.WithCancel(w.t.Context())
	s := &sidecar{
		w: w, context: func() context.Context { return ctx }, cancel: cancel,
		in: make(chan *pb.WatchJobsRequest), out: make(chan *pb.WatchJobsResponse),
	}
	go func() {
		defer cancel()
		w.WatchJobs(s)
	}()
	s.tell(opening(initial))
	return s
}

func (s *sidecar) Context() context.Context { return s.context() }

func (s *sidecar) Recv() (*pb.WatchJobsRequest, error) {
	select {
	case message := <-s.in:
		return message, nil
	case <-s.Context().Done():
		return nil, s.Context().Err()
	}
}

func (s *sidecar) Send(firing *pb.WatchJobsResponse) error {
	select {
	case s.out <- firing:
		return nil
	case <-s.Context().Done():
		return s.Context().Err()
	}
}

func (s *sidecar) tell(message *pb.WatchJobsRequest) {
	// The scheduler takes the second message, which means nothing, when it is done with the first.
	for _, m := range []*pb.WatchJobsRequest{message, result(0, true)} {
		select {
		case s.in <- m:
		case <-s.Context().Done():
			require.FailNow(s.w.t, "the stream has ended")
		}
	}
}

func (s *sidecar) respond(firing *pb.WatchJobsResponse, succeeded bool) {
	s.tell(result(firing.GetId(), succeeded))
}

func (s *sidecar) next() *pb.WatchJobsResponse {
	s.w.t.Helper()
	select {
	case firing := <-s.out:
		return firing
	case <-time.After(patience):
		require.FailNow(s.w.t, "no job has fired")
		return nil
	}
}

// respondToAll responds until nothing is due, and returns the names. The sidecar must be the only one.
func (s *sidecar) respondToAll(succeeded bool) (names []string) {
	for s.w.status().Unanswered > 0 {
		firing := s.next()
		s.respond(firing, succeeded)
		names = append(names, firing.GetName())
	}
	return names
}

func (s *sidecar) close() {
	before := s.w.status().Streams
	s.cancel()
	eventually.True(s.w.t, func() bool { return s.w.status().Streams < before }, "the stream has ended")
}
