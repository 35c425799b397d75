// Package workflow is the building block for workflows: functions of the app whose progress is stored, so that they
// go on after any crash.
//
// Block has the three APIs: the gRPC service of the SDKs, the management API, and the routes for operators. It
// joins the packages below it. Package engine runs the instances that this sidecar owns, record stores them, workers
// talks to the app, and activity spreads activities over the replicas.
package workflow

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/time/rate"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor"
	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lifecycle"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/matching"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/queueview"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unmatched"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// group names the operations in the API lists, and errorCategory their errors in the metrics.
const group, errorCategory = "workflows", "workflow"

// Options configures a Block. AppID, Store, Actors, Gate, Log and Metrics are required.
type Options struct {
	// AppID and Namespace identify this sidecar's app. An empty Namespace means "default".
	AppID, Namespace string
	Store            record.Backend
	// Actors places the instances and the activities.
	Actors *actor.Block
	// Scheduler keeps the timers. Without it, or without placement, instances can only be read.
	Scheduler *schedulerclient.Client
	// WhyNoPlacement and WhyNoScheduler say how the sidecar gets what it lacks.
	WhyNoPlacement, WhyNoScheduler string
	// Work counts the turns and the activities, wakes other apps, and knows whether the namespace is full. It may be nil.
	Work *workload.Tracker
	// App says whether the app is ready for its workers to get work. It is nil for an app without a port, which always is.
	App *app.Channel
	// Gate is passed by each activity, so that whoever stops the app can wait for it.
	Gate *app.Gate
	// Load has the memory limit of the sidecar, and paces the activities. It may be nil.
	Load *admission.Load
	// MaxBodySize limits a message to or from a worker, in bytes. 0 means 4 MiB.
	MaxBodySize int
	// PingInterval is the time between two pings to a worker. 0 means 15 seconds.
	PingInterval time.Duration
	// Access decides what other apps may do, and Signer signs histories. They may be nil. They are blocks of their
	// own, which must get the settings before this one.
	Access *access.Policies
	Signer *signing.Signer
	// Broker gets the lifecycle events. Without it, there are none.
	Broker lifecycle.Broker
	// Files has the inputs that an SDK keeps in a binary store. Without it, such instances get no key.
	Files workflowkey.Files
	// MCP has the built-in workflows, or is nil. It is a block of its own.
	MCP *mcpworkflow.Servers
	// Clock gives the times of workflows. Nil means the real one.
	Clock   clock.WithTickerAndDelayedExecution
	Tracer  *tracing.Tracer
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Symptoms gets what fails. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block runs and manages the app's workflows. Until a worker connects or its API is used, it has no goroutine and no
// connection. It is safe for concurrent use.
type Block struct {
	o          Options
	log        *slog.Logger
	spelling   *nearmiss.Checker
	ignored    *jsonbody.Warner
	config     atomic.Pointer[resource.Configuration]
	applied    atomic.Pointer[resource.Settings]
	keys       atomic.Pointer[keyRules]
	deriver    *workflowkey.Deriver
	observer   *observe.Observer
	publisher  *lifecycle.Publisher
	records    *record.Store
	limiter    *limiter.Limiter
	pool       *workers.Pool
	matcher    *matching.Matcher
	watcher    *timeouts.Watcher
	activities *activity.Runner
	engine     *engine.Engine
	queueView  queueview.View
	unmatched  *unmatched.Watcher
	// lastIdle is the ID of the last instance whose turn had no actions, until hintAtUnknownWait has read it.
	lastIdle atomic.Pointer[string]
	outages  outages
	standby  standbyState
	// recordedWaits is the last result of recordsWaits.
	recordedWaits atomic.Bool

	// serving ends in Leave, and with it the calls that may wait for a worker.
	serving context.Context //nolint:containedctx // of no single call
	stop    context.CancelFunc
	// leaving is set when the workers get no more activities.
	leaving atomic.Bool
	// ending is the argument of SetEnding.
	ending atomic.Bool
	// workerLeft is when the sidecar lost its last worker, or when it started.
	workerLeft atomic.Pointer[time.Time]
	// recallNames limits how often spellingHint reads the store.
	recallNames *rate.Limiter
	// listRunning limits the lists of recallInstances.
	listRunning *rate.Limiter

	hosting               goroutine.LongMutex // orders the changes of the hosted types, and guards what they depend on
	hasWorker, cannotSign bool
	builtin               builtinRole
	temporaryHost         temporaryHost
}

var (
	_ block.HTTP         = (*Block)(nil)
	_ block.GRPC         = (*Block)(nil)
	_ block.GRPCServices = (*Block)(nil)
	_ block.Describer    = (*Block)(nil)
	_ block.Applier      = (*Block)(nil)
)

// New returns a Block. End it with Leave and Stop.
func New(o Options) *Block {
	o.MaxBodySize = cmp.Or(o.MaxBodySize, defaults.MaxBodySize)
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	log := telemetry.Scope(o.Log, "dapr.runtime.wfengine")
	// In the metrics, Dapr leaves an unset namespace empty.
	observer := observe.New(observe.Options{
		Namespace: o.Namespace, MaxPayload: o.MaxBodySize, Metrics: o.Metrics, Tracer: o.Tracer, Log: log, Symptoms: o.Symptoms,
	})
	o.Namespace = cmp.Or(o.Namespace, "default")
	b := &Block{o: o, log: log, observer: observer, deriver: workflowkey.NewDeriver(o.Files)}
	b.spelling = nearmiss.New(log, nearmiss.Names{Of: "the start of a workflow", Exact: startOptions})
	b.ignored = jsonbody.NewWarner(log)
	b.serving, b.stop = context.WithCancel(context.Background())
	b.temporaryHost.wanted = make(chan struct{}, 1)
	b.standby.status.Store(new(standbyStatus))
	b.workerLeft.Store(new(o.Clock.Now()))
	b.recallNames = rate.NewLimiter(rate.Every(recallNamesEvery), 1)
	b.listRunning = rate.NewLimiter(rate.Every(listRunningEvery), 1)
	b.config.Store(resource.NewConfiguration())
	b.keys.Store(new(keyRules))
	b.records = record.New(o.Store, engine.WorkflowType(o.Namespace, o.AppID), record.Options{KeepRaw: o.Signer.Able()})
	b.unmatched = unmatched.New(b.records.Load)
	b.limiter = limiter.New(o.Scheduler, o.Clock, b.log)
	b.pool = workers.New(workers.Options{
		MaxBodySize: o.MaxBodySize, Connected: b.connected, Limits: func() resource.Workflow { return b.config.Load().Spec.Workflow },
		Limiter: b.limiter, Sized: observer.WorkflowPayload, PingInterval: o.PingInterval, Clock: o.Clock, Log: b.log,
	})
	b.matcher = matching.New(matching.Options{
		AppID: o.AppID, Workers: b.pool, ActorType: activity.Type(o.Namespace, o.AppID), Placement: o.Actors.Placement(), Peers: o.Actors.Host(),
		Stalls: func() bool { return !b.config.Load().Spec.Workflow.FailsOnCodeMismatch() },
	})
	b.watcher = timeouts.New(o.AppID, b.timeLimit, o.Clock, o.Hooks != nil)
	b.activities = activity.New(activity.Options{
		AppID: o.AppID, Namespace: o.Namespace, Workers: activityWorkers{b.pool, b}, Placement: wakingPlacement{o.Actors.Placement(), b}, Peers: o.Actors.Host(),
		Deliver: func(ctx context.Context, appID, instanceID, executionID string, result *protos.HistoryEvent) error {
			return b.engine.Deliver(ctx, appID, instanceID, executionID, result)
		},
		Reread: func(ctx context.Context, instanceID, executionID string, taskID int32) (*protos.ActivityInvocation, error) {
			return b.engine.Reread(ctx, instanceID, executionID, taskID)
		},
		Reserve: b.reserveSlot, Load: o.Load, Failures: b.failurePolicy, HoldTimeouts: b.watcher.Hold, Hashed: b.hashed, Limits: b.activityLimits, Limiter: b.limiter,
		Reports:  func(ctx context.Context, appID string) []slots.Report { return b.slotReports(ctx, "")(appID) },
		Balanced: func() bool { return b.config.Load().FeatureEnabled("WorkflowsClusteredDeployment") },
		Stopping: b.isStopping, Ending: b.isEnding,
		Access: o.Access, Signer: o.Signer, Clock: o.Clock, Hooks: o.Hooks, Log: b.log,
	})
	if o.Broker != nil {
		b.publisher = lifecycle.New(lifecycle.Options{
			Settings: func() resource.LifecycleEvents { return b.config.Load().Spec.Workflow.LifecycleEvents }, Broker: o.Broker, EachTime: o.Hooks != nil,
		})
	}
	b.engine = engine.New(engine.Options{
		AppID: o.AppID, Namespace: o.Namespace, Records: b.records, Workers: countedWorkers{turnWorkers{b.pool, b.matcher, o.MCP, b}, o.Work}, Activities: b.activities, Scheduler: o.Scheduler,
		Actors: wakingActors{o.Actors.Host(), b}, Placement: o.Actors.Placement(), Lifecycle: b.publisher, AwaitRedeliveries: b.awaitRedeliveries, AssignKey: b.assignKey, Replay: b.replay,
		RecordsWaits: b.recordsWaits, ReadsAllEvents: b.readsAllEvents,
		Load:       o.Load,
		Failures:   b.failurePolicy,
		MaxRunning: b.maxRunning, LacksWorker: b.lacksWorker, Stopping: b.isStopping,
		Retention: b.retention, Access: o.Access, Signer: o.Signer, Observer: observer, Clock: o.Clock, ClockJumps: o.Hooks != nil, Log: b.log,
	})
	o.Symptoms.AddSettings(b.misspelledSettings)
	o.Symptoms.AddSource(b.stuckInstances)
	o.Symptoms.AddAlerting(o.Metrics, o.Namespace, symptom.Unverified, b.engine.Unverified().Symptoms)
	o.Symptoms.AddSource(b.crashingTasks)
	o.Symptoms.AddSource(b.hangingActivities)
	o.Symptoms.AddSource(b.stuckQueues)
	o.Symptoms.AddSource(b.unconsumedEvents)
	o.Symptoms.AddSource(b.unattendedInstances)
	o.Symptoms.AddSource(b.holdingInstances)
	o.Symptoms.AddSource(b.unreadyWorkers)
	o.Symptoms.AddSource(b.hintAtUnknownWait)
	b.queueView = queueview.View{AppID: o.AppID, Queues: b.engine.Queues(), Get: b.records.Get, Now: o.Clock.Now}
	o.Symptoms.AddSource(b.heldUpQueues)
	observer.WatchWaiting("payload", b.activities.WaitingForMemory)
	o.Work.AddSource(func() (queued, running int) { return b.engine.DeferredTurns(), 0 })
	o.Work.AddSource(b.activities.Load)
	o.Work.AddBacklog(b.activities.Backlog)
	return b
}

// Apply implements block.Applier. New limits apply to the turns and activities that wait, new time limits also to running
// activities, and a new retention to the instances that end later.
func (b *Block) Apply(ctx context.Context, s *resource.Settings) error {
	b.keys.Store(compileKeys(s.Configuration.Spec.Workflow.Keys))
	b.applied.Store(s)
	former := b.config.Swap(s.Configuration)
	b.followLimits(former)
	b.followMaxRunning(former)
	b.watcher.Review()
	b.observer.SetMetrics(s.Configuration.MetricsEnabled(), s.Configuration.Metrics().WorkflowBuckets())
	b.followSigner(ctx)
	return nil
}

// retention returns how long an instance is kept after its end, or false for ever.
func (b *Block) retention(status protos.OrchestrationStatus) (time.Duration, bool) {
	p := b.config.Load().Spec.Workflow.StateRetentionPolicy
	own := map[string]*resource.Duration{"COMPLETED": p.Completed, "FAILED": p.Failed, "TERMINATED": p.Terminated}[statusName(status)]
	if keep := cmp.Or(own, p.AnyTerminal); keep != nil {
		return time.Duration(*keep), true
	}
	return 0, false
}

// Describe implements block.Describer.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) {
	res.Workflows = &runtimev1.MetadataWorkflows{ConnectedWorkers: int32(b.pool.Connections())}
}
