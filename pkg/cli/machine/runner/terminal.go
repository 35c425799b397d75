package runner

import (
	"errors"
	"os/exec"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// ctrlCTime is the window after a forwarded Ctrl-C in which a second one, or the app's exit, stops all apps.
	ctrlCTime = 2 * time.Second
	// interruptedCode is the exit code of a program that Ctrl-C has ended.
	interruptedCode = 130
)

// launchOnTerminal starts the app on a pseudo-terminal. It returns errors.ErrUnsupported if the app does not get one.
func (r *run) launchOnTerminal(cmd *exec.Cmd) (*process.Process, error) {
	if !r.Terminal || r.In == nil || !r.InTerminal {
		return nil, errors.ErrUnsupported
	}
	out := r.appOutput(r.Out)
	out.Filter, out.Raw, out.Interactive = nil, true, true
	return process.Terminal{In: r.In, OnCtrlC: r.onCtrlC}.Launch(r.supervisor, cmd, out)
}

// onCtrlC reports whether a Ctrl-C is forwarded to the app, for example to break into its debugger. Otherwise onCtrlC
// stops all apps.
func (r *run) onCtrlC() (forward bool) {
	if r.justGotCtrlC() || goroutine.IsClosed(r.stopping) {
		r.stopAll()
		return false
	}
	r.lastCtrlC.Store(new(time.Now()))
	return true
}

func (r *run) justGotCtrlC() bool {
	last := r.lastCtrlC.Load()
	return last != nil && time.Since(*last) < ctrlCTime
}

// endedByCtrlC reports whether Ctrl-C has ended the app. It then stops all apps, as it does without Terminal.
func (r *run) endedByCtrlC() bool {
	if !r.justGotCtrlC() || !r.app.Ended() {
		return false
	}
	if !goroutine.IsClosed(r.stopping) {
		r.stopAll()
		<-r.stopping
	}
	return true
}
