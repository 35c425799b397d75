// Package activity runs the activities of workflows on the replicas of this app and of other apps.
//
// The owner of an instance calls the replica that placement gives an activity, and the call lasts until the result is
// there. So the owner notices when that replica dies, and starts the activity again. The replica keeps a table of
// what it runs: a later call joins a run, and a result without a caller goes to whoever owns the instance by then.
// Nothing here is stored. After a crash, the engine starts again what the history shows as unfinished.
package activity

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/internal/reserved"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/access"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// maxActive limits the activities of one instance that run at once. The others wait in a list, without a goroutine.
const maxActive = 1000

// Type returns the actor type of an app's activities.
func Type(namespace, appID string) string {
	return reserved.ActorType(namespace, appID, reserved.Activity)
}

// Settings are those with which a Runner must be registered as the handler of Type.
func Settings() host.Settings { return host.Settings{Concurrent: true, Unplaced: true} }

// Task is an activity that an instance has scheduled. Nobody may change its messages.
type Task struct {
	InstanceID string
	// ExecutionID tells the task from one with the same number after continue-as-new, or after a reuse of the ID.
	ExecutionID string
	Generation  uint64
	// Event has the TaskScheduled, and the Router if the activity is in another app.
	Event *protos.HistoryEvent
	// PropagatedHistory may be nil.
	PropagatedHistory *protos.PropagatedHistory
	// Recovered says that the task may have been started before, as by an earlier owner. Then all replicas are asked
	// whether they run it.
	Recovered bool
}

// key identifies a task among those of all apps.
type key struct {
	appID, instanceID, executionID string // appID is that of the workflow
	generation                     uint64
	taskID                         int32
}

func (t *Task) key(appID string) key {
	return key{appID, t.InstanceID, t.ExecutionID, t.Generation, t.Event.GetEventId()}
}

func (k key) actorID() string {
	return k.instanceID + "::" + strconv.Itoa(int(k.taskID)) + "::" + strconv.FormatUint(k.generation, 10)
}

// Workers are those of this sidecar. *workers.Pool implements it. The Runner calls it from many goroutines.
type Workers interface {
	// RunActivity gives an activity to a worker, and blocks until that answers or disconnects. ctx ends only the wait
	// before a worker has the activity. RunActivity must not change the request, and the result belongs to the caller.
	//
	// A *workers.TooLargeError is permanent. All other errors are temporary: after workers.ErrNoWorker the activity was
	// not sent, and after workers.ErrWorkerGone it may have run.
	RunActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error)
	// CompleteActivity passes a worker's result to the RunActivity that waits for it, which then owns the result. It does
	// not block. The error wraps workers.ErrUnknown if nothing on this sidecar waits for the result.
	CompleteActivity(res *protos.ActivityResponse) error
	// CompleteWorkflow does the same for the answer to a turn.
	CompleteWorkflow(res *protos.WorkflowResponse) error
}

// Placement says where activities run. *placementclient.Client implements it. The Runner calls it from many goroutines.
type Placement interface {
	// Lookup returns the host of an actor. It blocks while the actor moves or there are no tables. If ctx or a timeout ends
	// that wait, the error wraps placementclient.ErrMoving or ErrNoPlacement. For a type without hosts, it wraps ErrNoHost.
	Lookup(ctx context.Context, actorType, id string) (placementclient.Host, error)
	// Owns reports whether this sidecar hosts an actor at the moment. It must not block.
	Owns(actorType, id string) bool
	// Hosts returns all hosts of a type, also those that are joining or leaving, in a slice that belongs to the caller. It
	// blocks while there are no tables. If ctx or a timeout ends that wait, the error wraps placementclient.ErrNoPlacement.
	Hosts(ctx context.Context, actorType string) ([]placementclient.Host, error)
}

// Peers calls other sidecars. *host.Host implements it. The Runner calls it from many goroutines.
type Peers interface {
	// CallAt makes one attempt to call a method on another sidecar. It blocks until that sidecar answers or stops hosting
	// the type, or until ctx ends, which for an activity may take hours. It may change the header of the request. The
	// response has its bytes in Data. An error is one of package host, or has the gRPC status that the other sidecar has
	// sent. After an error, the method may have run.
	CallAt(ctx context.Context, to placementclient.Host, c host.Call) (*app.Response, error)
}

// Options configure a Runner. The fields up to Deliver are required.
type Options struct {
	AppID, Namespace string
	Workers          Workers
	Placement        Placement
	Peers            Peers
	// Deliver passes a TaskCompleted or TaskFailed to the owner of an instance, in any app. It returns nil once the
	// result is committed or known to be obsolete, and is repeated after an error. It may get a result more than once,
	// and may keep and change the event.
	Deliver func(ctx context.Context, appID, instanceID, executionID string, result *protos.HistoryEvent) error

	// Balanced reports whether workers reach the replicas through a load balancer. Only then is an answer without a
	// token offered to other replicas: it might as well be a late one, which would pass for that of a later turn.
	Balanced func() bool
	// Access decides which other apps may call activities, and Signer attests the results. Both may be nil.
	Access *access.Policies
	Signer *signing.Signer
	// Clock gives the times of results and of a Status. Nil means the real one.
	Clock clock.PassiveClock
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Test is used if Hooks is nil.
	//
	// Deprecated: the sidecar sets Hooks.
	Test *testapi.Mode
	Log  *slog.Logger
}

