package testworld

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

const parallelAdvice = "Tests that run in parallel cannot share an environment, because it has one clock, and a reset removes the data of all. " +
	"Give each test file its own with POST $" + URLEnv + "/environments, which returns its variables, or run the files one after the other"

// overlapDetector notices tests that use one environment at the same time.
//
// Overlapping calls prove nothing, because one test may make them. Calls from several processes prove nothing either,
// because a script starts a process for each call. But a test begins with a reset, so the detector refuses a call if
// all of this is true:
//   - The calling process has reset the environment.
//   - Another process has reset it since, and has thereby taken it over.
//   - That process still runs, and is neither an ancestor nor a descendant of the caller.
//
// Weaker signs only add a hint to the report after a failure.
type overlapDetector struct {
	alive    func(pid int) bool
	descends func(pid, ancestor int) bool

	runningResets atomic.Int32
	suspected     atomic.Bool

	mu sync.Mutex
	// takenOverBy has a key for each process that has reset the environment. The value is the process that has taken the
	// environment over since, or 0.
	takenOverBy map[int]int
	// lastCaller is the process of the last call, or 0 if it was not identified.
	lastCaller int
}

func newOverlapDetector() *overlapDetector {
	return &overlapDetector{alive: process.Alive, descends: process.Descends, takenOverBy: make(map[int]int)}
}

// client is the other end of a connection. It needs no lock, because its requests come one after the other.
type client struct {
	fromPort, toPort int
	// pid is 0 until the process is identified.
	pid int
}

type clientKey struct{}

func withClient(ctx context.Context, conn net.Conn) context.Context {
	c := &client{fromPort: conn.RemoteAddr().(*net.TCPAddr).Port, toPort: conn.LocalAddr().(*net.TCPAddr).Port}
	return context.WithValue(ctx, clientKey{}, c)
}

// serve passes a request on, unless another process has taken the environment over from the caller.
func (d *overlapDetector) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if !usesEnvironment(r) {
		next.ServeHTTP(w, r)
		return
	}
	isReset := r.URL.Path == "/reset"
	if isReset {
		running := d.runningResets.Add(1)
		defer d.runningResets.Add(-1)
		if running > 1 {
			d.suspected.Store(true)
		}
	}
	c := r.Context().Value(clientKey{}).(*client)
	d.identify(c, isReset)
	if err := d.admit(c.pid, isReset); err != nil {
		writeError(w, http.StatusConflict, err.Error())
		return
	}
	next.ServeHTTP(w, r)
}

// identify sets the pid of a client. A search of all processes is slow, so only a reset causes one. Any other call
// matters only if it comes from a process that has reset the environment.
func (d *overlapDetector) identify(c *client, isReset bool) {
	candidates := d.pruneProcesses()
	if c.pid != 0 {
		return
	}
	switch {
	case isReset:
		c.pid = process.ClientOf(c.fromPort, c.toPort, nil)
	case len(candidates) > 0:
		c.pid = process.ClientOf(c.fromPort, c.toPort, candidates)
	}
}

// pruneProcesses forgets the processes that have ended, and returns the others that have reset the environment.
func (d *overlapDetector) pruneProcesses() []int {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.takenOverBy, func(pid, _ int) bool { return !d.alive(pid) })
	return slices.Collect(maps.Keys(d.takenOverBy))
}

// admit records a call, and returns an error if the call must be refused. pid is 0 if the caller was not identified.
func (d *overlapDetector) admit(pid int, isReset bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	previous := d.lastCaller
	d.lastCaller = pid
	if !isReset || pid == 0 {
		other := d.takenOverBy[pid]
		if other != 0 && d.alive(other) {
			return fmt.Errorf("two tests use this environment at once: process %d has reset it in the middle of a test of process %d. %s", other, pid, parallelAdvice)
		}
		return nil
	}
	// If the previous call was, or may have been, from the same process, this reset may be the clean-up after a test.
	// It takes nothing over, so that processes can take turns.
	mayBeCleanUp := previous == 0 || previous == pid
	if !mayBeCleanUp {
		for other := range d.takenOverBy {
			if !d.related(pid, other) {
				d.takenOverBy[other] = pid
				d.suspected.Store(true)
			}
		}
	}
	d.takenOverBy[pid] = 0
	return nil
}

// related reports whether two processes are the same, or one descends from the other.
func (d *overlapDetector) related(a, b int) bool {
	return a == b || d.descends(a, b) || d.descends(b, a)
}

// hint returns the part of a report about parallel tests, if there were signs of them.
func (d *overlapDetector) hint() []Section {
	if !d.suspected.Load() {
		return nil
	}
	return []Section{{"Several tests seem to have used this environment at once", []string{parallelAdvice + "."}}}
}
