package standalone

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/instances"
)

// RunFile is a list of apps that run together.
type RunFile struct {
	// Path is the absolute path of the file, or StandardInput.
	Path string
	// Name is the name that the file gives itself, or "".
	Name string
	Apps []RunOptions
}

// StandardInput is the path of a run file that was read from the standard input.
const StandardInput = "-"

// appStyles are the colours of the apps of a run file. Red is for errors.
var appStyles = []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}

// RunTogether runs all apps of a run file until the last one has ended or a signal arrives. The
// apps start in the order of the file and are stopped in reverse order. If one cannot start, the
// others are stopped. If one ends later, the others go on.
//
// After it returns, no process, socket or registry entry of the apps is left. code is 1 if an app
// has failed.
func RunTogether(ctx context.Context, f RunFile, s Streams) (code int, err error) {
	for i := range f.Apps {
		if err := f.Apps[i].Complete(); err != nil {
			return 1, fmt.Errorf("app %s: %w", f.Apps[i].AppID, err)
		}
	}
	if err := f.checkNotRunning(); err != nil {
		return 1, err
	}
	session, ports, err := prepare(f.Apps)
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, session.close()) }()
	defer func() { _ = closePorts(ports) }() // those of apps that have not started

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopEvents, err := stopRequests(ctx)
	if err != nil {
		return 1, err
	}
	asked, forced := watch(ctx, s.Signals, stopEvents)
	t := &together{RunFile: f, Streams: s, session: session, console: &console{color: s.Color}, forced: forced}
	return t.run(ctx, asked, ports), nil
}

// checkNotRunning returns an error if the apps of the file run already.
func (f *RunFile) checkNotRunning() error {
	running, err := instances.List(f.Apps[0].Layout.Instances())
	if err != nil || f.Path == StandardInput {
		return err
	}
	for _, i := range running {
		if i.Extended[templatePath] == f.Path && !Abandoned(i) {
			return fmt.Errorf("the apps of %s are already running: stop them with \"dapr stop -f %s\"", f.Path, f.Path)
		}
	}
	return nil
}

// templatePath is the name of the metadata with the path of the run file.
const templatePath = "runTemplatePath"

// together runs the apps of one run file.
type together struct {
	RunFile
	Streams
	session *session
	console *console
	forced  context.Context //nolint:containedctx // it ends with the run
	// running is the number of apps that have not ended, and notUp of those that cannot be
	// called yet.
	running, notUp atomic.Int64
	members        []*member
}

// member is one app of a run file.
type member struct {
	options RunOptions
	ports   ports
	style   string
	// asked ends when the app must stop.
	asked context.Context //nolint:containedctx // it ends with the app
	stop  context.CancelCauseFunc
	// turn is closed when the app may start: when the one before it in the file has started, or
	// waits for others.
	turn chan struct{}
	// run is valid after started is closed.
	run *run
	// up is closed when the app can be called.
	started, up, ended chan struct{}
	// failed is valid after ended is closed.
	failed bool
}

// run runs all apps and returns the exit code. ports are those of the apps.
func (t *together) run(ctx, asked context.Context, ports []ports) (code int) {
	// over ends when all apps must stop or have ended.
	over, finish := context.WithCancel(asked)
	defer finish()
	t.running.Store(int64(len(t.Apps)))
	t.notUp.Store(int64(len(t.Apps)))
	for i, o := range t.Apps {
		m := &member{options: o, ports: ports[i], style: appStyles[i%len(appStyles)]}
		m.turn, m.started, m.up, m.ended = make(chan struct{}), make(chan struct{}), make(chan struct{}), make(chan struct{})
		m.asked, m.stop = context.WithCancelCause(ctx) //nolint:fatcontext // each app has its own
		t.members = append(t.members, m)
	}
	close(t.members[0].turn)
	for i := range t.members {
		go t.live(i, finish)
	}
	<-over.Done()
	if requestOf(asked) != nil {
		t.console.say(t.Report.Info, "terminated signal received: shutting down")
	}
	pauseEvents(t.forced, t.started())
	for _, m := range slices.Backward(t.members) {
		m.stop(&stopRequest{})
		<-m.ended
		if m.failed {
			code = 1
		}
	}
	return code
}

// started returns what is needed to pause the apps that have started.
func (t *together) started() []footprint {
	var all []footprint
	for _, m := range t.members {
		if isClosed(m.started) && !isClosed(m.ended) {
			all = append(all, sidecarOnly(m.options.Layout, m.options.Grace, m.run.sidecar.cmd.Process.Pid))
		}
	}
	return all
}

