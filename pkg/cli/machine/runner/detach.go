package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// One of these bytes ends the status lines of a run in the background. Status lines never contain them.
const (
	allUp  byte = '\x04' // all apps can be called
	gaveUp byte = '\x15' // an app still cannot be called
)

// Detach starts a command that calls Run or RunTogether with a Background as its output, and copies its
// status lines to out until all apps can be called. The command then keeps running, even when the
// terminal is closed. in is the standard input of the command.
//
// If an app cannot be called a minute after its start, code is 1, and the command keeps running too. If
// the command exits before that, code is its exit code. A signal stops the command.
func Detach(command, env []string, in io.Reader, out io.Writer, signals <-chan os.Signal) (code int, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return 1, fmt.Errorf("make a pipe: %w", err)
	}
	defer r.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = env, w, w, process.OwnSession()
	if file, ok := in.(*os.File); ok {
		cmd.Stdin = file // for a run file
	}
	err = cmd.Start()
	_ = w.Close() // the command has its own copy
	if err != nil {
		return 1, fmt.Errorf("start the run in the background: %w", err)
	}
	pid := cmd.Process.Pid // Release changes it
	over, finish := context.WithCancel(context.Background())
	var request atomic.Pointer[stopRequest]
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer finish()
	forwarding.Go(func() {
		for {
			select {
			case sig := <-signals:
				request.Store(&stopRequest{sig})
				_ = process.RequestStop(pid) // fails if the command has ended
			case <-over.Done():
				return
			}
		}
	})
	switch copyStatus(out, r) {
	case allUp:
		return 0, cmd.Process.Release()
	case gaveUp:
		return 1, cmd.Process.Release()
	}
	var exit *exec.ExitError
	if err := cmd.Wait(); err != nil && !errors.As(err, &exit) {
		return 1, err
	}
	if r := request.Load(); r != nil {
		return r.code(), nil
	}
	return process.ExitCode(cmd.ProcessState), nil
}

// copyStatus copies status lines until they end. end is 0 if the command has ended.
func copyStatus(out io.Writer, in io.Reader) (end byte) {
	buf := make([]byte, 4096)
	for {
		n, err := in.Read(buf)
		lines := buf[:n]
		if i := bytes.IndexAny(lines, string([]byte{allUp, gaveUp})); i >= 0 {
			lines, end = lines[:i], lines[i]
		}
		_, _ = out.Write(lines) // the run continues without a reader
		if end != 0 || err != nil {
			return end
		}
	}
}

// Background is the output of a run that Detach has started.
type Background struct {
	// timeout is how long Detach waits for one app.
	timeout time.Duration
	// survival is how long an app without a port must run to count as started.
	survival time.Duration
	// afterFunc is time.AfterFunc, except in tests. As a pointer, it leaves Background comparable.
	afterFunc *func(time.Duration, func()) *time.Timer

	mu sync.Mutex
	// to receives the status lines. It is nil once leave has been called.
	to io.Writer
}

// NewBackground returns a Background that writes to the standard output of the command.
func NewBackground(to io.Writer) *Background {
	return &Background{to: to, timeout: time.Minute, survival: survivalTime, afterFunc: new(time.AfterFunc)}
}

// Write implements io.Writer.
func (b *Background) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.to == nil {
		return len(p), nil
	}
	return b.to.Write(p)
}

// isAwaited reports whether Detach still waits. b may be nil.
func (b *Background) isAwaited() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.to != nil
}

// leave lets Detach return. Nothing is written after that.
func (b *Background) leave(end byte) {
	_, _ = b.Write([]byte{end})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.to = nil
}

// afterTimeout calls f when Detach has waited long enough for an app, unless cancel is called first.
// If b is nil, it never calls f.
func (b *Background) afterTimeout(f func()) (cancel func()) {
	if b == nil {
		return func() {}
	}
	timer := (*b.afterFunc)(b.timeout, f)
	return func() { timer.Stop() }
}

// giveUpUnlessUp makes Detach fail if the app could never be called.
func (r *run) giveUpUnlessUp() {
	switch {
	case r.wasUp.Load():
	case r.portIsTaken():
		r.giveUp(fmt.Sprintf("another program has its port %d", r.AppPort))
	case r.AppPort > 0:
		r.giveUp(fmt.Sprintf("it does not listen on port %d", r.AppPort))
	default:
		r.giveUp("it exits right after its start")
	}
}

// giveUp makes Detach fail, and prints the reason. All apps keep running.
func (r *run) giveUp(reason string) {
	r.say(r.Report.Failure, "The app %s is not ready after a minute: %s. Nothing was stopped. To see the logs: dapr logs %s. To stop: %s",
		r.displayName(), reason, r.AppID, r.stopCommand)
	r.Background.leave(gaveUp)
}
