// Package runner runs apps with their sidecars. A single app runs like a run file with one app.
package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Streams are the inputs and outputs of a run.
type Streams struct {
	// In is the standard input of the app, or nil.
	In *os.File
	// InTerminal reports whether In is a terminal.
	InTerminal bool
	Out, Err   io.Writer
	// Color reports whether Out and Err support colours.
	Color bool
	// OnlyWarnings hides messages of the sidecar below the level warning if it runs with an
	// app. The log files still have them.
	OnlyWarnings bool
	// Brief leaves out the status lines that only scripts and Dapr's quickstarts look for. Set it for a terminal.
	Brief bool
	// RawApp passes the output of the app to Out and Err unchanged. The log files stay as they are.
	RawApp bool
	// Background is set if Detach is waiting until all apps can be called. If an app fails during that wait, all apps are
	// stopped.
	Background *Background
	// Signals delivers stop requests. The first stops the run gracefully, and the second skips the grace period.
	Signals <-chan os.Signal
	Report  Reporter
	// Adviser, which may be nil, shows the warnings of the sidecars as status lines.
	Adviser Adviser
	// Dashboard is the URL of a dashboard that runs with the apps, or "".
	Dashboard string
}

// Reporter prints status lines.
type Reporter interface {
	Info(format string, args ...any)
	Success(format string, args ...any)
	Warning(format string, args ...any)
	Failure(format string, args ...any)
}

const (
	// readyTimeout is how long the app's start is delayed for components whose first attempt to open has failed.
	readyTimeout = 5 * time.Second
	// survivalTime is how long an app without a port must run in the background to count as started.
	survivalTime = time.Second
	// tailLines is the number of lines of an app that an error message repeats.
	tailLines = 10
)

// run is one app with its sidecar.
type run struct {
	RunOptions
	Streams
	// label is the prefix of the run's warnings. It is empty if there is only one run.
	label string
	// stopCommand is the command line that stops this run and the others that were started with it.
	stopCommand string
	// The prefixes and styles mark the output lines of the app and of the sidecar.
	appPrefix, sidecarPrefix string
	appStyle, sidecarStyle   string
	ports                    ports
	api                      sidecarapi.Client
	supervisor               *process.Supervisor
	logs                     *logs.Files
	console                  *logs.Console
	outputs                  []*logs.Output
	// adviserHasLog says that the Adviser shows the warnings in the sidecar's log.
	adviserHasLog bool
	// lastLine is the last line of the sidecar's log.
	lastLine atomic.Pointer[string]
	// lastLines are the app's last output lines. firstWarnings and lastSidecarLines are kept only for a sidecar that logs
	// only to a file. lastLock protects all three.
	lastLines, firstWarnings, lastSidecarLines []string
	lastLock                                   sync.Mutex

	services local.Use
	// hostingEnv has the variables with which the sidecar finds placement and the scheduler. They are valid until
	// stopHosting, which may be nil, is called.
	hostingEnv  []string
	stopHosting func()
	// record is the run's entry in the registry.
	record map[string]string
	// history is saved with the record. buildDue, which may be nil, is its Due after the last sign of a build.
	history  apps.History
	buildDue atomic.Pointer[time.Time]
	// again marks a start of an app whose previous sidecar has ended.
	again bool

	sidecar, app *process.Process
	// joined replaces the sidecar in a run that joins a cluster. The field sidecar then holds only the ID of this process,
	// and ends with the session. unregister, which may be nil, removes the run from the registry.
	joined     *join.Session
	unregister func() error
	// changes delivers the names of changed files until stopWatching is called. Both are nil without Watch.
	changes      chan string
	stopWatching func()
	// quickChanges counts the restarts in a row for a file that has changed right after the app's start.
	quickChanges int
	// upSince is when the app last came up.
	upSince time.Time
	// restarts delivers the requests of "dapr restart" until stopRestarts is called. Both are nil without an app.
	restarts     <-chan int64
	stopRestarts func()
	// restart identifies the "dapr restart" request that is waiting for the app to come up or exit, or is 0.
	restart int64
	// typed is the pipe that carries the terminal's input to the app, or nil. It is reused when the app restarts.
	typed *os.File
	// lastCtrlC is when an app on a pseudo-terminal last got Ctrl-C, or nil.
	lastCtrlC atomic.Pointer[time.Time]
	// stopAll has the effect of a signal, and does not block. stopping is closed after the first request to stop all apps.
	stopAll  func()
	stopping <-chan struct{}
	// appPort is nil if the app has no port, or already listens on it.
	appPort *appPort
	// holder is nil unless another program has the app's port.
	holder atomic.Pointer[portHolder]
	// survived fires when an app without a port has run long enough in the background to count as started.
	survived <-chan time.Time
	// onUp is called when the app can be called.
	onUp func()
	// onExit, which may be nil, is called when the app or the sidecar may have exited without a stop request.
	onExit func()
	// onSuccess, which may be nil, is called when the app has exited with code 0, and the run stays to start it again.
	onSuccess func()
	// wasUp reports whether the app could be called at least once.
	wasUp atomic.Bool
}

