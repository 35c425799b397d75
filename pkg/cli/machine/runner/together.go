package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// dashboardDelay is how long the dashboard's URL waits for the apps, after whose start it is printed. The dashboard shows why one
// never starts.
const dashboardDelay = 3 * time.Second

// announcer prints the status lines of apps. Scripts read them, and they differ between a single app and a run file.
// The goroutines of several apps call it concurrently.
type announcer interface {
	// introduce names a run that is about to start. index is its position among the apps.
	introduce(r *run, index int)
	sidecarStarted(r *run, ready bool)
	// up is called each time an app can be called, also after a restart. last is true once, when this
	// completes the start of all apps.
	up(r *run, last bool)
	// notStarted is called instead of all other methods if an app's run was never created.
	notStarted(appID string, err error)
	ended(r *run, result result, request *stopRequest)
}

// together runs one or more apps.
type together struct {
	Streams
	console   *logs.Console
	announcer announcer
	// stopFiles lets "dapr stop" stop individual apps.
	stopFiles bool
	// runFile is the path of the run file. With it, other commands see the apps that have no sidecar, and can start them.
	runFile string
	// keepsCrashes records the apps that have crashed beyond the end of the run.
	keepsCrashes bool

	session         *process.Session
	stopCtx, forced context.Context //nolint:containedctx // they end with the run
	// keys delivers the stop requests that the user has typed into an app's terminal.
	keys chan struct{}
	// running counts the apps that have not exited, and notUp counts those that cannot be called yet.
	running, notUp atomic.Int64
	// members has the first start of each app. Once the run is over, latest has the last start of each.
	members, latest []*member
	// endPreparation withdraws the note of each app that it waits for its steps. The note lasts until the app has a sidecar
	// or another note, so that "dapr doctor" never finds a run without apps.
	endPreparation []func()
	// dashboardTimer announces the dashboard, unless all apps are up by then. It is nil without a dashboard.
	dashboardTimer *time.Timer
}

// member is one start of one app.
type member struct {
	options RunOptions
	ports   ports
	// stopCtx is canceled when the app must stop.
	stopCtx context.Context //nolint:containedctx // it ends with the app
	stop    context.CancelCauseFunc
	// turn is closed when the app may start: when the previous app in the file has started, or is waiting for its
	// dependencies.
	turn chan struct{}
	// run is valid after started is closed.
	run *run
	// up is closed when the app can be called.
	started, up, ended chan struct{}
	// succeeded is closed when the app has exited with code 0, although its watch or its restart policy keeps it from ending.
	succeeded chan struct{}
	// result and stopped are valid after ended is closed. stopped means that "dapr stop" has stopped the app.
	result  result
	stopped bool
	// again marks a restart of the app. If a restart fails, the other apps keep running.
	again bool
	// restartDelay is set if the restart policy lets a new member follow. It is valid after ended is closed.
	restartDelay time.Duration
	// cause says how the sidecar of the previous member has crashed, or is "".
	cause   string
	created time.Time
	past
}

func newMember(ctx context.Context, o RunOptions, p ports) *member {
	m := &member{options: o, ports: p, created: time.Now(), past: past{delays: newDelays()}}
	m.turn, m.started, m.up, m.ended = make(chan struct{}), make(chan struct{}), make(chan struct{}), make(chan struct{})
	m.succeeded = make(chan struct{})
	m.stopCtx, m.stop = context.WithCancelCause(ctx)
	return m
}

func (m *member) failed() bool { return m.result.err != nil || m.result.complete && m.result.code != 0 }

func (m *member) failedForGood() bool { return m.failed() && !m.restarts() }

func (m *member) restarts() bool { return m.restartDelay > 0 }

