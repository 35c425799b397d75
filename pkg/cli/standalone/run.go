package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hyperdapr/dapr/pkg/instances"
)

// Streams are the inputs and outputs of a run.
type Streams struct {
	// In is the standard input of the app, or nil.
	In *os.File
	// InTerminal tells that In is a terminal.
	InTerminal bool
	Out, Err   io.Writer
	// Color tells that Out and Err support colours.
	Color bool
	// OnlyWarnings hides messages of the sidecar below the level warning if it runs with an
	// app. The log files still have them.
	OnlyWarnings bool
	// Background is set if Detach waits until all apps can be called. An app that fails while it
	// waits ends all apps.
	Background *Background
	// Signals delivers requests to end. The first ends the run, the second ends it without
	// grace.
	Signals <-chan os.Signal
	Report  Reporter
}

// Reporter prints status lines.
type Reporter interface {
	Info(format string, args ...any)
	Success(format string, args ...any)
	Warning(format string, args ...any)
	Failure(format string, args ...any)
}

const (
	// answerTimeout is the time in which a sidecar must answer.
	answerTimeout = time.Minute
	// readyTimeout is how long the start of the app waits for components.
	readyTimeout = 5 * time.Second
	// survivalTime is how long an app without a port must run in the background to count as started.
	survivalTime = time.Second
	// drainTimeout is how long to wait for the last output of a program that has ended.
	drainTimeout = time.Second
	// tailLines is the number of lines of an app that an error message repeats.
	tailLines = 10
)

// Run runs an app with its sidecar until one of them ends or a signal arrives. After it
// returns, no process, socket or registry entry of the run is left.
//
// code is the exit code of the app, or 128 plus the number of the signal that ended it. It
// is 0 if the app ended because Run asked it to. err tells why the run could not start or
// ended early.
func Run(ctx context.Context, o RunOptions, s Streams) (code int, err error) {
	if o.AppID == "" {
		if o.AppID, err = freeAppID(o.Layout); err != nil {
			return 1, err
		}
	}
	if err := o.Complete(); err != nil {
		return 1, err
	}
	session, ports, err := prepare([]RunOptions{o})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, session.close()) }()
	r, err := newRun(o, s, ports[0], session, &console{color: s.Color})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, r.close()) }()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopEvents, err := stopRequests(ctx)
	if err != nil {
		return 1, err
	}
	asked, forced := watch(ctx, s.Signals, stopEvents)
	err = r.start(asked)
	if err == nil {
		err = r.wait(asked)
	}
	request := requestOf(asked)
	if request != nil {
		r.say(s.Report.Info, "terminated signal received: shutting down")
	}
	result := r.end(forced, request, err)
	r.report(result)
	return result.code, result.err
}

// prepare chooses the ports of the apps, binds those of the sidecars, and starts the session of the apps.
func prepare(apps []RunOptions) (*session, []ports, error) {
	if err := chooseAppPorts(apps); err != nil {
		return nil, nil, err
	}
	ports, err := reservePorts(apps)
	if err != nil {
		return nil, nil, err
	}
	session, err := newSession(apps[0].Watchdog, apps[0].Env)
	if err != nil {
		return nil, nil, errors.Join(err, closePorts(ports))
	}
	return session, ports, nil
}

func freeAppID(l Layout) (string, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return "", err
	}
	taken := make(map[string]bool)
	for _, i := range running {
		taken[i.AppID] = true
	}
	return randomAppID(func(id string) bool { return taken[id] }), nil
}

// stopRequest is the cause of a context that ends because of a signal or "dapr stop".
type stopRequest struct{ signal os.Signal }

func (s *stopRequest) Error() string { return "asked to stop" }

// requestOf returns the request that ended asked, or nil.
func requestOf(asked context.Context) *stopRequest {
	var request *stopRequest
	_ = errors.As(context.Cause(asked), &request)
	return request
}

// code returns the exit code of a run that was interrupted before the app started.
func (s *stopRequest) code() int {
	number := syscall.SIGINT
	if n, ok := s.signal.(syscall.Signal); ok {
		number = n
	}
	return 128 + int(number)
}

// watch waits for requests to end. The first one ends the context asked, with a
// *stopRequest as its cause. The second one ends the context forced.
func watch(ctx context.Context, signals <-chan os.Signal, events <-chan struct{}) (asked, forced context.Context) {
	asked, ask := context.WithCancelCause(ctx)
	// The end of ctx must not end the grace.
	forced, force := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer force()
		for range 2 {
			request := &stopRequest{signal: os.Interrupt}
			select {
			case request.signal = <-signals:
			case <-events:
			case <-ctx.Done():
				return
			}
			ask(request)
		}
	}()
	return asked, forced
}