// newRun prepares a run. It takes over the ports.
func newRun(o RunOptions, s Streams, p ports, session *process.Session, c *logs.Console) (*run, error) {
	r := &run{RunOptions: o, Streams: s, ports: p, console: c, record: make(map[string]string)}
	r.services = local.Use{
		Layout: o.Layout, Program: filepath.Join(filepath.Dir(o.Daprd), layout.ExecutableName(layout.ControlPlane)), Env: slices.Concat(o.Env, o.Isolation.Env),
		Config: o.Config, Components: o.components, NoLocalRedis: o.NoLocalRedis,
		Info: func(text string) { r.say(r.Report.Info, "%s", text) }, Warn: r.warn,
	}
	if o.Isolation.Session != nil {
		r.services.Program = ""
	}
	files := logs.Options{Layout: o.logLayout(), AppID: o.AppID, Folder: o.LogFolder, NoApp: o.AppLog == ToConsole, NoSidecar: o.SidecarLog == ToConsole}
	var err error
	if o.noLogs {
		r.logs = new(logs.Files)
	} else if r.logs, err = logs.Create(files, o.logTime()); layout.IsReadOnly(err) && s.Out != io.Discard {
		r.logs = new(logs.Files)
		r.AppLog = ToConsole
		r.SidecarLog = ToConsole
		r.OnlyWarnings = false
		r.say(r.Report.Info, "The logs of %s go only to the console, because their directory is read-only", o.AppID)
	} else if err != nil {
		return nil, errors.Join(err, p.close())
	}
	network, address := o.apiAddress(r.ports)
	r.api = sidecarapi.Client{Network: network, Address: address, Token: environ.Get(o.Env, "DAPR_API_TOKEN")}
	if r.supervisor, err = process.NewSupervisor(process.NewFootprint(o.Layout.Instances(), o.Grace, sidecarapi.Sockets(o.UnixDomainSocket, o.AppID)), session); err != nil {
		return nil, errors.Join(err, r.logs.Close(), p.close())
	}
	return r, nil
}

// logLayout returns the layout for the logs of the app.
func (o *RunOptions) logLayout() layout.Layout {
	l := o.Layout.ForNamespace(o.namespace())
	l.Root = cmp.Or(o.LogRoot, l.Root)
	return l
}

func (r *run) close() error {
	if r.stopWatching != nil {
		r.stopWatching()
	}
	if r.stopRestarts != nil {
		r.stopRestarts()
	}
	if r.typed != nil {
		_ = r.typed.Close() // nothing was written to it
	}
	if r.stopHosting != nil {
		r.stopHosting()
	}
	r.services.Close()
	return errors.Join(r.supervisor.Close(), r.logs.Close())
}

// say prints a status line.
func (r *run) say(line func(string, ...any), format string, args ...any) {
	r.console.Say(line, format, args...)
}