// run runs the apps until all have ended. Their results are in the members.
func (t *together) run(ctx context.Context, apps []RunOptions) (err error) {
	session, ports, err := prepare(apps)
	if err != nil {
		return err
	}
	t.session = session
	if apps[0].Isolation.Session == nil {
		defer func() { err = errors.Join(err, session.Close()) }()
	}
	defer func() { _ = closePorts(ports) }() // those of apps that have not started

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopEvents, err := process.StopRequests(ctx)
	if err != nil {
		return err
	}
	if t.Adviser != nil {
		stop := t.Adviser.Open(ctx, apps, consoleReporter{t.console, t.Report})
		defer stop()
	}
	forgetCrashes(apps)
	t.keys = make(chan struct{}, 2)
	t.stopCtx, t.forced = watch(ctx, t.Signals, stopEvents, t.keys)
	if t.Dashboard != "" {
		t.dashboardTimer = time.AfterFunc(dashboardDelay, t.announceDashboard)
		defer t.dashboardTimer.Stop()
	}
	for i := range apps {
		t.endPreparation = append(t.endPreparation, t.announceSteps(&apps[i]))
		defer t.endPreparation[i]()
	}
	apps, closeDatabases, err := t.openDatabases(apps)
	defer closeDatabases()
	if err != nil {
		return t.unlessStopped(err)
	}
	stopSteps, err := t.startSteps(apps)
	if err != nil {
		if err = t.unlessStopped(err); err != nil {
			t.keepFailedStep(apps, err)
		}
		return err
	}
	defer stopSteps()
	// over is canceled when all apps must stop or have exited.
	over, finish := context.WithCancel(t.stopCtx)
	defer finish()
	t.running.Store(int64(len(apps)))
	t.notUp.Store(int64(len(apps)))
	for i, o := range apps {
		t.members = append(t.members, newMember(ctx, o, ports[i]))
	}
	close(t.members[0].turn)
	t.latest = make([]*member, len(apps))
	var starting sync.WaitGroup
	for i, m := range t.members {
		go t.live(m, i, finish)
		starting.Go(func() { t.latest[i] = t.startOnRequest(ctx, over, i, finish) })
	}
	starting.Wait()
	request := requestOf(t.stopCtx)
	if request != nil {
		t.announceStop()
	}
	process.PauseEvents(t.forced, t.started())
	for _, m := range slices.Backward(t.latest) {
		m.stop(cmp.Or(request, &stopRequest{}))
		<-m.ended
	}
	if t.keepsCrashes && request == nil {
		t.keepCrashes()
	}
	return nil
}

// unlessStopped returns the error of what prepares the apps, or nil if a request to stop has caused it.
func (t *together) unlessStopped(err error) error {
	if requestOf(t.stopCtx) == nil {
		return err
	}
	t.announceStop()
	return nil
}

func (t *together) announceStop() {
	if t.Brief {
		t.console.Say(t.Report.Info, "Stopping after the running work. Ctrl-C stops at once")
		return
	}
	t.console.Say(t.Report.Info, "terminated signal received: shutting down")
}

// started returns the footprints of the running apps' sidecars, which are needed to pause them.
func (t *together) started() []process.Footprint {
	var all []process.Footprint
	for _, m := range t.latest {
		if goroutine.IsClosed(m.started) && !goroutine.IsClosed(m.ended) {
			all = append(all, process.SidecarOnly(m.options.Layout, m.options.Grace, m.run.sidecar.PID))
		}
	}
	return all
}

// live runs one app. It calls finish if the app cannot start, or is the last one to exit.
func (t *together) live(m *member, i int, finish func()) {
	defer close(m.ended)
	defer t.endPreparation[i]()
	if m.again {
		defer func() { _ = m.ports.close() }() // if it has not started
	}
	defer func() {
		if !m.restarts() && t.running.Add(-1) == 0 {
			finish()
		}
	}()
	select {
	case <-m.turn:
	case <-m.stopCtx.Done():
	}
	if m.stopCtx.Err() != nil {
		m.result.code = 1
		if request := requestOf(t.stopCtx); request != nil {
			m.result.code = request.code()
		}
		return
	}
	next := sync.OnceFunc(func() {
		if i+1 < len(t.members) && !m.again {
			close(t.members[i+1].turn)
		}
	})
	var err error
	if len(m.options.DependsOn) > 0 {
		next()
		t.endPreparation[i]()
		if err = t.await(m); m.stopCtx.Err() != nil {
			return
		}
	}
	if m.again {
		err = m.reserveAgain()
	}
	var r *run
	if err == nil {
		r, err = newRun(m.options, t.Streams, m.ports, t.session, t.console)
	}
	if err != nil {
		t.announcer.notStarted(m.options.displayName(), err)
		m.result = result{code: 1, err: err}
		if !m.again || t.planRestart(m) {
			finish()
		}
		return
	}
	r.history = m.history
	r.again = m.again
	r.onUp = func() { t.noteUp(m, r) }
	r.onSuccess = sync.OnceFunc(func() { close(m.succeeded) })
	t.connect(r)
	m.run = r
	if m.cause != "" { // "dapr logs" shows only the last start
		fmt.Fprintf(r.logs.Both, "%s, so the app starts again\n", m.cause)
	}
	startErr := t.start(m.stopCtx, r, i)
	t.endPreparation[i]()
	if startErr == nil {
		stopCtx, done := m.stopCtx, func() {}
		if t.stopFiles {
			stopCtx, done = process.WatchStopFile(stopCtx, instances.StopFile(r.Layout.Instances(), r.sidecar.PID))
		}
		close(m.started)
		next()
		startErr = r.wait(stopCtx)
		m.stopped = stopCtx.Err() != nil
		done()
	}
	// A signal to all processes can terminate the app before the runner stops it.
	request := cmp.Or(requestOf(t.stopCtx), requestOf(m.stopCtx))
	m.result = r.end(t.forced, request, startErr)
	m.result.err = errors.Join(m.result.err, r.close())
	t.announcer.ended(r, m.result, request)
	m.history = r.history
	if t.endsRun(m, startErr, request) {
		finish()
		return
	}
	hasDoneItsWork := request == nil && !m.failed() && !m.restarts()
	if hasDoneItsWork && t.running.Load() > 1 {
		r.markUp() // it may have ended before the others are up
	}
}