// live runs one app. It calls finish if the app cannot start, or is the last one that ends.
func (t *together) live(i int, finish func()) {
	m := t.members[i]
	defer close(m.ended)
	defer func() {
		if t.running.Add(-1) == 0 {
			finish()
		}
	}()
	select {
	case <-m.turn:
	case <-m.asked.Done():
		return
	}
	next := sync.OnceFunc(func() {
		if i+1 < len(t.members) {
			close(t.members[i+1].turn)
		}
	})
	if len(m.options.DependsOn) > 0 {
		next()
	}
	err := t.await(m)
	if m.asked.Err() != nil {
		return
	}
	var r *run
	if err == nil {
		r, err = newRun(m.options, t.Streams, m.ports, t.session, t.console)
	}
	if err != nil {
		t.console.say(t.Report.Failure, "App %s did not start: %v", m.options.AppID, err)
		m.failed = true
		finish()
		return
	}
	r.label = m.options.AppID + ": "
	r.stopCommand = "dapr stop -f " + t.Path
	r.appPrefix, r.appStyle = "== APP - "+m.options.AppID+" == ", m.style+";1"
	r.sidecarPrefix, r.sidecarStyle = "== DAPR - "+m.options.AppID+" == ", m.style
	r.onUp = sync.OnceFunc(func() { // an app that starts again is up several times
		close(m.up)
		t.noteUp()
	})
	m.run = r
	startErr := t.start(m.asked, r)
	if startErr == nil {
		asked, done := watchStopFile(m.asked, stopFile(r.Layout.Instances(), r.sidecar.cmd.Process.Pid))
		close(m.started)
		next()
		startErr = r.wait(asked)
		done()
	}
	request := requestOf(m.asked)
	result := r.end(t.forced, request, startErr)
	result.err = errors.Join(result.err, r.close())
	m.failed = t.report(r, result, request)
	switch {
	case startErr != nil, m.failed && t.Background.isAwaited():
		finish()
	case !m.failed && request == nil && t.running.Load() > 1:
		r.markUp() // an app that has done its work before the others are up
	}
}

// await waits for the apps that an app depends on. It returns an error if one of them has ended too
// early.
func (t *together) await(m *member) error {
	for _, other := range t.members {
		stage, depends := m.options.DependsOn[other.options.AppID]
		if depends && !other.reaches(m.asked, stage) {
			return fmt.Errorf("it depends on the app %s, which ended without reaching the state %q", other.options.AppID, stage)
		}
	}
	return nil
}

// reaches waits until the app has reached a stage, and reports whether it has.
func (m *member) reaches(ctx context.Context, stage Stage) bool {
	reached := map[Stage]chan struct{}{Started: m.started, Healthy: m.up, Completed: m.ended}[stage]
	select {
	case <-reached:
	case <-m.ended:
	case <-ctx.Done():
		return false
	}
	switch stage {
	case Completed:
		return !m.failed
	case Healthy:
		if isClosed(m.ended) {
			return false
		}
		cancel := m.run.Background.afterTimeout(func() { m.run.giveUp("it does not pass its health check") })
		defer cancel()
		for !isClosed(m.ended) && ctx.Err() == nil {
			if m.run.healthy(ctx) {
				return true
			}
			select {
			case <-time.After(portInterval):
			case <-ctx.Done():
			}
		}
		return false
	}
	return isClosed(m.started)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// start starts an app with its sidecar.
func (t *together) start(ctx context.Context, r *run) error {
	r.say(r.Report.Info, "Validating config and starting app %q", r.AppID)
	if _, err := r.openSidecar(ctx); err != nil {
		return err
	}
	r.register(ctx, templatePath, t.Path)
	if t.Name != "" {
		r.register(ctx, "runTemplateName", t.Name)
	}
	r.say(r.Report.Info, "Started Dapr with app id %q. HTTP Port: %d. gRPC Port: %d", r.AppID, r.ports.http, r.ports.grpc)
	r.say(r.Report.Info, "Writing log files to directory : %s", r.LogFolder)
	if len(r.Command) == 0 {
		r.warn("it has no command, so only its sidecar runs")
		r.markUp()
		return nil
	}
	return r.openApp(ctx)
}

// noteUp notes that one more app can be called.
func (t *together) noteUp() {
	switch {
	case t.notUp.Add(-1) > 0:
	case t.Background != nil:
		t.console.say(t.Report.Success, "You're up and running in the background! To stop all apps: dapr stop -f %s", t.Path)
		t.Background.leave(allUp)
	default:
		t.console.say(t.Report.Success, "You're up and running! Press Ctrl-C to stop all apps.")
	}
}

// report prints how an app has ended, and tells whether it has failed.
func (t *together) report(r *run, result result, request *stopRequest) (failed bool) {
	switch {
	case result.err != nil:
		t.console.say(t.Report.Failure, "App %s: %v", r.AppID, result.err)
	case !result.complete: // stopped before it started
		return false
	case result.code == 0:
		t.console.say(t.Report.Success, "%sExited App successfully", r.label)
		return false
	case request != nil:
		t.console.say(t.Report.Failure, "App %s exited with code %d", r.AppID, result.code)
	default:
		t.console.say(t.Report.Failure, "App %s exited with code %d%s", r.AppID, result.code, r.tail())
	}
	return true
}
