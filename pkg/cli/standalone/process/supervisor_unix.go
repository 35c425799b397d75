//go:build !windows

package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// Session is what all runs of this process share: a second process, the watchdog, which ends
// the runs if this process is killed. The session sends the footprints of the runs to the
// watchdog through a pipe. The end of the pipe tells the watchdog that this process has ended.
type Session struct {
	watchdog *exec.Cmd
	pipe     *os.File
}

// NewSession starts the watchdog with the given command. It does not wait until the watchdog
// reads from the pipe.
func NewSession(watchdog, env []string) (*Session, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	defer r.Close()
	// Without a marker, the watchdog belongs to no run and is not ended with it.
	_, env = TakeMarker(env)
	cmd := exec.Command(watchdog[0], watchdog[1:]...)
	cmd.Env = env
	cmd.Stdin = r
	cmd.Dir = "/" // the user may want to delete or unmount the current directory
	cmd.SysProcAttr = OwnSession()
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("start the watchdog: %w", err), w.Close())
	}
	return &Session{watchdog: cmd, pipe: w}, nil
}

// OwnSession starts a process that the end of the terminal does not reach.
func OwnSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// tell sends a footprint to the watchdog. The text is short enough that the pipe takes it in
// one piece.
func (s *Session) tell(f Footprint) error {
	if err := json.NewEncoder(s.pipe).Encode(f); err != nil {
		return fmt.Errorf("tell the watchdog: %w", err)
	}
	return nil
}

// Close ends the watchdog. It kills it, because the watchdog may still be starting.
func (s *Session) Close() error {
	err := s.watchdog.Process.Kill()
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	_ = s.watchdog.Wait() // killed, as it should be
	return errors.Join(err, s.pipe.Close())
}

// Supervisor starts and ends the processes of one run.
type Supervisor struct {
	footprint Footprint
	session   *Session
	// killedApp is the last app whose processes were killed, as in Footprint.App, or 0.
	killedApp int
}

// NewSupervisor returns the supervisor of a run in the session.
func NewSupervisor(f Footprint, s *Session) (*Supervisor, error) {
	return &Supervisor{footprint: f, session: s}, s.tell(f)
}

// Close tells the watchdog to forget the run. The system may give the numbers of its processes
// to others.
func (s *Supervisor) Close() error {
	s.footprint.Ended = true
	_ = s.session.tell(s.footprint) // a watchdog that has ended knows nothing any more
	return nil
}

// start starts cmd in a new process group, which a new session also has.
func (s *Supervisor) start(which Part, cmd *exec.Cmd) error {
	cmd.Env = s.footprint.Mark(cmd.Env)
	if cmd.SysProcAttr == nil || !cmd.SysProcAttr.Setsid {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if which == AppPart {
		s.footprint.App = cmd.Process.Pid
	} else {
		s.footprint.Sidecar = cmd.Process.Pid
	}
	_ = s.session.tell(s.footprint) // the run continues without a watchdog
	return nil
}

// Members lists the running processes of a part.
func (s *Supervisor) Members(which Part) ([]int, error) {
	if which == SidecarPart && s.footprint.Sidecar == 0 {
		return nil, nil // without a look at all processes
	}
	app, sidecar, err := s.footprint.find()
	if which == AppPart {
		return app, err
	}
	return sidecar, err
}

// ask asks a process to end. It ignores errors, which mean that the process has ended.
func (s *Supervisor) ask(pid int) (asked bool) {
	_ = syscall.Kill(pid, syscall.SIGTERM)
	// A stopped process handles signals only after it continues.
	_ = syscall.Kill(pid, syscall.SIGCONT)
	return true
}

func (s *Supervisor) kill(pids []int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

// Watch is the work of the watchdog. It reads the footprints of runs from r, the standard
// input. When r ends, the CLI was killed, and Watch ends all runs.
func Watch(ctx context.Context, r io.Reader) error {
	renameProcess()
	runs := make(map[string]Footprint)
	for dec := json.NewDecoder(r); ; {
		var f Footprint
		if dec.Decode(&f) != nil {
			break
		}
		runs[f.Run] = f
		if f.Ended {
			delete(runs, f.Run)
		}
	}
	PauseEvents(ctx, slices.Collect(maps.Values(runs)))
	var group errgroup.Group
	for _, f := range runs {
		group.Go(func() error { return (&Supervisor{footprint: f}).End(ctx) })
	}
	err := group.Wait()
	for _, f := range runs {
		if f.Temporary != "" {
			err = errors.Join(err, os.RemoveAll(f.Temporary))
		}
	}
	return err
}

// EndAbandoned ends a run whose CLI and watchdog were killed. It finds the processes by the
// marker in the environment of the sidecar. ended is false if the sidecar has no marker,
// because "dapr run" did not start it, or if it has ended meanwhile.
func EndAbandoned(ctx context.Context, l layout.Layout, i instances.Instance) (ended bool, err error) {
	env, err := environment(i.PID)
	if err != nil && Alive(i.PID) {
		return false, fmt.Errorf("read the environment of process %d: %w", i.PID, err)
	}
	value, _ := TakeMarker(env)
	id := value[strings.LastIndexByte(value, '/')+1:]
	if uuid.Validate(id) != nil {
		return false, nil //nolint:nilerr // a sidecar of no run
	}
	t := NewFootprint(l.Instances(), i.Grace(), sidecarapi.Sockets(i.SocketDir, i.AppID))
	t.Run, t.Sidecar = id, i.PID
	s := &Supervisor{footprint: t}
	return true, s.End(ctx)
}

// belongs returns the part of the run to which a process belongs, if any. marked reports
// whether the process has the run's id in its environment.
func (f Footprint) belongs(group int, marked func() bool) (which Part, ok bool) {
	switch {
	case group == f.Sidecar && group != 0:
		return SidecarPart, true
	case group == f.App && group != 0, marked():
		return AppPart, true
	}
	return 0, false
}
