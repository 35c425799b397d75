package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// DefaultGrace is the time for each of the two steps in which a run ends. First the app finishes its
// running calls and events. Then the processes are asked to terminate, and killed if they remain.
const DefaultGrace = 5 * time.Second

// sidecarGrace is the part of the grace that is left for the sidecar. The app ends first,
// because it may still save its state through the sidecar.
const sidecarGrace = time.Second

// KillTimeout is how long a killed process may take to end. On a busy machine, it waits for a processor.
const KillTimeout = 10 * time.Second

// runMarker is an environment variable of all processes of a run. It identifies processes
// that have left the process group of the app. The value is the id of the run. If an app
// is itself "dapr run", the ids of the outer runs come first, separated by slashes.
const runMarker = "DAPR_RUN_ID"

// Part is a part of a run.
type Part int

// The parts.
const (
	// AppPart is the app and all processes that it started.
	AppPart Part = iota
	SidecarPart
)

// Footprint is everything of a run that must be gone when the run has ended. The watchdog
// reads it as JSON.
type Footprint struct {
	// Run is the id of the run, which is also in runMarker.
	Run string `json:"run"`
	// App and Sidecar are process groups (on Windows: processes), or 0 if not started.
	App     int `json:"app,omitempty"`
	Sidecar int `json:"sidecar,omitempty"`
	// Sockets are the sidecar's Unix domain sockets.
	Sockets []string `json:"sockets,omitempty"`
	// Registry is the directory of the registry of sidecars.
	Registry string        `json:"registry"`
	Grace    time.Duration `json:"grace"`
	// Temporary is a directory that the watchdog removes after it has ended all runs, or "".
	Temporary string `json:"temporary,omitempty"`
	// Ended tells that the run has ended and left nothing.
	Ended bool `json:"ended,omitempty"`
}

// jobName returns the name of the Windows job object for all runs of the CLI with the
// given process id. Other tools rely on the name.
func jobName(pid int) string { return fmt.Sprintf("%d-dapr-app-process-job", pid) }

// NewFootprint returns the footprint of a new run. A grace of 0 means DefaultGrace.
func NewFootprint(registry string, grace time.Duration, sockets []string) Footprint {
	if grace <= 0 {
		grace = DefaultGrace
	}
	return Footprint{Run: uuid.NewString(), Registry: registry, Grace: grace, Sockets: sockets}
}

// Mark adds the id of the run to the marker in an environment.
func (f Footprint) Mark(env []string) []string {
	outer, env := TakeMarker(env)
	if outer != "" {
		outer += "/"
	}
	return append(env, runMarker+"="+outer+f.Run)
}

// TakeMarker returns the environment without the marker, and the marker's value.
func TakeMarker(env []string) (value string, rest []string) {
	rest = slices.DeleteFunc(slices.Clone(env), func(kv string) bool {
		v, ok := strings.CutPrefix(kv, runMarker+"=")
		if ok {
			value = v
		}
		return ok
	})
	return value, rest
}

// End ends the run. It lets the app finish its running work. Then it asks the app to
// terminate, then the sidecar, and kills the processes that remain after the grace, or when
// ctx ends. It returns when no process, socket or registry entry is left. The CLI calls it,
// or the watchdog if the CLI was killed.
func (s *Supervisor) End(ctx context.Context) error {
	s.footprint.Pause(ctx, instances.PauseEvents, instances.PauseCalls)
	deadline := time.Now().Add(s.footprint.Grace)
	share := min(sidecarGrace, s.footprint.Grace/4)
	running := &census{find: s.find}
	return errors.Join(
		s.terminate(ctx, running, AppPart, deadline.Add(-share)),
		s.terminate(ctx, running, SidecarPart, deadline.Add(-share/4)),
		s.killAll(running),
		s.footprint.sweep(),
	)
}

