package engine_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/matching"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

const maxPayload = 1 << 20

var (
	workflowType = engine.WorkflowType("default", "shop")
	sweeperType  = "dapr.internal.default.shop.sweeper"
	errDead      = errors.New("the sidecar was killed")
	errInjected  = errors.New("injected")
)

// fault is what happens to a write of the store or the scheduler.
type fault int

const (
	none fault = iota
	refused
	responseLost
	killedBefore
	killedAfter
	// pausedBefore holds up the write for a minute, in which another sidecar takes over.
	pausedBefore
)

// environment has a store, a scheduler, and one sidecar after the other, with a worker. It runs in the virtual time
// of package synctest.
type environment struct {
	t        *testing.T
	registry atomic.Pointer[task.TaskRegistry]
	// These are set before the first instance.
	sdk       sdk
	asked     func(*protos.WorkflowRequest)
	faults    func(write int) fault
	retention func(protos.OrchestrationStatus) (time.Duration, bool)
	// redeliveries is the time until which deliveries may be repeated after an outage, in Unix nanoseconds.
	redeliveries atomic.Int64
	// beforeCall runs before each call of an instance.
	beforeCall func(host.Call)
	// intercept may replace each call of an instance. deliver passes it to the current sidecar.
	intercept func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error)
	// respond may change the response of the worker, or delay it.
	respond func(context.Context, *protos.WorkflowResponse) error

	// maxRow is the store's limit for a value in bytes, or 0. lagging hides the rows of histories from reads.
	maxRow  atomic.Int64
	lagging atomic.Bool
	// maxOperations is the store's limit for a transaction, or 0 for 100.
	maxOperations atomic.Int64
	// operations counts those of all transactions.
	operations atomic.Int64
	// recordsWaits and readsAllEvents are the results of the engine's options.
	recordsWaits, readsAllEvents atomic.Bool
	// roundTrip is how long each call of the store takes, in nanoseconds.
	roundTrip atomic.Int64
	// reportsETags makes the store return the ETags of its writes.
	reportsETags atomic.Bool
	// storeFull makes the store refuse all writes.
	storeFull atomic.Bool
	// keepsJobs makes the scheduler refuse to delete a job.
	keepsJobs atomic.Bool
	// shortOfRoom makes the scheduler refuse optional jobs.
	shortOfRoom atomic.Bool
	// cannotList is for a store without an index whose driver has no lists.
	cannotList atomic.Bool

	// noIndex is for the store.
	noIndex atomic.Bool

	// losesNextResponse makes the next call of an instance arrive again after a minute.
	losesNextResponse atomic.Bool

	// limits has the runqueue.Limits of all workflows.
	limits atomic.Value
	// lacksWorker makes the sidecar a temporary host, as far as its queues know.
	lacksWorker atomic.Bool

	// outage has the settings for failures, and makes the activity "charge" fail.
	outage outage

	broker broker
	log    lockedbuffer.Buffer

	// slow is nil if the store responds at once.
	slow atomic.Pointer[slowStore]

	// load, policies and observer apply to the sidecars that start later.
	load     *admission.Load
	policies *access.Policies
	observer *observe.Observer

	current  atomic.Pointer[sidecar]
	noWorker atomic.Bool
	noSlot   atomic.Bool
	stalls   atomic.Bool // onCodeMismatch
	turns    atomic.Int64
	reads    atomic.Int64
	scans    atomic.Int64
	deployed atomic.Uint64

	mu                             sync.Mutex
	rows                           map[string]state.Item
	entries                        map[string]instanceindex.Entry
	marked                         []string // the instances whose entries are yet to be built
	jobs                           map[schedulerapi.Key]*job
	ran                            map[string]int // by the input of the activity
	sidecars                       []*sidecar
	writes, transactions, creation int
}

type job struct {
	*schedulerv1.Job
	timer *time.Timer
}

type sidecar struct {
	*engine.Engine
	record.Backend // for the methods that only lists use
	env            *environment
	runner         *activity.Runner
	matcher        *matching.Matcher
	dead           atomic.Bool
	// pausedUntil needs environment.mu. replaced is set once the sidecar has noticed that it owns nothing.
	pausedUntil time.Time
	replaced    atomic.Bool
}

