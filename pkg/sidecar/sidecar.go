package sidecar

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/actor"
	"github.com/hyperdapr/dapr/pkg/blocks/invoke"
	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/sidecar/metadata"
	"github.com/hyperdapr/dapr/pkg/sidecar/opener"
	"github.com/hyperdapr/dapr/pkg/system/signals"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// scopeRuntime is the scope of log lines about the whole process.
const scopeRuntime = "dapr.runtime"

// Sidecar is one sidecar. Its parts live as long as the process and take new
// settings in place.
type Sidecar struct {
	o         *Options
	lookupEnv LookupEnv
	base      *slog.Logger // without scope
	log       *slog.Logger
	started   time.Time
	listeners *listeners
	source    source
	loaded    resource.Loaded // result of the last successful load
	identity  *identity       // nil without mTLS
	warned    map[string]bool
	// loadWarnings are the texts of warnOnce since the last load began.
	loadWarnings []string

	// operatorConn is the connection to the operator; nil outside Kubernetes.
	operatorConn *grpc.ClientConn
	// registration is the entry in the registry of this machine, or nil.
	registration *instances.Registration
	extended     metadata.Extended

	// secret is what other sidecars must send with their calls; empty unless
	// Options.SameUserOnly is set. Only the same user can read it in the registry.
	secret string

	// test is nil outside "dapr test". leaveTest is nil until its routes are served.
	test      *testapi.Mode
	leaveTest func() error
	// kept is nil outside "dapr dashboard --kept".
	kept *testapi.KeptApp

	ready      *health.Readiness
	drain      *drain
	appOutage  atomic.Pointer[symptom.Symptom] // nil unless the app is down or unhealthy
	pauseKey   string                          // see pauseRoutes
	metrics    *telemetry.Metrics
	tracer     *tracing.Tracer
	symptoms   *diagnostics.Recorder
	admission  *admission.Load
	lostFiles  driverreport.LostFiles
	risks      driverreport.Risks
	app        *app.Channel            // nil when the app takes no calls
	sessions   *join.Registry          // nil unless "dapr run --join" is allowed
	scheduler  *schedulerclient.Client // nil without a scheduler
	work       *workload.Tracker       // nil without a scheduler
	blocks     []block.Block
	secrets    *secret.Block
	middleware *middleware.Block
	invoke     *invoke.Block
	actors     *actor.Block
	workflows  *workflow.Block
	events     *pubsub.Block
	targets    targets
	mcp        *mcpworkflow.Servers
	owners     map[string]component.Owner // by category
	servers    *servers
	opener     *opener.Opener
	settings   atomic.Pointer[resource.Settings]
	absent     atomic.Pointer[absentComponents]

	// end ends Run: at once with errForced, and else gracefully. Run returns its argument.
	end context.CancelCauseFunc
	// asked has the cause of the first call of end. After a signal, the context of Run cannot tell it.
	asked chan error
	// signalled is closed when the sidecar begins to end. terminating is closed when its pod terminates.
	signalled     <-chan struct{}
	terminating   chan struct{}
	terminateOnce sync.Once
}

// New opens the ports, adds the sidecar to the registry of this machine and
// creates its parts. Call Close at the end.
func New(o *Options, env LookupEnv, log *slog.Logger) (*Sidecar, error) {
	return newWith(nil, o, env, log)
}

