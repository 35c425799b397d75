package activity

import (
	"slices"
	"sync"
	"sync/atomic"

	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// executor runs activities on the workers of this sidecar, for the dispatcher of any sidecar. It also keeps each result
// until the instance has it. It never calls a dispatcher.
type executor struct {
	*environment
	// runBytes limits the expected inputs and results of running activities. See awaitPace.
	runBytes *budget.Budget
	// admitting counts the runs that wait for a slot, and executing those that have one. Runs that wait under a limit for
	// all replicas count as throttled instead.
	admitting, throttled, executing atomic.Int64
	// excused has the admission.Excuses of each taskRef whose last run has failed during an overload.
	excused *lru.Cache

	mu   sync.Mutex // also protects all runs and reservations
	runs map[key]*run
	// copyBytes is the size of the results that keepCopy keeps.
	copyBytes int
	reserved  map[ticket]*reservation
	paces     *lru.Cache // of *pace, by the name of the activity
}

func newExecutor(env *environment) *executor {
	runBytes := env.o.Load.Share(memory.ActivityRuns)
	return &executor{
		environment: env, runBytes: budget.New(runBytes, runBytes/nameShares),
		runs: make(map[key]*run), reserved: make(map[ticket]*reservation), paces: lru.New(maxPaces), excused: lru.New(maxExcused),
	}
}

// knows reports whether a task runs here, waits here for a slot, or has its result here.
func (e *executor) knows(k key) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.runs[k] != nil
}

// eachUnfinished calls visit with the task and the activity name of each run without a result. It holds mu meanwhile.
func (e *executor) eachUnfinished(visit func(k key, name string)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for k, known := range e.runs {
		if !known.isFinished() {
			visit(k, known.name)
		}
	}
}

// busy implements Runner.Busy.
func (e *executor) busy() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, known := range e.runs {
		if known.isInUse() {
			return true
		}
	}
	return false
}

// watch returns a function that reports whether any of the runs that match at the moment is still in use.
func (e *executor) watch(matches func(*run) bool) (remains func() bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var watched []*run
	for _, known := range e.runs {
		if matches(known) {
			watched = append(watched, known)
		}
	}
	return func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return slices.ContainsFunc(watched, (*run).isInUse)
	}
}
