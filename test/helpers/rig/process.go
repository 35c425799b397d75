package rig

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
)

// Process is a program that a test has started. It is killed at the end of the test.
type Process struct {
	T       *testing.T
	Cmd     *exec.Cmd
	logFile string
	Exited  chan struct{}
}

// Spawn starts a Program without the environment of the test.
func Spawn(t *testing.T, home, name string, args, env []string) *Process {
	t.Helper()
	cmd := exec.Command(Program(t, name), args...)
	cmd.Dir, cmd.Env = home, append([]string{"HOME=" + home, "USERPROFILE=" + home}, env...)
	return Run(t, cmd)
}

// Run starts any command. The test fails if the program reports a data race.
func Run(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{T: t, Cmd: cmd, logFile: filepath.Join(t.TempDir(), "log"), Exited: make(chan struct{})}
	log, err := os.Create(p.logFile)
	require.NoError(t, err)
	defer log.Close()
	// The program writes to the file itself, so a line is there before all that the program does next.
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(cmd.Environ(), programs.WatchRaces(t))
	endWithParent(cmd)
	require.NoError(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(p.Exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s\n%s", cmd, p.Log())
		}
	})
	p.quitBeforeTimeout()
	return p
}

// quitBeforeTimeout sends SIGQUIT shortly before the -timeout of "go test" ends all tests with a panic. A test that
// waits for the process for ever then fails at its own line, and the log has the goroutines of the process.
func (p *Process) quitBeforeTimeout() {
	deadline, limited := p.T.Deadline()
	if !limited {
		return
	}
	timer := time.AfterFunc(time.Until(deadline)*9/10, func() { _ = p.Cmd.Process.Signal(syscall.SIGQUIT) }) // it may have ended
	p.T.Cleanup(func() {
		if !timer.Stop() {
			p.T.Errorf("the test hangs, or needs a longer -timeout: %s got SIGQUIT", filepath.Base(p.Cmd.Path))
		}
	})
}

// Log returns what the process has written so far.
func (p *Process) Log() string {
	data, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// Lines returns the lines of the log that contain the text.
func (p *Process) Lines(text string) []string {
	var found []string
	for line := range strings.Lines(p.Log()) {
		if strings.Contains(line, text) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}

// WaitLog waits until the log contains the text.
func (p *Process) WaitLog(text string) {
	p.T.Helper()
	eventually.True(p.T, func() bool { return strings.Contains(p.Log(), text) }, "the log has %q", text)
}

// WaitLogOnce is WaitLog, and fails if more than one line contains the text.
func (p *Process) WaitLogOnce(text string) {
	p.T.Helper()
	p.WaitLog(text)
	require.Len(p.T, p.Lines(text), 1, text)
}

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.Exited:
		return false
	default:
		return true
	}
}

// Await waits for a condition, and fails at once if the process ends.
func (p *Process) Await(what string, condition func() bool) {
	p.T.Helper()
	eventually.True(p.T, func() bool {
		if !p.Running() {
			p.T.Fatalf("the process has ended before %s", what)
		}
		return condition()
	}, "%s", what)
}

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) {
	p.T.Helper()
	require.NoError(p.T, p.Cmd.Process.Signal(s))
}

// Wait waits for the end and returns the exit code. It is -1 after a signal such as SIGKILL.
func (p *Process) Wait() int {
	p.T.Helper()
	Next(p.T, p.Exited)
	return p.Cmd.ProcessState.ExitCode()
}

// Stop ends the process gracefully.
func (p *Process) Stop() {
	p.T.Helper()
	p.Signal(syscall.SIGTERM)
	require.Zero(p.T, p.Wait(), "exit code")
}

// Kill ends the process at once, and waits for that.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have ended
	<-p.Exited
}
