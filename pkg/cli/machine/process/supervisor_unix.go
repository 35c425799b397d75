//go:build !windows

package process

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// OwnSession starts a process that the end of the terminal does not reach.
func OwnSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// Supervisor starts and ends the processes of one run.
type Supervisor struct {
	footprint Footprint
	session   *Session
	scanner   *scanner
	// killedApp is the last app whose processes were killed, as in Footprint.App, or 0.
	killedApp int
}

// NewSupervisor returns the supervisor of a run in the session.
func NewSupervisor(f Footprint, s *Session) (*Supervisor, error) {
	s.tell(f)
	return &Supervisor{footprint: f, session: s, scanner: &s.scanner}, nil
}

// Close tells the watchdog to forget the run. The system may give the numbers of its processes
// to others.
func (s *Supervisor) Close() error {
	s.footprint.Ended = true
	s.session.tell(s.footprint)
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
	s.session.tell(s.footprint)
	return nil
}

// find lists the running processes of both parts.
func (s *Supervisor) find() (app, sidecar []int, err error) { return s.scanner.find(s.footprint) }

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
	s := &Supervisor{footprint: t, scanner: new(scanner)}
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
