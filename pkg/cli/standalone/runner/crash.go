package runner

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
)

// Crash is the failure of an app or a sidecar that nobody has told to end.
type Crash struct {
	// Program is "the app ID" or "the sidecar of ID".
	Program string
	// How is its end, such as "exit status 3".
	How string
	// LastLines are the last lines of its output.
	LastLines []string
}

// Error implements error.
func (c *Crash) Error() string { return fmt.Sprintf("%s crashed (%s)", c.Program, c.How) }

// Crashes returns the first crash of each app and sidecar, also if a restart policy has started the app again. No exit
// counts once Stop is called. Read their LastLines only after Stop.
func (g *Group) Crashes() []*Crash {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.crashes)
}

// noteCrash looks at a run whose programs the runner has not told to end yet.
func (g *Group) noteCrash(r *run) {
	g.noteEnd(r, r.sidecar, "the sidecar of ", &r.lastSidecarLines)
	if !r.sidecar.Ended() { // else the app's end is only a consequence
		g.noteEnd(r, r.app, "the app ", &r.lastLines)
	}
}

func (g *Group) noteEnd(r *run, p *process.Process, role string, lines *[]string) {
	if p == nil || !p.Ended() {
		return
	}
	if code := process.ExitCode(p.State); code == 0 || endedAsAsked(runtime.GOOS, code) {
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