// noteUp announces that an app is up. It is called again after each restart.
func (t *together) noteUp(m *member, r *run) {
	first := !goroutine.IsClosed(m.up)
	if first {
		close(m.up)
	}
	last := first && t.notUp.Add(-1) == 0
	if last && r.join == nil {
		t.announceURLs()
	}
	switch {
	case last && t.Dashboard != "":
		t.dashboardTimer.Stop()
		t.announceDashboard()
	case last && r.join == nil:
		r.say(r.Report.Info, "To see apps, traces, events and state in a browser: dapr dashboard")
	}
	t.announcer.up(r, last)
}

func (t *together) announceDashboard() {
	t.console.Say(t.Report.Info, "The dashboard is at %s", t.Dashboard)
}

// announceURLs prints where the apps that have a port can be called.
func (t *together) announceURLs() {
	for _, m := range t.members {
		if url := m.options.appURL(); url != "" && len(m.options.Command) > 0 {
			t.console.Say(t.Report.Info, "%s is at %s", m.options.displayName(), url)
		}
	}
}

// connect gives a run the standard input if it may read it, and lets it stop all apps.
func (t *together) connect(r *run) {
	if t.runFile != "" && !r.Terminal {
		r.In = nil
	}
	r.stopping = t.stopCtx.Done()
	r.stopAll = func() {
		goroutine.Wake(t.keys) // only the first two stop requests have an effect
	}
}

// start starts the sidecar, waits until it is ready, and starts the app.
func (t *together) start(ctx context.Context, r *run, index int) error {
	t.announcer.introduce(r, index)
	ready, err := r.openSidecar(ctx)
	if err != nil {
		return err
	}
	t.announcer.sidecarStarted(r, ready)
	if len(r.Command) == 0 {
		r.markUp()
		return nil
	}
	if r.Terminal && r.In != nil && r.InTerminal && runtime.GOOS != "windows" {
		r.say(r.Report.Info, "%s has the terminal, and gets Ctrl-C. Press that twice to stop", r.AppID)
	}
	if !r.portIsTaken() { // a program may have taken it while the sidecar was starting
		if err := r.guardPort(ctx); err != nil {
			return err
		}
	}
	return r.openApp(ctx)
}

// await waits for an app's dependencies. It returns an error if one of them has exited too early.
func (t *together) await(m *member) error {
	defer t.announceWait(m)()
	for _, other := range t.members {
		stage, depends := m.options.DependsOn[other.options.AppID]
		if depends && !other.reaches(m.stopCtx, stage) {
			return fmt.Errorf("it depends on the app %s, which ended without reaching the state %q", other.options.displayName(), stage)
		}
	}
	return nil
}

// reaches waits until the app has reached a stage, and reports whether it has.
func (m *member) reaches(ctx context.Context, stage Stage) bool {
	reached := map[Stage]chan struct{}{Started: m.started, Healthy: m.up, Completed: m.succeeded}[stage]
	select {
	case <-reached:
	case <-m.ended:
	case <-ctx.Done():
		return false
	}
	switch stage {
	case Completed:
		return goroutine.IsClosed(m.succeeded) || !m.failed()
	case Healthy:
		if goroutine.IsClosed(m.ended) {
			return false
		}
		cancel := m.run.Background.afterTimeout(func() { m.run.giveUp("it does not pass its health check") })
		defer cancel()
		for !goroutine.IsClosed(m.ended) && ctx.Err() == nil {
			if m.run.healthy(ctx) {
				return true
			}
			backoff.Sleep(ctx, portInterval)
		}
		return false
	}
	return goroutine.IsClosed(m.started)
}

// prepare chooses the ports of the apps, binds those of the sidecars, and starts the session of the apps.
func prepare(apps []RunOptions) (*process.Session, []ports, error) {
	if err := chooseAppPorts(apps); err != nil {
		return nil, nil, err
	}
	ports, err := reservePorts(apps)
	if err != nil {
		return nil, nil, err
	}
	if session := apps[0].Isolation.Session; session != nil {
		return session, ports, nil
	}
	session, err := process.NewSession(apps[0].Watchdog, apps[0].Env)
	if err != nil {
		return nil, nil, errors.Join(err, closePorts(ports))
	}
	return session, ports, nil
}