// run is one app with its sidecar.
type run struct {
	RunOptions
	Streams
	// label begins the warnings of the run. It is empty if there is only one run.
	label string
	// stopCommand ends this run and those that run with it.
	stopCommand string
	// prefixes and styles of the output of the app and of the sidecar
	appPrefix, sidecarPrefix string
	appStyle, sidecarStyle   string
	ports                    ports
	api                      *api
	supervisor               *supervisor
	logs                     *logFiles
	console                  *console
	outputs                  []*output
	// lastLine is the last line of the sidecar's log.
	lastLine atomic.Pointer[string]
	// lastLines are the last lines of the app, which lastLock protects.
	lastLines []string
	lastLock  sync.Mutex

	// servicesEnv and servicesArgs tell the sidecar where the local broker and the certificate
	// authority are.
	servicesEnv, servicesArgs []string
	// closeServices ends the use of the local service. It is nil if the run does not use it.
	closeServices func()

	sidecar, app *process
	// appPort is nil if the app has no port, or listens on it.
	appPort *appPort
	// onUp is called when the app can be called.
	onUp func()
	// wasUp tells that the app could be called at least once.
	wasUp atomic.Bool
}

// newRun prepares a run. It takes over the ports.
func newRun(o RunOptions, s Streams, p ports, session *session, c *console) (*run, error) {
	r := &run{
		RunOptions: o, Streams: s, ports: p, console: c, stopCommand: "dapr stop " + o.AppID,
		appPrefix: "== APP == ", appStyle: "92;1", sidecarPrefix: "== DAPR == ", sidecarStyle: "94;1",
	}
	r.onUp = r.sayRunning
	var err error
	if r.logs, err = createLogs(&o, time.Now()); err != nil {
		return nil, errors.Join(err, p.close())
	}
	network, address := o.apiAddress(r.ports)
	r.api = newAPI(network, address, lookup(o.Env, "DAPR_API_TOKEN"))
	if r.supervisor, err = newSupervisor(newFootprint(o.Layout.Instances(), o.Grace, sockets(o.UnixDomainSocket, o.AppID)), session); err != nil {
		return nil, errors.Join(err, r.logs.close(), p.close())
	}
	return r, nil
}

func (r *run) close() error {
	if r.closeServices != nil {
		r.closeServices()
	}
	return errors.Join(r.supervisor.close(), r.logs.close())
}

// say prints a status line.
func (r *run) say(line func(string, ...any), format string, args ...any) {
	r.console.say(line, format, args...)
}

func (r *run) warn(text string) { r.say(r.Report.Warning, "%s", r.label+text) }

// start starts the sidecar, waits until it is ready, and starts the app.
func (r *run) start(ctx context.Context) error {
	r.say(r.Report.Info, "Starting Dapr with id %s. HTTP Port: %d. gRPC Port: %d", r.AppID, r.ports.http, r.ports.grpc)
	ready, err := r.openSidecar(ctx)
	if err != nil {
		return err
	}
	if ready {
		r.say(r.Report.Info, "Dapr sidecar is up and running.")
	}
	if len(r.Command) == 0 {
		r.say(r.Report.Warning, "WARNING: no application command found.")
		r.markUp()
		return nil
	}
	return r.openApp(ctx)
}

// openSidecar starts the sidecar and waits until it is ready. If ready is false, it has printed
// the reason.
func (r *run) openSidecar(ctx context.Context) (ready bool, err error) {
	if err := r.startServices(ctx); err != nil {
		return false, err
	}
	if err := r.startSidecar(); err != nil {
		return false, err
	}
	if ready, err = r.awaitSidecar(ctx); err != nil {
		return false, err
	}
	r.register(ctx, "cliPID", strconv.Itoa(os.Getpid()))
	r.registerLog(ctx, "daprdLogPath", r.logs.sidecar)
	return ready, nil
}

// openApp starts the app.
func (r *run) openApp(ctx context.Context) error {
	if r.AppPort > 0 {
		var warning string
		if r.appPort, warning = newAppPort(&r.RunOptions); warning != "" {
			r.warn(warning)
		}
	}
	if err := r.startApp(); err != nil {
		return err
	}
	r.register(ctx, "appPID", strconv.Itoa(r.app.cmd.Process.Pid))
	r.register(ctx, "appCommand", strings.Join(r.Command, " "))
	r.registerLog(ctx, "appLogPath", r.logs.app)
	if r.appPort == nil && r.survives(ctx) {
		r.markUp()
	}
	return nil
}

// survives reports whether an app without a port counts as started. In the background, it must
// run for a moment first, because nobody would see that it fails.
func (r *run) survives(ctx context.Context) bool {
	if r.Background == nil {
		return true
	}
	select {
	case <-time.After(survivalTime):
		return true
	case <-r.app.done:
	case <-ctx.Done():
	}
	return false
}

