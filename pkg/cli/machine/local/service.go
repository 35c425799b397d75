package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// startLocal returns the running local service, and starts it if necessary. The service runs
// at least until ctx ends. wait returns when ctx or the service has ended.
func startLocal(ctx context.Context, l layout.Layout, program string, env []string) (s localservice.Service, wait func(), err error) {
	dir := l.LocalService()
	start, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return s, nil, adviseData(l, err)
	}
	release, err := filelock.AcquireContext(start, startLock(l))
	if err != nil {
		return s, nil, adviseData(l, err)
	}
	defer func() { err = errors.Join(err, release()) }()

	var ended <-chan struct{}
	err = process.Poll(start, time.Now().Add(Timeout), func() (bool, error) {
		if localservice.Running(dir) {
			// It may be starting, or about to end.
			if s, err = localservice.Read(dir); err == nil && s.API != "" {
				wait, _ = s.Use(ctx)
			}
			return wait != nil, nil
		}
		if program == "" {
			return false, nil // the caller has started it
		}
		if ended == nil {
			ended, err = launchLocal(program, dir, env)
			return false, err
		}
		select {
		case <-ended:
			return true, fmt.Errorf("%s ended: %s", program, cmp.Or(lastLine(localservice.Log(dir)), `no reason given; "dapr doctor" looks for one, such as a full disk`))
		default:
			return false, nil
		}
	})
	if err == nil && wait == nil {
		err = fmt.Errorf("it is not ready after %s: see %s", Timeout, localservice.Log(dir))
	}
	return s, wait, err
}

// startLock is held while the service starts or stops, because several "dapr run" may start it at the same time.
func startLock(l layout.Layout) string { return l.LocalService() + ".start.lock" }

// adviseData adds advice to an error about a read-only directory. A temporary one would lose events and jobs.
func adviseData(l layout.Layout, err error) error {
	if !layout.IsReadOnly(err) {
		return err
	}
	if advice := l.AdviseOwner(); advice != "" && errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return fmt.Errorf("%w; mount a writable volume at %s, or set DAPR_RUNTIME_PATH to a writable directory", err, l.Data())
}

// launchLocal starts the local service as a process that belongs to no run. The service also leaves the process tree,
// because tools such as Aspire end all descendants of a "dapr run" that they stop.
func launchLocal(program, dir string, env []string) (ended <-chan struct{}, err error) {
	if err := disk.Check(dir, disk.Room); err != nil { // the service could not even log that
		return nil, err
	}
	log, err := os.OpenFile(localservice.Log(dir), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the service has its own copy
	// Only a parent can wait for a process. So the service holds a pipe open, as the one standard stream that it does not
	// use, and the end of the pipe shows its exit.
	alive, held, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	defer held.Close()
	cmd, err := startOutsideJob(func() *exec.Cmd {
		cmd := exec.Command(program, "local", "--folder", dir)
		_, cmd.Env = process.TakeMarker(env)
		cmd.Env = append(cmd.Environ(), localservice.DetachEnv+"=true")
		cmd.Dir = dir
		cmd.Stdin, cmd.Stdout, cmd.Stderr = held, log, log
		cmd.SysProcAttr = process.OwnSession()
		return cmd
	})
	if err != nil {
		alive.Close()
		if !layout.Exists(program) {
			return nil, fmt.Errorf("the runtime is not installed: %s is missing; run \"dapr init\"", program)
		}
		return nil, err
	}
	done := make(chan struct{})
	go func() { // ends with the service or with this process
		_ = cmd.Wait() // the log has the reason
		_, _ = io.Copy(io.Discard, alive)
		alive.Close()
		close(done)
	}()
	return done, nil
}

// lastLine returns the last line of a short file.
func lastLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, 64<<10))
	lines := strings.TrimSpace(string(text))
	return lines[strings.LastIndexByte(lines, '\n')+1:]
}

// Status returns the state of the local service, and its process id. Both are empty if it
// does not run.
func Status(ctx context.Context, l layout.Layout) (status localservice.Status, pid int, err error) {
	dir := l.LocalService()
	if !localservice.Running(dir) {
		return status, 0, nil
	}
	s, err := localservice.Read(dir)
	if err == nil {
		err = s.Call(ctx, http.MethodGet, "/status", &status)
	}
	return status, s.PID, err
}

// Stop ends the local service if it runs. Its data is kept. Apps that still run start it again, as after a crash.
func Stop(ctx context.Context, l layout.Layout) (err error) {
	dir := l.LocalService()
	if !localservice.Running(dir) {
		return nil
	}
	release, err := filelock.AcquireContext(ctx, startLock(l))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	s, err := localservice.Read(dir)
	if err != nil {
		return err
	}
	asked := s.Call(ctx, http.MethodPost, "/stop", nil)
	running := true
	err = process.Poll(ctx, time.Now().Add(Timeout), func() (bool, error) {
		running = localservice.Running(dir)
		return !running || asked != nil, nil
	})
	if err == nil && running {
		err = fmt.Errorf("the local service (pid %d) does not stop: end this process and try again", s.PID)
	}
	if !running { // it may have ended before it could respond
		return nil
	}
	return errors.Join(err, asked)
}