// withEachSDK runs a test with workflows and the activities "echo" and "fill", once with the worker of each SDK.
func withEachSDK(t *testing.T, workflows map[string]task.Workflow, test func(t *testing.T, env *environment)) {
	t.Helper()
	withSDKs(t, sdks, workflows, test)
}

func withSDKs(t *testing.T, chosen map[string]sdk, workflows map[string]task.Workflow, test func(t *testing.T, env *environment)) {
	t.Helper()
	for name, worker := range chosen {
		t.Run(name, func(t *testing.T) {
			withSDK(t, worker, workflows, func(t *testing.T, env *environment) {
				// The store makes no difference to an SDK, so one of them also covers a store without an index.
				env.noIndex.Store(name == "Python")
				test(t, env)
			})
		})
	}
}

func withSDK(t *testing.T, worker sdk, workflows map[string]task.Workflow, test func(t *testing.T, env *environment)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		env := &environment{t: t, sdk: worker, rows: make(map[string]state.Item), jobs: make(map[schedulerapi.Key]*job), ran: make(map[string]int)}
		env.entries = make(map[string]instanceindex.Entry)
		env.deploy(workflows)
		env.start()
		defer env.close()
		test(t, env)
	})
}

func (env *environment) deploy(workflows map[string]task.Workflow) {
	r := task.NewTaskRegistry()
	for name, code := range workflows {
		if name, version, ok := strings.Cut(name, "@"); ok {
			require.NoError(env.t, r.AddVersionedWorkflowN(name, version, true, code))
		} else {
			require.NoError(env.t, r.AddWorkflowN(name, code))
		}
	}
	env.registry.Store(r)
	env.deployed.Add(1)
}

// start begins a sidecar. The caller holds mu, or is alone.
func (env *environment) start() {
	s := &sidecar{env: env}
	s.matcher = matching.New(matching.Options{AppID: "shop", Stalls: env.stalls.Load, Workers: s, Placement: placement{s}})
	s.runner = activity.New(activity.Options{
		AppID: "shop", Workers: s, Placement: placement{s}, Reserve: env.reserve, Load: env.load,
		Log: slog.New(slog.NewTextHandler(&env.log, nil)),
		Reread: func(ctx context.Context, instanceID, executionID string, taskID int32) (*protos.ActivityInvocation, error) {
			return s.Reread(ctx, instanceID, executionID, taskID)
		},
		Deliver: func(ctx context.Context, appID, id, execution string, result *protos.HistoryEvent) error {
			return s.Deliver(ctx, appID, id, execution, result)
		},
	})
	s.Engine = engine.New(engine.Options{
		AppID: "shop", Records: record.New(s, workflowType, record.Options{}), Workers: s, Activities: s.runner, Actors: s, Placement: placement{s}, Scheduler: scheduler{s},
		Log:    slog.New(slog.NewTextHandler(&env.log, nil)),
		Access: env.policies, Lifecycle: s.publisher(),
		RecordsWaits:      env.recordsWaits.Load,
		ReadsAllEvents:    func(string) bool { return env.readsAllEvents.Load() },
		AwaitRedeliveries: env.awaitRedeliveries,
		MaxRunning:        env.maxRunning,
		LacksWorker:       func(string) bool { return env.lacksWorker.Load() },
		Observer:          env.observer,
		Failures:          env.outage.policy,
		Load:              env.load,
		Retention: func(status protos.OrchestrationStatus) (time.Duration, bool) {
			if env.retention == nil {
				return 0, false
			}
			return env.retention(status)
		},
	})
	env.sidecars = append(env.sidecars, s)
	env.current.Store(s)
}