// newWith is New for a sidecar that has more blocks than those of newBlocks.
func newWith(more []block.Block, o *Options, env LookupEnv, log *slog.Logger) (*Sidecar, error) {
	inherited, err := freeport.Adopt(env.get(freeport.Env))
	if err != nil {
		return nil, err
	}
	defer inherited.Close()
	l, err := bind(o, inherited)
	if err == nil && o.needsIdentity() {
		// Until there is a certificate, clients would wait for a response, and programs that only connect
		// would take the sidecar for ready.
		err = l.pause()
	}
	if err != nil {
		return nil, err
	}
	recorder := diagnostics.New(telemetry.Scope(log, scopeRuntime))
	recorder.AddPublicName(o.AppID)
	if env.get(symptom.NoticeVariable) == "true" {
		recorder.EnableNotices(log)
	}
	log = recorder.Watch(log)
	s := &Sidecar{
		o: o, lookupEnv: env, base: log, log: telemetry.Scope(log, scopeRuntime), started: time.Now(),
		listeners: l, warned: make(map[string]bool), ready: health.New(o.AppID), metrics: telemetry.NewMetrics(o.AppID),
		terminating: make(chan struct{}), symptoms: recorder,
	}
	s.source = disk(o, withOwnVariables(env, o, s))
	if o.SameUserOnly && o.Mode == ModeStandalone {
		s.secret = rand.Text()
	}
	if s.test, err = testapi.Join(env.get(testapi.Env)); err == nil {
		s.kept, err = testapi.ReadKeptApp(env.get(testapi.KeptAppEnv))
	}
	if err == nil {
		err = s.join()
	}
	if err == nil {
		err = s.build(more)
	}
	if err == nil {
		err = s.serveTest()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.register()
	return s, nil
}

// disk is the source of resources outside Kubernetes.
func disk(o *Options, env LookupEnv) resource.Disk {
	filter := resource.Filter{AppID: o.AppID, Namespace: o.Namespace, PoliciesOfAllNamespaces: o.InProject}
	return resource.Disk{Configurations: o.ConfigPaths, LookupEnv: env, Folders: o.ResourcesPaths, Filter: filter}
}

// join prepares the connection to the control plane: the certificate and, in
// Kubernetes, the source of resources.
func (s *Sidecar) join() (err error) {
	if s.identity, err = s.newIdentity(); err != nil || s.o.Mode != ModeKubernetes {
		return err
	}
	s.source, s.operatorConn, err = s.operator()
	return err
}

// build creates the parts, but starts none of them.
func (s *Sidecar) build(more []block.Block) (err error) {
	if err := s.buildBlocks(more); err != nil {
		return err
	}
	s.drain.app, s.drain.actors, s.drain.workflows = s.app, s.actors, s.workflows
	s.owners = owners(s.blocks)
	s.explainAbsent()
	s.opener = opener.New(s.ready, s.metrics, s.log)
	s.opener.Strict = s.o.StrictComponents
	s.opener.StayReady = s.o.inPod()
	s.opener.Patience = s.startPatience()
	s.opener.ReportOutdated = func(text string) {
		if err := s.extended.SetOutdated(text); err != nil {
			s.log.Warn("`dapr list` does not show which components are outdated: " + err.Error())
		}
	}
	s.servers, err = s.newServers()
	return err
}

func (s *Sidecar) buildBlocks(more []block.Block) (err error) {
	if !s.o.transfer {
		if s.sessions, err = s.newSessions(); err != nil {
			return err
		}
	}
	name := rand.Text()
	s.scheduler = s.newScheduler(name)
	s.work = s.newTracker(name)
	s.drain, s.pauseKey = &drain{ready: s.ready}, rand.Text()
	if s.app, err = s.newApp(); err != nil {
		return err
	}
	s.blocks = append(s.newBlocks(), more...)
	if s.sessions != nil {
		s.blocks = append(s.blocks, s.sessions)
	}
	return nil
}

// register adds the sidecar to the registry of this machine. If that fails, the
// sidecar works, but other apps on this machine cannot find it.
func (s *Sidecar) register() {
	if s.o.Mode != ModeStandalone || s.o.Network != nil || s.o.transfer {
		return
	}
	dir := s.registry()
	if dir == "" {
		s.log.Warn("the user has no home directory, so `dapr list` does not show this app: set HOME or DAPR_RUNTIME_PATH")
		return
	}
	r, err := instances.Register(dir, instances.Instance{
		AppID: s.o.AppID, Namespace: s.o.Namespace, PID: os.Getpid(), Started: s.started,
		Address: s.internalAddress(), Secret: s.secret,
		HTTPPort: portOf(s.listeners.http...), GRPCPort: portOf(s.listeners.grpc...),
		MetricsPort: portOf(s.listeners.metrics), AppPort: s.o.AppPort, SocketDir: s.o.UnixDomainSocket,
		MetricsEnabled: s.o.EnableMetrics, MaxBodySize: s.o.MaxBodySize, ReadBufferSize: s.o.ReadBufferSize,
	})
	if err != nil {
		s.log.Log(context.Background(), levelOfUnregistered(dir, err), "`dapr list` does not show this app, and other apps may not find it: "+err.Error())
		return
	}
	s.registration = r
	s.extended.Stored, s.extended.With = r.SetExtended, r.WithRecord
	s.opener.ReportComponents = func(all []instances.Component) {
		if err := r.SetComponents(all); err != nil {
			s.log.Warn("`dapr components` does not show this app's components: " + err.Error())
		}
	}
}

// levelOfUnregistered returns the level at which the log has a failure to register in a directory. In the image, the home
// directory is /, which the user cannot write to, and no CLI or other sidecar would read the registry.
func levelOfUnregistered(registry string, err error) slog.Level {
	readOnly := errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
	if readOnly && registry == instances.Folder("/.dapr") {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// registry returns the directory in which the sidecars of this user register, or "".
func (s *Sidecar) registry() string {
	dir := instances.RuntimeDir(s.lookupEnv)
	if dir == "" || s.o.Network != nil {
		return ""
	}
	return instances.Folder(dir)
}

// peerRegistry returns the registry in which the secrets of other sidecars are, or "".
func (s *Sidecar) peerRegistry() string {
	if s.o.Mode != ModeStandalone {
		return ""
	}
	return s.registry()
}

// Close closes the ports and removes the sidecar from the registry.
func (s *Sidecar) Close() error {
	err := s.listeners.close()
	if s.servers != nil { // A sidecar that ends during its start has never served.
		s.servers.grpc.Stop()
		s.servers.internal.Stop()
	}
	if s.leaveTest != nil {
		err = errors.Join(err, s.leaveTest())
	}
	if s.operatorConn != nil {
		err = errors.Join(err, s.operatorConn.Close())
	}
	if s.registration != nil {
		err = errors.Join(err, s.registration.Close())
	}
	return err
}

// run runs one sidecar until a signal. The first signal ends it gracefully, the
// second at once.
func run(sig signals.Signals, o *Options, env LookupEnv, log *slog.Logger) error {
	if err := checkProgramEarly(sig.Stop, o, env, log); err != nil {
		return err
	}
	s, err := New(o, env, log)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- errors.Join(s.Run(sig.Stop, sig.Reload), s.Close()) }()
	select {
	case err := <-done:
		return err
	case <-sig.Forced.Done():
		err := context.Cause(sig.Forced)
		if !errors.Is(err, signals.ErrForced) {
			return <-done
		}
		return errors.Join(err, s.Close())
	}
}