// Runner starts the activities of the instances that this sidecar owns, and runs those that it is given. It is
// safe for concurrent use.
type Runner struct {
	o Options

	life    context.Context //nolint:containedctx // of all goroutines; ends with Close
	stop    context.CancelFunc
	working sync.WaitGroup

	mu        sync.Mutex // also protects all groups and starts
	instances map[string]*group
	runs      map[key]*run
}

// group has the unfinished tasks of one instance.
type group struct {
	ctx    context.Context //nolint:containedctx // of its goroutines; ends with Cancel
	cancel context.CancelFunc
	starts map[key]*start
	queue  []*start // those without a goroutine
	active int      // goroutines
	warned time.Time
}

// start is a task on the side of its instance.
type start struct {
	Task
	status Status
	// released is set while the sidecar does not own the instance.
	released bool
}

// Status describes an unfinished activity of an instance that this sidecar owns.
type Status struct {
	TaskID int32
	// AppID is the app that runs it.
	AppID string
	// Queued says that it waits, because the instance runs as many activities as it may.
	Queued bool
	// Replica is the address of the sidecar that has it, or empty. Local says that this is the one.
	Replica string
	Local   bool
	// Since is when a replica got it. Without a Replica, it is when it began to wait or to fail.
	Since time.Time
	// Failures counts the attempts without a result, and Err is the error of the last one. It wraps
	// placementclient.ErrNoHost while the app has no worker.
	Failures int
	Err      error
}

// New returns a Runner. End it with Close.
func New(o Options) *Runner {
	o.Namespace, o.Log = cmp.Or(o.Namespace, "default"), cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	o.Hooks = testhooks.Or(o.Hooks, o.Test)
	r := &Runner{o: o, instances: make(map[string]*group), runs: make(map[key]*run)}
	r.life, r.stop = context.WithCancel(context.Background())
	return r
}

// Close gives up all tasks and results. It waits for the activities that workers have, so end their streams first.
func (r *Runner) Close() {
	r.mu.Lock()
	r.stop()
	r.mu.Unlock()
	r.working.Wait()
}

// Start makes an activity run until there is a result for Options.Deliver, unless it runs already. It does not wait.
// An activity that can never run, because it is denied or too large, gets a TaskFailed.
func (r *Runner) Start(t Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.life.Err() != nil {
		return
	}
	g := r.instances[t.InstanceID]
	if g == nil {
		g = &group{starts: make(map[key]*start)}
		g.ctx, g.cancel = context.WithCancel(r.life)
		r.instances[t.InstanceID] = g
	}
	k := t.key(r.o.AppID)
	if s := g.starts[k]; s != nil {
		s.released = false
		return
	}
	s := &start{Task: t, status: Status{
		TaskID: k.taskID, AppID: cmp.Or(t.Event.GetRouter().GetTargetAppID(), r.o.AppID), Queued: g.active == maxActive, Since: r.o.Clock.Now(),
	}}
	g.starts[k] = s
	if s.status.Queued {
		g.queue = append(g.queue, s)
		return
	}
	g.active++
	r.working.Go(func() {
		for s != nil {
			s = r.runUntilDelivered(g, s)
		}
	})
}

// next forgets a task, and returns the following one for its goroutine, or nil. The caller holds mu.
func (r *Runner) next(g *group, ended *start) *start {
	delete(g.starts, ended.key(r.o.AppID))
	if len(g.queue) > 0 && g.ctx.Err() == nil {
		s := g.queue[0]
		g.queue[0], g.queue, s.status.Queued = nil, g.queue[1:], false
		return s
	}
	if g.active--; g.active == 0 {
		g.cancel()
		if r.instances[ended.InstanceID] == g {
			delete(r.instances, ended.InstanceID)
		}
	}
	return nil
}

// Moved says that this sidecar no longer owns some instances. Their activities are not started or repeated from here,
// until Start names them again. Those that run go on, and their results are delivered. gone must not block.
func (r *Runner) Moved(gone func(instanceID string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, g := range r.instances {
		if !gone(id) {
			continue
		}
		for _, s := range g.queue {
			delete(g.starts, s.key(r.o.AppID))
		}
		g.queue = nil
		for _, s := range g.starts {
			s.released = true
		}
	}
}

// Cancel gives up the activities of an instance that was terminated or purged. Those that no worker has yet do not run.
func (r *Runner) Cancel(instanceID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.instances[instanceID]; g != nil {
		g.cancel()
		delete(r.instances, instanceID)
	}
}

// CancelAll is Cancel for all instances.
func (r *Runner) CancelAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.instances {
		g.cancel()
	}
	clear(r.instances)
}

// Unfinished describes the started activities of an instance, in the order of their numbers.
func (r *Runner) Unfinished(instanceID string) []Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.instances[instanceID]
	if g == nil {
		return nil
	}
	all := make([]Status, 0, len(g.starts))
	for _, s := range g.starts {
		all = append(all, s.status)
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.TaskID, b.TaskID) })
	return all
}