// reserve waits while noSlot is set.
func (env *environment) reserve(ctx context.Context, _ string) (release func(), err error) {
	for env.noSlot.Load() {
		if !backoff.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}

// kill cuts a sidecar off, and starts the next. The caller holds mu.
func (s *sidecar) kill() {
	s.dead.Store(true)
	go s.close()
	if s == s.env.current.Load() {
		s.env.start()
	}
}

// pause lets the next sidecar take over. This one notices that a second after it has woken. The caller holds mu.
func (s *sidecar) pause() {
	s.pausedUntil = time.Now().Add(time.Minute)
	s.env.start()
	time.AfterFunc(time.Minute+time.Second, func() {
		s.replaced.Store(true)
		s.Release(context.WithoutCancel(s.env.t.Context()), workflowType, func(string) bool { return true })
	})
}

func (s *sidecar) close() {
	s.Close()
	s.runner.Close()
}

func (env *environment) restart() {
	env.mu.Lock()
	defer env.mu.Unlock()
	env.current.Load().kill()
}

func (env *environment) close() {
	env.mu.Lock()
	for _, j := range env.jobs {
		j.timer.Stop()
	}
	clear(env.jobs)
	all := env.sidecars
	for _, s := range all {
		s.dead.Store(true)
	}
	env.mu.Unlock()
	for _, s := range all {
		s.close()
	}
	time.Sleep(time.Minute)
}

// inject sets the faults while a sidecar may be working.
func (env *environment) inject(faults func(write int) fault) {
	env.mu.Lock()
	defer env.mu.Unlock()
	env.faults = faults
}

// faultAt gives a fault to the n-th write from now, counted from 1. hit becomes true when that write happens.
func (env *environment) faultAt(n int, f fault) (hit *atomic.Bool) {
	at := env.nextWrite() + n - 1
	hit = new(atomic.Bool)
	env.inject(func(write int) fault {
		if write != at {
			return none
		}
		hit.Store(true)
		return f
	})
	return hit
}

// atEveryWrite runs a test with each fault at the first write, then at the second, and so on, until no write gets the
// fault. The test calls arm for each of its environments, at the point from which the writes count. It fails if an
// environment has fewer than minWrites writes. Concurrent changes can share a write, so minWrites needs a margin.
func atEveryWrite(t *testing.T, minWrites int, faults []fault, test func(t *testing.T, arm func(*environment))) {
	t.Helper()
	require.Positive(t, minWrites)
	for _, f := range faults {
		for n, more := 1, true; more; n++ {
			var hits []*atomic.Bool
			t.Run(fmt.Sprintf("fault %d at write %d", f, n), func(t *testing.T) {
				test(t, func(env *environment) { hits = append(hits, env.faultAt(n, f)) })
				require.NotEmpty(t, hits, "the test has not called arm")
				for _, hit := range hits {
					require.True(t, hit.Load() || n > minWrites, "there was no write %d, but the test must make at least %d", n, minWrites)
				}
			})
			more = n < minWrites || slices.ContainsFunc(hits, (*atomic.Bool).Load)
		}
	}
}

// nextWrite returns the number of the next write, once all is at rest.
func (env *environment) nextWrite() int {
	synctest.Wait()
	env.mu.Lock()
	defer env.mu.Unlock()
	return env.writes + 1
}

// write runs a change of the store or the scheduler, with its fault.
func (s *sidecar) write(change func() error) error {
	env := s.env
	env.mu.Lock()
	defer env.mu.Unlock()
	if s.dead.Load() {
		return errDead
	}
	f := none
	if env.writes++; env.faults != nil {
		f = env.faults(env.writes)
	}
	if f == pausedBefore {
		if s == env.current.Load() {
			s.pause()
		}
		f = none
	}
	if rest := time.Until(s.pausedUntil); rest > 0 {
		env.mu.Unlock()
		time.Sleep(rest)
		env.mu.Lock()
	}
	var err error
	if f != refused && f != killedBefore {
		err = change()
	}
	if f == killedBefore || f == killedAfter {
		s.kill()
	}
	if f != none {
		return errInjected
	}
	return err
}

func (s *sidecar) ActorStore() (state.ActorStore, error) {
	return state.ActorStore{Name: "memory", MaxOperations: cmp.Or(int(s.env.maxOperations.Load()), 100), Scannable: !s.env.cannotList.Load()}, nil
}

func (s *sidecar) GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error) {
	items, err := s.GetActorKeys(ctx, actorType, id, []string{key})
	return items[0], err
}

