package runner

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// Crash is the failure of an app or a sidecar that got no stop request.
type Crash struct {
	// Program is "the app ID" or "the sidecar of ID".
	Program string
	// How describes the exit, such as "exit status 3".
	How string
	// LastLines are the last lines of its output.
	LastLines []string
}

// Error implements error.
func (c *Crash) Error() string { return fmt.Sprintf("%s crashed (%s)", c.Program, c.How) }

// Crashes returns the first crash of each app and sidecar, even if a restart policy has restarted the app. Exits after
// the call of Stop do not count. Read the crashes' LastLines only after Stop.
func (g *Group) Crashes() []*Crash {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.crashes)
}

// noteCrash checks a run for a crash. It is called before the runner stops the run's processes.
func (g *Group) noteCrash(r *run) {
	g.noteEnd(r, r.sidecar, "the sidecar of ", &r.lastSidecarLines)
	if !r.sidecar.Ended() { // otherwise the app's exit is only a consequence
		g.noteEnd(r, r.app, "the app ", &r.lastLines)
	}
}

func (g *Group) noteEnd(r *run, p *process.Process, role string, lines *[]string) {
	if p == nil || !p.Ended() {
		return
	}
	if code := process.ExitCode(p.State); code == 0 || exitedOnRequest(runtime.GOOS, code) {
		return
	}
	c := &Crash{Program: role + r.AppID, How: p.State.String()}
	g.mu.Lock()
	counts := !g.stopping && !slices.ContainsFunc(g.crashes, func(known *Crash) bool { return known.Program == c.Program })
	if counts {
		g.crashes = append(g.crashes, c)
	}
	g.mu.Unlock()
	if counts {
		p.Drain()
		r.lastLock.Lock()
		defer r.lastLock.Unlock()
		c.LastLines = slices.Clone(*lines)
	}
}

// logSidecarCrash logs and returns how the sidecar has exited, because a killed sidecar cannot log that itself.
func (r *run) logSidecarCrash() (how string) {
	if r.joined != nil {
		return ""
	}
	how = fmt.Sprintf("The sidecar exited with code %d (%s)", process.ExitCode(r.sidecar.State), r.sidecar.State)
	fmt.Fprintf(r.logs.Both, "%s%s, so the app was stopped\n", r.sidecarPrefix, how)
	return how
}