// EndApp ends the app with all that it has started, after its running work. It leaves the sidecar
// running, and paused.
func (s *Supervisor) EndApp(ctx context.Context) error {
	// The subscriptions stay, because some brokers keep no events for a subscriber that has left.
	if s.footprint.Pause(ctx, instances.PauseCalls); ctx.Err() != nil {
		return nil //nolint:nilerr // end goes on waiting
	}
	if err := s.terminate(ctx, &census{find: s.find}, AppPart, time.Now().Add(s.footprint.Grace)); err != nil || ctx.Err() != nil {
		return err // end gives the app the rest of its time
	}
	left, err := s.Members(AppPart)
	for _, pid := range left {
		s.killedApp = s.footprint.App
		if p, err := os.FindProcess(pid); err == nil {
			_ = p.Kill() // fails if the process has ended
		}
	}
	return err
}

// Killed reports whether an app, which has ended, has its exit code only because End or EndApp killed it.
func (s *Supervisor) Killed(app *Process) bool {
	return app.PID == s.killedApp && ExitCode(app.State) == killedCode
}

// Members lists the running processes of a part.
func (s *Supervisor) Members(which Part) ([]int, error) {
	running := census{find: s.find}
	err := running.update()
	return running.parts[which], err
}

// terminate asks all processes of a part to end, and waits for them until the deadline.
func (s *Supervisor) terminate(ctx context.Context, running *census, which Part, deadline time.Time) error {
	asked := make(map[int]bool)
	heard := false
	return Poll(ctx, deadline, func() (bool, error) {
		if err := running.update(); err != nil {
			return true, err
		}
		pids := running.parts[which]
		for _, pid := range pids {
			// Processes may have started others since the last scan.
			if !asked[pid] {
				asked[pid] = true
				heard = s.ask(pid) || heard
			}
		}
		// If no process could be asked, there is nothing to wait for.
		return len(pids) == 0 || !heard, nil
	})
}

// killAll kills all processes of the run. It repeats this until none is left, because
// processes may start others meanwhile.
func (s *Supervisor) killAll(running *census) error {
	var left []int
	err := Poll(context.Background(), time.Now().Add(KillTimeout), func() (bool, error) {
		if err := running.update(); err != nil {
			return true, err
		}
		if len(running.parts[AppPart]) > 0 {
			s.killedApp = s.footprint.App
		}
		left = running.all()
		s.kill(left)
		return len(left) == 0, nil
	})
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("these processes cannot be killed: %v", left)
	}
	return err
}

// TakenPortFile returns the path of the file whose existence tells the run's sidecar that another program has the app's
// port. End removes it.
func (s *Supervisor) TakenPortFile() string { return s.footprint.takenPortFile() }

func (f Footprint) takenPortFile() string { return filepath.Join(f.Registry, f.Run+".taken") }

// sweep removes the run's files from the registry, and the sockets and the registry entry of a sidecar that was killed.
func (f Footprint) sweep() error {
	errs := []error{instances.RemoveEnded(f.Registry), os.RemoveAll(f.takenPortFile())}
	for _, path := range f.Sockets {
		if stale, err := socket.StaleUnix(path); err == nil && stale { // else it belongs to another run
			errs = append(errs, os.Remove(path))
		}
	}
	return errors.Join(errs...)
}

// Poll calls check with growing pauses until it is done or returns an error. At the
// deadline, or when ctx ends, poll returns nil.
func Poll(ctx context.Context, deadline time.Time, check func() (done bool, err error)) error {
	pauses := backoff.Doubling{First: 2 * time.Millisecond, Longest: 50 * time.Millisecond}
	for {
		if done, err := check(); done || err != nil {
			return err
		}
		left := time.Until(deadline)
		if left <= 0 {
			return nil
		}
		if !backoff.Sleep(ctx, min(pauses.Next(), left)) {
			return nil
		}
	}
}

// stopEvent returns the name of the Windows event that asks the CLI with the given process id
// to end. Other tools rely on the name.
func stopEvent(pid int) string { return fmt.Sprintf("dapr_cli_%d", pid) }