func (s *sidecar) GetKeyOfActors(ctx context.Context, actorType string, ids []string, key string) (items []state.Item, _ error) {
	for _, id := range ids {
		item, err := s.GetActorKey(ctx, actorType, id, key)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

func (s *sidecar) GetActorKeys(_ context.Context, _, id string, keys []string) ([]state.Item, error) {
	s.env.slow.Load().call()
	time.Sleep(time.Duration(s.env.roundTrip.Load()))
	s.env.mu.Lock()
	defer s.env.mu.Unlock()
	s.env.reads.Add(1)
	items := make([]state.Item, len(keys))
	if s.dead.Load() {
		return items, errDead
	}
	if s.env.faults != nil && s.env.faults(-1) != none {
		return items, errInjected
	}
	for i, key := range keys {
		if strings.Contains(id, "😀") { // as Cosmos DB
			return items, driver.KeyErrorf("a key must not contain emoji")
		}
		if !s.env.lagging.Load() || !strings.HasPrefix(key, "history-") {
			items[i] = s.env.rows[id+"||"+key]
		}
	}
	return items, nil
}

func (s *sidecar) TransactActorKeys(_ context.Context, _, id string, operations []state.Operation) error {
	env := s.env
	env.slow.Load().call()
	time.Sleep(time.Duration(env.roundTrip.Load()))
	return s.write(func() error {
		if env.storeFull.Load() {
			return errInjected
		}
		for _, o := range operations {
			if limit := int(env.maxRow.Load()); limit > 0 && len(o.Value) > limit {
				return driver.KeyErrorf("a value must have at most %d bytes", limit)
			}
			if (o.ETag != "" || o.Concurrency == contrib.FirstWrite) && o.ETag != env.rows[id+"||"+o.Key].ETag {
				return contrib.NewETagError(contrib.ETagMismatch, nil)
			}
		}
		env.transactions++
		env.operations.Add(int64(len(operations)))
		env.updateIndex(id, operations[0])
		for _, o := range operations {
			if o.Type == "delete" {
				delete(env.rows, id+"||"+o.Key)
			} else {
				env.rows[id+"||"+o.Key] = state.Item{Data: o.Value, ETag: strconv.Itoa(env.transactions)}
			}
			if o.NewETag != nil && env.reportsETags.Load() {
				*o.NewETag = env.rows[id+"||"+o.Key].ETag
			}
		}
		return nil
	})
}

func (s *sidecar) IndexActors(context.Context, string, string) error { return nil }

func (s *sidecar) ReindexActors(context.Context, string, string) error { return nil }

func (s *sidecar) MaxPayload() int { return maxPayload }

func (s *sidecar) Delayed(id string) (workers.Delay, bool) {
	return workers.Delay{Why: "no response", Remedy: "restart"}, id == "hung"
}

func (s *sidecar) Changes() uint64 { return s.env.deployed.Load() }

func (s *sidecar) RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	return s.matcher.RunWorkflow(ctx, req)
}

// Responsive returns the one worker, which each deployment replaces.
func (s *sidecar) Responsive() []uint64 { return []uint64{s.Changes()} }

func (s *sidecar) RunWorkflowOn(ctx context.Context, req *protos.WorkflowRequest, _ uint64, _ bool) (*protos.WorkflowResponse, uint64, error) {
	res, err := s.runWorkflow(ctx, req)
	return res, s.Changes(), err
}

func (s *sidecar) runWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	if size := proto.Size(req); size > maxPayload {
		return nil, &workers.TooLargeError{What: "the history", Size: size, Limit: maxPayload}
	}
	time.Sleep(time.Millisecond)
	s.env.turns.Add(1)
	if s.env.asked != nil {
		s.env.asked(req)
	}
	res := s.env.sdk(req.GetPastEvents(), req.GetNewEvents(), func(past, news []*protos.HistoryEvent) *protos.WorkflowResponse {
		res, err := task.NewTaskExecutor(s.env.registry.Load()).ExecuteWorkflow(ctx, api.InstanceID(req.GetInstanceId()), past, news, backend.ExecuteOptions{})
		assert.NoError(s.env.t, err)
		return res
	})
	if s.env.respond != nil {
		return res, s.env.respond(ctx, res)
	}
	return res, nil
}

