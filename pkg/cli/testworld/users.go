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

	"github.com/hyperdapr/dapr/pkg/cli/internal/procinfo"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
)

const parallelAdvice = "Tests that run in parallel cannot share an environment, because it has one clock, and a reset removes the data of all. " +
	"Give each test file its own with POST $" + URLEnv + "/environments, which returns its variables, or run the files one after the other"

// users notices tests that use one environment at the same time.
//
// Overlapping calls prove nothing, because one test may make them, and neither do several processes, because a script
// starts one for each call. A test begins with a reset. So the proof is a process that has reset the environment and
// goes on without a new reset, after another process has taken it over with a reset, which still runs and is neither
// its ancestor nor its descendant. Weaker signs only add a hint to the report after a failure.
type users struct {
	alive    func(pid int) bool
	descends func(pid, ancestor int) bool
	// resets counts those that run.
	resets    atomic.Int32
	suspected atomic.Bool

	mu sync.Mutex
	// takenBy has the processes that have reset the environment. The value is the one that has taken it over since, or 0.
	takenBy map[int]int
	// last is the process of the last call if it is in takenBy, and else 0.
	last int
}

func newUsers() *users {
	return &users{alive: process.Alive, descends: procinfo.Descends, takenBy: make(map[int]int)}
}

// client is the other end of a connection, whose requests come one after the other. pid is 0 until it is known.
type client struct{ from, to, pid int }

type clientKey struct{}

func withClient(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, &client{from: conn.RemoteAddr().(*net.TCPAddr).Port, to: conn.LocalAddr().(*net.TCPAddr).Port})
}

// serve passes a request on, unless another user has taken the environment over.
func (u *users) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if slices.Contains([]string{"/clock", "/environments", "/environment"}, r.URL.Path) {
		next.ServeHTTP(w, r)
		return
	}
	reset := r.URL.Path == "/reset"
	if reset {
		if u.resets.Add(1) > 1 {
			u.suspected.Store(true)
		}
		defer u.resets.Add(-1)
	}
	c := r.Context().Value(clientKey{}).(*client)
	if known := u.known(); c.pid == 0 && (reset || len(known) > 0) {
		if reset {
			known = nil
		}
		c.pid = procinfo.Client(c.from, c.to, known)
	}
	if err := u.admit(c.pid, reset); err != nil {
		answer(w, http.StatusConflict, failure{err.Error()})
		return
	}
	next.ServeHTTP(w, r)
}

// known forgets the processes that have ended, and returns the others.
func (u *users) known() []int {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.takenBy, func(pid, _ int) bool { return !u.alive(pid) })
	return slices.Collect(maps.Keys(u.takenBy))
}

// admit notes a call of a process, which is 0 if it is not known.
func (u *users) admit(pid int, reset bool) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	previous := u.last
	u.last = pid
	if !reset || pid == 0 {
		if by := u.takenBy[pid]; by != 0 && u.alive(by) {
			return fmt.Errorf("two tests use this environment at once: process %d has reset it in the middle of a test of process %d. %s", by, pid, parallelAdvice)
		}
		return nil
	}
	// After a call that was, or may have been, its own, a reset ends a test: processes may take turns in that way.
	if previous != 0 && previous != pid {
		for other := range u.takenBy {
			if other != pid && !u.descends(pid, other) && !u.descends(other, pid) {
				u.takenBy[other] = pid
				u.suspected.Store(true)
			}
		}
	}
	u.takenBy[pid] = 0
	return nil
}

// hint returns the part of a report about parallel tests, if there were signs of them.
func (u *users) hint() []Section {
	if !u.suspected.Load() {
		return nil
	}
	return []Section{{"Several tests seem to have used this environment at once", []string{parallelAdvice + "."}}}
}
