// Package activity runs the activities of workflows on the replicas of this app and of other apps.
//
// The owner of an instance calls the replica that placement gives an activity, and the call lasts until the result is
// there. So the owner notices when that replica dies, and starts the activity again. The replica keeps a table of
// what it runs: a later call joins a run, and a result without a caller goes to whoever owns the instance by then.
//
// A replica without a free slot declines the call. The activity then waits at the owner, in a queue for its app and
// name. The queue reserves a slot on every replica, and sends an activity to the first that has one. The keys of the
// instances take turns in that, and each sends its oldest activity.
//
// A Runner has both ends of this protocol, each with its own lock: the dispatcher has the owner's tasks and queues, and
// the executor has the replica's runs and slots. The interface replica connects them, within a sidecar or between two.
//
// Nothing here is stored. After a crash, the engine starts again what the history shows as unfinished.
package activity

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// Type returns the actor type of an app's activities.
func Type(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Activity)
}

// Settings returns the settings with which a Runner must be registered as the handler of Type.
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
	// Suspended says that the instance is suspended. See Runner.SetSuspended.
	Suspended bool
	// Key is the instance's key for fair turns and per-key limits, such as a tenant's name, or "".
	Key string
	// Attempt is how often the activity has failed before. Each attempt is a task of its own, and its failure carries the number.
	Attempt int32
}

// key identifies a task among those of all apps.
type key struct {
	appID, instanceID, executionID string // appID is the workflow's app
	generation                     uint64
	taskID, attempt                int32
}

func (t *Task) key(appID string) key {
	return key{appID, t.InstanceID, t.ExecutionID, t.Generation, t.Event.GetEventId(), t.Attempt}
}

func (k key) actorID() string {
	return k.instanceID + "::" + strconv.Itoa(int(k.taskID)) + "::" + strconv.FormatUint(k.generation, 10)
}

// Workers are the workflow workers that are connected to this sidecar. *workers.Pool implements it. The Runner calls it
// from many goroutines.
type Workers interface {
	// RunActivity gives an activity to a worker, and blocks until that responds or disconnects. ctx ends only the wait
	// before a worker has the activity. RunActivity must not change the request, and the result belongs to the caller.
	//
	// A *workers.TooLargeError is permanent. All other errors are temporary: after workers.ErrNoWorker the activity was
	// not sent, and after workers.ErrWorkerGone it may have run.
	RunActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error)
	// CompleteActivity passes a worker's result to the RunActivity that waits for it, which then owns the result. It does
	// not block. The error wraps workers.ErrUnknown if nothing on this sidecar waits for the result.
	CompleteActivity(res *protos.ActivityResponse) error
	// CompleteWorkflow does the same for the response to a turn.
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
	// CallAt makes one attempt to call a method on another sidecar. It blocks until that sidecar responds or stops hosting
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

	// Reread returns a task from the history of an instance that this sidecar owns, or nil if that no longer has the task. It
	// may block, and is repeated after an error. If it is nil, all waiting tasks keep their inputs in memory.
	Reread func(ctx context.Context, instanceID, executionID string, taskID int32) (*protos.ActivityInvocation, error)
	// Load has the memory limit of the sidecar, and paces the activities that pass Reserve. It may be nil.
	Load *admission.Load
	// Failures returns the settings of this app, which say what an overload may repeat. It must not block, and may be nil.
	Failures func() failures.Policy
	// Stopping reports whether the workers only finish their activities, and Ending whether the sidecar is about to end too.
	// They must not block. Nil means false.
	Stopping, Ending func() bool
	// HoldTimeouts keeps activities from timing out until release is called, which must be idempotent. The Runner calls it
	// for each result that may have to wait for memory. It must not block, and may be nil.
	HoldTimeouts func() (release func())
	// Reserve blocks until this sidecar has a free slot for an activity with a name, or until ctx ends. The Runner then
	// passes at most one activity to Workers, with a context from workers.Admitted, and calls release once. Its errors
	// are temporary. Nil means that there is always a free slot.
	Reserve func(ctx context.Context, name string) (release func(), err error)
	// Hashed reports whether the activities with a name wait for a slot of the replica that placement gives them. It must
	// not block. Nil means that none does.
	Hashed func(name string) bool
	// Limits returns the limits of this app's activities with a name, and must not block. Limiter enforces those for each
	// key. Reports asks all replicas of an app for their slots. Either all three are nil, or none is.
	Limits  func(name string) []slots.Limit
	Limiter *limiter.Limiter
	Reports func(ctx context.Context, appID string) []slots.Report
	// Balanced reports whether workers reach the replicas through a load balancer. Only then is a response without a token
	// offered to other replicas, because a replica could mistake a late response for the response to a later turn.
	Balanced func() bool
	// Access decides which other apps may call activities, and Signer attests the results. Both may be nil.
	Access *access.Policies
	Signer *signing.Signer
	// Clock gives the times of results and of a Status. Nil means the real one.
	Clock clock.PassiveClock
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	Log   *slog.Logger
}

// Status describes an unfinished activity of an instance that this sidecar owns.
type Status struct {
	TaskID int32
	// AppID is the app that runs the activity.
	AppID string
	// Queued says that the activity waits, because no replica has a free slot, or because the instance is suspended or already
	// has 1,000 active activities.
	Queued bool
	// KeyLimit is the per-key limit that holds the activity back, or zero.
	KeyLimit slots.Limit
	// Replica is the address of the sidecar that has the activity, or empty. Local says that the replica is this sidecar.
	Replica string
	Local   bool
	// Since is when the activity was sent to the replica. Without a Replica, it is when the activity began to wait or to fail.
	Since time.Time
	// Failures counts the attempts without a result, and Err is the error of the last one. It wraps
	// placementclient.ErrNoHost while the app has no worker.
	Failures int
	Err      error
}