func (s *sidecar) RunActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if s.dead.Load() {
		return nil, errDead
	}
	s.env.mu.Lock()
	s.env.ran[req.GetInput().GetValue()]++
	s.env.mu.Unlock()
	time.Sleep(10 * time.Millisecond)
	failure := s.env.outage.failure.Load()
	if req.GetName() == "install" || req.GetName() == "invoice" {
		time.Sleep(installTime)
	}
	if failure != nil && slices.Contains([]string{"charge", "invoice", "repay"}, req.GetName()) {
		return &protos.ActivityResponse{FailureDetails: failure}, nil
	}
	if req.GetName() == "linger" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if n, err := strconv.Atoi(req.GetInput().GetValue()); err == nil && req.GetName() == "fill" {
		return &protos.ActivityResponse{Result: text(strconv.Quote(strings.Repeat("x", n)))}, nil
	}
	return &protos.ActivityResponse{Result: req.GetInput()}, nil
}

func (s *sidecar) CompleteActivity(*protos.ActivityResponse) error { return errors.ErrUnsupported }

func (s *sidecar) CompleteWorkflow(*protos.WorkflowResponse) error { return errors.ErrUnsupported }

func (s *sidecar) Owns(host.Actor) bool { return !s.dead.Load() && !s.replaced.Load() }

func (s *sidecar) Call(ctx context.Context, c host.Call) (*app.Response, error) {
	switch {
	case s.dead.Load():
		return nil, errDead
	case s.env.noWorker.Load() || !strings.Contains(c.Type, ".shop."):
		return nil, placementclient.ErrNoHost
	case s.replaced.Load():
		return s.env.current.Load().Call(ctx, c)
	}
	c.Caller.AppID = "shop"
	if s.env.beforeCall != nil {
		s.env.beforeCall(c)
	}
	if s.env.intercept != nil && c.Request != nil {
		return s.env.intercept(ctx, c, func(ctx context.Context) (*app.Response, error) { return s.env.engine().Turn(ctx, &c) })
	}
	if s.env.losesNextResponse.Swap(false) {
		_, _ = s.Turn(ctx, new(c))
		time.Sleep(time.Minute)
	}
	return s.Turn(ctx, &c)
}

type placement struct{ *sidecar }

func (p placement) Lookup(context.Context, string, string) (placementclient.Host, error) {
	if p.env.noWorker.Load() {
		return placementclient.Host{}, placementclient.ErrNoHost
	}
	return placementclient.Host{Local: true}, nil
}

func (placement) Owns(string, string) bool { return true }

func (placement) Hosts(context.Context, string) ([]placementclient.Host, error) { return nil, nil }

type scheduler struct{ *sidecar }

func (scheduler) ReminderMetadata(actorType, id string) *schedulerv1.JobMetadata {
	return schedulerapi.Key{ActorType: actorType, ActorID: id}.Metadata()
}

func keyOf(name string, m *schedulerv1.JobMetadata) schedulerapi.Key {
	return schedulerapi.Key{Name: name, ActorType: m.GetTarget().GetActor().GetType(), ActorID: m.GetTarget().GetActor().GetId()}
}

func (s scheduler) Schedule(_ context.Context, req *schedulerv1.ScheduleJobRequest) error {
	env, key, j := s.env, keyOf(req.GetName(), req.GetMetadata()), &job{Job: req.GetJob()}
	every, _ := time.ParseDuration(strings.TrimPrefix(j.GetSchedule(), "@every "))
	due, err := time.Parse(time.RFC3339Nano, j.GetDueTime())
	if err != nil {
		due = time.Now().Add(every)
	}
	if schedulerapi.Optional(req) && env.shortOfRoom.Load() {
		return status.Error(codes.ResourceExhausted, "half of the quota is used")
	}
	if due.Year() == 2 {
		return status.Error(codes.InvalidArgument, "the time is too early")
	}
	return s.write(func() error {
		env.creation++
		env.dropJobs(func(k schedulerapi.Key) bool { return k == key })
		env.jobs[key] = j
		j.timer = time.AfterFunc(time.Until(due), func() {
			_, err := env.current.Load().Call(context.WithoutCancel(env.t.Context()), host.Call{
				Actor: host.Actor{Type: key.ActorType, ID: key.ActorID}, Reminder: &internalsv1.Reminder{Name: key.Name, Data: j.GetData()},
			})
			env.mu.Lock()
			defer env.mu.Unlock()
			switch {
			case env.jobs[key] != j:
			case every > 0 || err != nil:
				j.timer.Reset(max(every, time.Second))
			default:
				delete(env.jobs, key)
			}
		})
		return nil
	})
}