// markUp notes that the app can be called.
func (r *run) markUp() {
	r.wasUp.Store(true)
	r.onUp()
}

func (r *run) sayRunning() {
	switch {
	case r.Background != nil:
		r.say(r.Report.Success, "You're up and running in the background! To see the logs: dapr logs %s. To stop: %s", r.AppID, r.stopCommand)
		r.Background.leave(allUp)
	case len(r.Command) == 0:
		r.say(r.Report.Success, "You're up and running! Dapr logs will appear here.")
	default:
		r.say(r.Report.Success, "You're up and running! Both Dapr and your app logs will appear here.")
		if r.OnlyWarnings {
			r.say(r.Report.Info, "Of the Dapr logs, only warnings and errors appear. To see all: dapr logs %s", r.AppID)
		}
	}
}

// checkPort prints once that the app listens on its port, or why it cannot be called.
func (r *run) checkPort() {
	if r.appPort.listens() {
		r.appPort = nil
		r.markUp()
		return
	}
	if warning := r.appPort.warning(func() []int {
		pids, _ := r.supervisor.members(appPart) // without them, the warning has no other ports
		return pids
	}); warning != "" {
		r.warn(warning)
	}
}

func (r *run) startSidecar() error {
	cmd := exec.Command(r.Daprd, append(r.sidecarArgs(r.ports), r.servicesArgs...)...)
	cmd.Env = append(r.sidecarEnv(), r.servicesEnv...)
	cmd.Dir = r.Dir
	release, err := r.ports.give(cmd)
	if err != nil {
		return err
	}
	out := r.output(r.sidecarPrefix, r.sidecarStyle, r.Out, r.logs.sidecar)
	out.onLine = func(line string) { r.lastLine.Store(&line) }
	switch {
	case r.SidecarLog == ToFile:
		out.filter = hideAll
	case r.OnlyWarnings && len(r.Command) > 0:
		out.filter = onlyWarnings
	}
	r.sidecar, err = launch(r.supervisor, sidecarPart, cmd, out, nil)
	release()
	if err != nil {
		return fmt.Errorf("start the sidecar: %w", err)
	}
	return nil
}

func (r *run) startApp() error {
	cmd := exec.Command(r.Command[0], r.Command[1:]...)
	cmd.Env = r.appEnv(r.ports)
	cmd.Dir = r.Dir
	started, err := r.connectInput(cmd)
	if err != nil {
		return err
	}
	app, err := launch(r.supervisor, appPart, cmd, r.appOutput(r.Out), r.appOutput(r.Err))
	started()
	if err != nil {
		return fmt.Errorf("start the app: %w", err)
	}
	r.app = app
	return nil
}

// connectInput connects the standard input of the app. Call the returned function when the
// app has started.
//
// The app cannot read from the terminal itself: it is in a background process group, and
// the system stops such processes when they read from a terminal.
func (r *run) connectInput(cmd *exec.Cmd) (started func(), err error) {
	if r.In == nil || !r.InTerminal {
		if r.In != nil {
			cmd.Stdin = r.In
		}
		return func() {}, nil
	}
	pr, pw, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	cmd.Stdin = pr
	return func() {
		_ = pr.Close() // the app has its own copy
		go func() {
			forwardTerminal(pw, r.In)
			_ = pw.Close()
		}()
	}, nil
}

func (r *run) appOutput(screen io.Writer) *output {
	out := r.output(r.appPrefix, r.appStyle, screen, r.logs.app)
	out.onLine = func(line string) {
		r.lastLock.Lock()
		defer r.lastLock.Unlock()
		r.lastLines = append(r.lastLines[max(0, len(r.lastLines)-tailLines+1):], line)
	}
	if r.AppLog == ToFile {
		out.filter = hideAll
	}
	return out
}

func (r *run) output(prefix, style string, screen io.Writer, log *logFile) *output {
	o := &output{console: r.console, prefix: prefix, style: style, screen: screen, log: io.Discard, merged: r.logs.both}
	if log != nil {
		o.log = log
	}
	r.outputs = append(r.outputs, o)
	return o
}

// awaitSidecar waits until the sidecar is ready. If components are not ready after
// readyTimeout, the app starts without them, because it may not need them.
func (r *run) awaitSidecar(ctx context.Context) (ready bool, err error) {
	begun := time.Now()
	for {
		ready, reason, err := r.api.outbound(ctx)
		waited := time.Since(begun)
		switch {
		case r.sidecar.ended():
			return false, r.sidecarEnded("before it was ready")
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case ready:
			return true, nil
		case err == nil && waited > readyTimeout:
			r.warn("Dapr sidecar is up, but not ready: " + reason)
			return false, nil
		case waited > answerTimeout:
			return false, fmt.Errorf("the sidecar does not answer after %s: %w", answerTimeout, err)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-r.sidecar.done:
		case <-ctx.Done():
		}
	}
}