func (r *run) warn(text string) { r.say(r.Report.Warning, "%s", r.label+text) }

// openSidecar starts the sidecar and waits until it is ready. If ready is false, it has printed
// the reason.
func (r *run) openSidecar(ctx context.Context) (ready bool, err error) {
	if err := r.guardPort(ctx); err != nil {
		return false, err
	}
	if r.join != nil {
		return r.openSession(ctx)
	}
	if hint := r.networkHint(); hint != "" {
		r.say(r.Report.Info, "%s", r.label+hint)
	}
	if err := r.services.Start(ctx); err != nil {
		return false, err
	}
	if err := r.followReloads(ctx); err != nil {
		return false, err
	}
	if err := r.offerHosting(ctx); err != nil {
		return false, err
	}
	if err := r.installDrivers(ctx); err != nil {
		return false, err
	}
	if err := r.startSidecar(); err != nil {
		return false, err
	}
	if ready, err = r.awaitSidecar(ctx); err != nil {
		return false, err
	}
	r.record[instances.KeyCLIPID] = strconv.Itoa(os.Getpid())
	r.announce()
	r.reportResources()
	return ready, nil
}

// announce lets "dapr restart" and "dapr stop" reach the run. The sidecar must already have its entry in the registry.
func (r *run) announce() {
	if len(r.Command) > 0 {
		r.restarts, r.stopRestarts = process.WatchRestartFile(instances.RestartFile(r.Layout.Instances(), r.sidecar.PID))
	}
	if r.Grace > 0 {
		r.record[instances.KeyGrace] = r.Grace.String()
	}
	r.history.Start(time.Now())
	r.register(instances.KeySidecarLog, r.logs.Sidecar)
}

// openApp starts the app.
func (r *run) openApp(ctx context.Context) error {
	// The watcher starts first, so that it misses no change after the app has read its files.
	if len(r.Watch) > 0 && r.changes == nil {
		r.changes = make(chan string)
		r.stopWatching = watchChanges(context.WithoutCancel(ctx), r.Watch, r.ignore, r.changes, func(err error) {
			r.warn("cannot watch files, so changes will not restart the app: " + err.Error())
		})
	}
	if r.AppPort > 0 {
		r.appPort = newAppPort(&r.RunOptions)
	}
	if err := r.startApp(); err != nil {
		return err
	}
	r.history.Start(time.Now())
	delete(r.record, instances.KeyAppExitCode)
	r.record[instances.KeyAppPID] = strconv.Itoa(r.app.PID)
	r.record[instances.KeyAppCommand] = strings.Join(r.Command, " ")
	r.register(instances.KeyAppLog, r.logs.App)
	switch {
	case r.appPort != nil:
	case r.Background != nil: // otherwise nobody would see a failure right after its start
		r.survived = time.After(r.Background.survival)
	case r.restart > 0, r.again:
		r.survived = time.After(survivalTime)
	default:
		r.markUp()
	}
	return nil
}

// markUp notes that the app can be called.
func (r *run) markUp() {
	r.tellSession(r.wasUp.Swap(true))
	r.upSince = time.Now()
	r.history.Up = true
	r.saveRecord()
	r.onUp()
	r.acknowledgeRestart()
}

// checkPort marks the app as up once it listens on its port, or warns once why it cannot be called.
func (r *run) checkPort(ctx context.Context) {
	if r.portIsTaken() {
		r.checkHolder(ctx)
		return
	}
	if r.appPort.listens() {
		r.appPort = nil
		r.markUp()
		return
	}
	if r.appPort.builds(r.appProcesses) {
		r.noteBuild()
	}
	if warning := r.appPort.warning(r.appProcesses, r.history.InTime(time.Now())); warning != "" {
		r.warn(warning)
	} else if r.appPort.becomesSlow() {
		r.say(r.Report.Info, "%sWaiting for the app to listen on port %d", r.label, r.AppPort)
	}
}