// dropJobs needs mu.
func (env *environment) dropJobs(match func(schedulerapi.Key) bool) {
	maps.DeleteFunc(env.jobs, func(k schedulerapi.Key, j *job) bool {
		if match(k) {
			j.timer.Stop()
		}
		return match(k)
	})
}

func (s scheduler) List(_ context.Context, req *schedulerv1.ListJobsRequest) (all []*schedulerv1.NamedJob, _ error) {
	s.env.mu.Lock()
	defer s.env.mu.Unlock()
	for k := range s.env.jobs {
		if k == keyOf(k.Name, req.GetMetadata()) {
			all = append(all, &schedulerv1.NamedJob{Name: k.Name})
		}
	}
	return all, nil
}

func (s scheduler) Delete(_ context.Context, req *schedulerv1.DeleteJobRequest) error {
	if s.env.keepsJobs.Load() {
		return errInjected
	}
	return s.write(func() error {
		s.env.dropJobs(func(k schedulerapi.Key) bool { return k == keyOf(req.GetName(), req.GetMetadata()) })
		return nil
	})
}

func (s scheduler) DeleteByMetadata(_ context.Context, req *schedulerv1.DeleteByMetadataRequest) error {
	return s.write(func() error {
		s.env.dropJobs(func(k schedulerapi.Key) bool { return k == keyOf(k.Name, req.GetMetadata()) })
		return nil
	})
}

// jobNames returns the names of all reminders after those of their actors, without what makes them unique.
func (env *environment) jobNames() []string {
	synctest.Wait()
	env.mu.Lock()
	defer env.mu.Unlock()
	var names []string
	for k := range env.jobs {
		kind, _, _ := strings.Cut(k.Name, "-")
		if k.ActorType == sweeperType {
			names = append(names, k.Name[:strings.LastIndex(k.Name, "-")])
		} else {
			names = append(names, k.ActorID+" "+kind)
		}
	}
	slices.Sort(names)
	return names
}

// reminders is jobNames for single instances. The mark as working counts as a recovery reminder. A sidecar's own,
// which outlasts the work, does not.
func (env *environment) reminders() []string {
	synctest.Wait() // An instance deletes its recovery reminder after it has responded.
	names := slices.DeleteFunc(env.jobNames(), func(name string) bool { return name == "recover-sidecar" })
	env.mu.Lock()
	defer env.mu.Unlock()
	for id, entry := range env.entries {
		if entry.Working {
			names = append(names, id+" recover")
		}
	}
	slices.Sort(names)
	return names
}

func (env *environment) engine() *engine.Engine { return env.current.Load().Engine }

func (env *environment) create(name, id string) error {
	return env.engine().Create(env.t.Context(), &protos.CreateInstanceRequest{Name: name, InstanceId: id})
}

func (env *environment) raise(id, name string, data any) error {
	return env.engine().Raise(env.t.Context(), &protos.RaiseEventRequest{InstanceId: id, Name: name, Input: wrapperspb.String(fmt.Sprint(data))})
}

func (env *environment) get(id string) *protos.WorkflowState {
	env.t.Helper()
	s, err := env.engine().Get(env.t.Context(), id)
	require.NoError(env.t, err)
	return s
}

// status returns that of an instance after some time.
func (env *environment) status(id string, after time.Duration) string {
	env.t.Helper()
	time.Sleep(after)
	return strings.TrimPrefix(env.get(id).GetWorkflowStatus().String(), "ORCHESTRATION_STATUS_")
}

// output waits for the end of an instance.
func (env *environment) output(id string) string {
	env.t.Helper()
	ctx, cancel := context.WithTimeout(env.t.Context(), 24*time.Hour)
	defer cancel()
	s, err := env.engine().Describe(ctx, &protos.GetInstanceRequest{InstanceId: id}, engine.OnceEnded)
	require.NoError(env.t, err)
	require.Nil(env.t, s.GetFailureDetails())
	return s.GetOutput().GetValue()
}

func (env *environment) history(id string) []*protos.HistoryEvent {
	env.t.Helper()
	rec, err := env.engine().Load(env.t.Context(), id)
	require.NoError(env.t, err)
	return rec.History
}