func (r *run) sidecarEnded(when string) error {
	r.sidecar.drain()
	reason := ""
	if line := r.lastLine.Load(); line != nil {
		reason = ": " + *line
	}
	return fmt.Errorf("the sidecar ended %s (%s)%s", when, r.sidecar.state, reason)
}

// register stores a value in the sidecar's metadata, which "dapr list" and "dapr stop" read.
func (r *run) register(ctx context.Context, key, value string) {
	if err := r.api.setMetadata(ctx, key, value); err != nil && ctx.Err() == nil && !r.sidecar.ended() {
		r.warn(`"dapr list" will not show everything about this app: ` + err.Error())
	}
}

func (r *run) registerLog(ctx context.Context, key string, log *logFile) {
	if log != nil {
		r.register(ctx, key, log.path)
	}
}

// waitOnce waits until the app or the sidecar ends, or asked does, or a file has changed, which it
// returns.
func (r *run) waitOnce(asked context.Context, changes <-chan string) (file string) {
	var appDone chan struct{} // stays nil without an app
	if r.app != nil {
		appDone = r.app.done
	}
	ticker := time.NewTicker(portInterval)
	defer ticker.Stop()
	for {
		var tick <-chan time.Time // stays nil when the port needs no more checks
		if r.appPort != nil {
			tick = ticker.C
		}
		select {
		case <-appDone:
			return ""
		case <-r.sidecar.done:
			return ""
		case <-asked.Done():
			return ""
		case file = <-changes:
			return file
		case <-tick:
			r.checkPort()
		}
	}
}

// result tells how a run has ended.
type result struct {
	// code and err are the results of Run.
	code int
	err  error
	// complete tells that the app, if there is one, was started, and that all has ended as it
	// should.
	complete bool
}

// end ends the run. request is nil if nobody asked for the end. startErr tells why the start
// failed.
func (r *run) end(forced context.Context, request *stopRequest, startErr error) result {
	appFirst := r.app != nil && r.app.ended()
	sidecarFirst := !appFirst && r.sidecar != nil && r.sidecar.ended()
	endErr := r.supervisor.end(forced)
	r.drain()
	switch {
	case request != nil && startErr != nil && r.app == nil:
		return result{code: request.code(), err: endErr}
	case startErr != nil:
		return result{code: 1, err: errors.Join(startErr, endErr)}
	case !r.sidecar.ended(), r.app != nil && !r.app.ended():
		return result{code: 1, err: endErr} // which names the process that could not be killed
	case sidecarFirst && r.sidecar.state.ExitCode() != 0 && request == nil:
		return result{code: 1, err: errors.Join(r.sidecarEnded("unexpectedly"), endErr)}
	}
	code := 0
	if r.app != nil {
		code = exitCode(r.app.state)
	}
	if (!appFirst || request != nil) && code == terminatedCode {
		code = 0
	}
	if code != 0 { // "dapr logs" shows it, also if the app ran in the background
		fmt.Fprintf(r.logs.both, "%sThe app exited with code %d\n", r.sidecarPrefix, code)
	}
	return result{code: code, err: endErr, complete: true}
}

// report prints how both programs have ended.
func (r *run) report(result result) {
	if !result.complete {
		return
	}
	if r.sidecar.state.Success() {
		r.say(r.Report.Success, "Exited Dapr successfully")
	} else {
		r.say(r.Report.Warning, "The Dapr sidecar ended with an error (%s)", r.sidecar.state)
	}
	switch {
	case r.app == nil:
	case result.code == 0:
		r.say(r.Report.Success, "Exited App successfully")
	case r.Background != nil:
		r.say(r.Report.Failure, "The app exited with code %d%s", result.code, r.tail())
	default:
		r.say(r.Report.Failure, "The app exited with code %d", result.code)
	}
}

// tail returns the last lines of the app, for the end of a status line. It returns "" if there are
// none.
func (r *run) tail() string {
	r.lastLock.Lock()
	defer r.lastLock.Unlock()
	if len(r.lastLines) == 0 {
		return ""
	}
	return ". Its last lines:\n  " + strings.Join(r.lastLines, "\n  ")
}

// drain waits for the last output of both programs.
func (r *run) drain() {
	for _, p := range []*process{r.app, r.sidecar} {
		if p != nil {
			p.drain()
		}
	}
	closeOutputs(r.outputs)
}