// appProcesses returns the IDs of the app's processes, or none if the system does not list them.
func (r *run) appProcesses() []int {
	pids, _ := r.supervisor.Members(process.AppPart)
	return pids
}

func (r *run) startSidecar() error {
	out := r.output(r.sidecarPrefix, r.sidecarStyle, r.Out, r.logs.Sidecar)
	out.OnLine = func(line string) { r.lastLine.Store(&line) }
	switch {
	case r.SidecarLog == ToFile:
		out.Filter = logs.HideAll
		out.OnLine = func(line string) {
			r.lastLine.Store(&line)
			r.noteWarning(line)
			r.noteLine(&r.lastSidecarLines, line)
		}
	case r.OnlyWarnings && len(r.Command) > 0:
		out.Filter = logs.OnlyWarnings
		out.OnLine = func(line string) {
			r.lastLine.Store(&line)
			if summary := logs.Summary(line); summary != "" {
				go r.say(r.Report.Info, "%sDapr is ready with %s", r.label, summary) // the console may be locked during OnLine
			}
		}
	}
	r.connectAdviser(out)
	return r.launchSidecar(out)
}

func (r *run) launchSidecar(out *logs.Output) error {
	cmd := exec.Command(r.Daprd, slices.Concat(r.sidecarArgs(r.ports), r.services.SidecarArgs, r.Isolation.Args)...)
	cmd.Env = slices.Concat(r.sidecarEnv(), r.hostingEnv, r.Isolation.Env, r.services.SidecarEnv)
	cmd.Env = append(cmd.Env, "DAPR_APP_PORT_TAKEN_FILE="+r.supervisor.TakenPortFile(), "DAPR_APP_OWNER_PID="+r.appOwner())
	cmd.Env = append(cmd.Env, symptom.NoticeVariable+"="+strconv.FormatBool(r.Adviser != nil))
	cmd.Dir = r.ComponentDir()
	release, err := r.ports.give(cmd)
	if err != nil {
		return err
	}
	r.sidecar, err = process.Launch(r.supervisor, process.SidecarPart, cmd, out, nil)
	release()
	if err != nil {
		return fmt.Errorf("start the sidecar: %w", err)
	}
	return nil
}

// noteWarning keeps the first warnings and errors of the sidecar. Later ones tend to be their consequences.
func (r *run) noteWarning(line string) {
	if _, warning := logs.OnlyWarnings(line); warning && line != "" {
		r.lastLock.Lock()
		defer r.lastLock.Unlock()
		if len(r.firstWarnings) < tailLines {
			r.firstWarnings = append(r.firstWarnings, line)
		}
	}
}

// noteLine appends a line to a program's last lines, and keeps at most tailLines of them.
func (r *run) noteLine(last *[]string, line string) {
	r.lastLock.Lock()
	defer r.lastLock.Unlock()
	*last = append((*last)[max(0, len(*last)-tailLines+1):], line)
}

func (r *run) startApp() error {
	if path, fallback, _ := lookpath.Find(r.Dir, r.Env, r.Command[0]); fallback {
		r.warn(fmt.Sprintf("the command %q is not in the app's PATH, so %s runs: add the right directory to that PATH", r.Command[0], path))
	}
	cmd := lookpath.Command(r.Dir, r.currentAppEnv(), r.Command[0], r.Command[1:]...)
	app, err := r.launchOnTerminal(cmd)
	if errors.Is(err, errors.ErrUnsupported) {
		if err := r.connectInput(cmd); err != nil {
			return err
		}
		app, err = process.Launch(r.supervisor, process.AppPart, cmd, r.appOutput(r.Out), r.appOutput(r.Err))
	}
	if err != nil {
		return fmt.Errorf("start the app: %w", err)
	}
	r.app = app
	return nil
}

// connectInput connects the standard input of the app.
//
// The app cannot read from the terminal itself: it is in a background process group, and
// the system stops such processes when they read from a terminal.
func (r *run) connectInput(cmd *exec.Cmd) error {
	if r.In == nil || !r.InTerminal {
		if r.In != nil {
			cmd.Stdin = r.In
		}
		return nil
	}
	if r.typed == nil { // a second reader of the terminal would take lines from the first
		pr, pw, err := os.Pipe()
		if err != nil {
			return fmt.Errorf("make a pipe: %w", err)
		}
		r.typed = pr
		go func() {
			process.ForwardTerminal(pw, r.In)
			_ = pw.Close()
		}()
	}
	cmd.Stdin = r.typed
	return nil
}

func (r *run) appOutput(screen io.Writer) *logs.Output {
	out := r.output(r.appPrefix, r.appStyle, screen, r.logs.App)
	out.OnLine = func(line string) { r.noteLine(&r.lastLines, line) }
	if r.AppLog == ToFile {
		out.Filter = logs.HideAll
	} else {
		out.Raw = r.RawApp
	}
	return out
}

func (r *run) output(prefix, style string, screen io.Writer, log *logs.File) *logs.Output {
	o := &logs.Output{Console: r.console, Prefix: prefix, Style: style, Screen: screen, Log: io.Discard, Merged: r.logs.Both}
	o.Bare = r.RawApp && r.LogAsJSON
	if log != nil {
		o.Log = log
	}
	r.outputs = append(r.outputs, o)
	return o
}

// awaitSidecar waits until the sidecar is ready. If components are not ready readyTimeout after their first
// attempts to open, the app starts without them, because it may not need them.
func (r *run) awaitSidecar(ctx context.Context) (ready bool, err error) {
	begun, timeout := time.Now(), readyTimeout
	if r.Isolation.Session != nil { // a test must not depend on how busy the machine is
		timeout = sidecarapi.AnswerTimeout
	}
	var failing time.Time
	for {
		sent := time.Now() // the state in the response may be as old as the request
		ready, reason, err := r.api.Outbound(ctx)
		waited := time.Since(begun)
		if failing.IsZero() && err == nil && !strings.Contains(reason, ": "+instances.Starting) {
			failing = time.Now()
		}
		switch {
		case r.sidecar.Ended():
			return false, r.sidecarEnded("before it was ready")
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case ready:
			return true, nil
		case err == nil && (!failing.IsZero() && sent.Sub(failing) > timeout || waited > sidecarapi.AnswerTimeout):
			r.warn("Dapr sidecar is up, but not ready: " + reason)
			return false, nil
		case waited > sidecarapi.AnswerTimeout:
			return false, fmt.Errorf("the sidecar does not respond after %s: %w", sidecarapi.AnswerTimeout, err)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-r.sidecar.Done:
		case <-ctx.Done():
		}
	}
}

func (r *run) sidecarEnded(when string) error {
	if r.joined != nil {
		return cmp.Or(r.joined.Err(), errors.New("the session has ended "+when))
	}
	r.sidecar.Drain()
	reason := ""
	if line := r.lastLine.Load(); line != nil {
		reason = ": " + *line
	}
	return fmt.Errorf("the sidecar ended %s (%s)%s", when, r.sidecar.State, reason)
}

// register adds the path of a log, which may be nil, to the record, and writes the record to the
// registry for "dapr list" and "dapr stop".
func (r *run) register(logKey string, log *logs.File) {
	if log != nil {
		r.record[logKey] = log.Path()
	}
	r.saveRecord()
}

// waitOnce waits until the app or the sidecar exits, stopCtx is canceled, or there is a cause for a restart, which it
// returns.
func (r *run) waitOnce(stopCtx context.Context, changes <-chan string) (cause string) {
	var appDone <-chan struct{} // stays nil without an app
	if r.app != nil {
		appDone = r.app.Done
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
		case <-r.sidecar.Done:
			return ""
		case <-stopCtx.Done():
			return ""
		case file := <-changes:
			return r.causeOfChange(file)
		case r.restart = <-r.restarts:
			return restartRequested
		case <-r.survived:
			if !r.app.Ended() {
				r.markUp()
			}
		case <-tick:
			r.checkPort(stopCtx)
		}
	}
}

// result describes how a run has ended.
type result struct {
	// code and err are the results of Run.
	code int
	err  error
	// complete reports whether the app, if there is one, was started, and the run has ended normally.
	complete bool
	// killed reports whether the app was killed because it did not exit after a stop request. That is not a failure.
	killed bool
	// sidecarCrash says how the sidecar has ended, if it has failed while the run was up.
	sidecarCrash string
}

// killedWarning is printed if result.killed is set.
const killedWarning = "the app was killed, because it did not exit in time when it was asked to. To give it longer, set DAPR_GRACE_PERIOD, for example to 30s"

// end stops the run. request is nil if there was no stop request. startErr says why the start failed.
func (r *run) end(forced context.Context, request *stopRequest, startErr error) result {
	appFirst := r.app != nil && r.app.Ended()
	sidecarFirst := !appFirst && r.sidecar != nil && r.sidecar.Ended()
	endErr := r.endAll(forced)
	if endErr == nil {
		r.awaitExitCodes()
	}
	r.drain()
	switch {
	case request != nil && startErr != nil && r.app == nil:
		return result{code: request.code(), err: endErr}
	case startErr != nil:
		return result{code: 1, err: errors.Join(startErr, endErr)}
	case !r.sidecar.Ended(), r.app != nil && !r.app.Ended():
		return result{code: 1, err: endErr} // which names the process that could not be killed
	case sidecarFirst && r.sidecarFailed() && request == nil:
		return result{code: 1, err: errors.Join(r.sidecarEnded("unexpectedly"), endErr), sidecarCrash: r.logSidecarCrash()}
	}
	return r.appResult(!appFirst || request != nil, endErr)
}

// appResult returns the result of a run whose programs have exited normally. requested is false if the app exited on its
// own.
func (r *run) appResult(requested bool, endErr error) result {
	code := 0
	if r.app != nil {
		code = process.ExitCode(r.app.State)
	}
	killed := requested && r.app != nil && r.supervisor.Killed(r.app)
	interrupted := r.lastCtrlC.Load() != nil && code == interruptedCode
	if killed || requested && (interrupted || exitedOnRequest(runtime.GOOS, code)) {
		code = 0
	}
	if code != 0 { // "dapr logs" shows it, also if the app ran in the background
		fmt.Fprintf(r.logs.Both, "%s%s%d\n", r.sidecarPrefix, logs.ExitNote, code)
	}
	return result{code: code, err: endErr, complete: true, killed: killed}
}

// sidecarFailed reports whether the sidecar or the session, which has ended, has ended with an error.
func (r *run) sidecarFailed() bool {
	if r.joined != nil {
		return r.joined.Err() != nil
	}
	return r.sidecar.State.ExitCode() != 0
}

// exitedOnRequest reports whether an exit code only means that the app has obeyed the stop request.
func exitedOnRequest(goos string, code int) bool {
	const javaAfterCtrlC = 130
	return code == process.TerminatedCode || goos == "windows" && code == javaAfterCtrlC
}

// tail returns the last lines of the app, for the end of a status line. It returns "" if there are
// none.
func (r *run) tail() printable.Lines {
	r.lastLock.Lock()
	defer r.lastLock.Unlock()
	if len(r.lastLines) == 0 {
		return ""
	}
	return printable.Lines(". Its last lines:\n  " + strings.Join(r.lastLines, "\n  "))
}

// awaitExitCodes waits until the exit codes of both programs, which have ended, are known.
func (r *run) awaitExitCodes() {
	for _, p := range []*process.Process{r.app, r.sidecar} {
		if p != nil {
			select {
			case <-p.Done:
			case <-time.After(process.KillTimeout):
			}
		}
	}
}

// drain waits for the last output of both programs.
func (r *run) drain() {
	for _, p := range []*process.Process{r.app, r.sidecar} {
		if p != nil && (p == r.app || r.joined == nil) {
			p.Drain()
		}
	}
	logs.CloseOutputs(r.outputs)
}
