// Package timeouts ends the wait for an activity at the time limit that the Configuration gives it.
//
// The sidecar that runs the activity measures the time, so a move of the instance's owner changes nothing, and nothing
// is stored.
package timeouts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// ErrorType is the type of the failure that a workflow gets. Workflows depend on it.
const ErrorType = "ActivityTimeout"

const (
	// An activity whose workers keep disconnecting fails when its runs have used cutOffLimits times its limit together.
	cutOffLimits = 2
	// maxCutOff limits the activities for which that time is remembered.
	maxCutOff = 10_000
)

// Limit is the time limit of an activity.
type Limit struct {
	// Duration is 0 for no limit.
	Duration time.Duration
	// Setting is the field of the Configuration that applies.
	Setting string
}

// LimitOf returns the limit of the activities with a name.
func LimitOf(w *resource.Workflow, name string) Limit {
	for _, t := range w.ActivityTimeouts {
		if t.Name == name && t.Timeout != nil {
			return Limit{time.Duration(*t.Timeout), "spec.workflow.activityTimeouts"}
		}
	}
	return Limit{time.Duration(w.ActivityTimeout), "spec.workflow.activityTimeout"}
}

// Any reports whether some activity has a limit.
func Any(w *resource.Workflow) bool {
	hasLimit := func(t resource.ActivityTimeout) bool { return LimitOf(w, t.Name).Duration > 0 }
	return w.ActivityTimeout > 0 || slices.ContainsFunc(w.ActivityTimeouts, hasLimit)
}

// Error says that an activity has used up its time.
type Error struct {
	Activity, AppID string
	Limit           Limit
	// CutOff says that several runs have used the time together.
	CutOff bool
}

// Error implements error. It begins with ErrorType, because the SDK for Go passes on only the message.
func (e *Error) Error() string {
	text := fmt.Sprintf("%s: the activity %.200s has no result within its timeout of %s (%s in the Configuration of the app %s)",
		ErrorType, e.Activity, e.Limit.Duration, e.Limit.Setting, e.AppID)
	if e.CutOff {
		text += ", and its workers keep disconnecting"
	}
	return text
}

// Watcher measures the activities of one sidecar. It is safe for concurrent use.
type Watcher struct {
	appID   string
	limitOf func(name string) Limit
	clock   clock.PassiveClock
	cutOff  *lru.Cache // of time.Duration, by task

	mu      sync.Mutex
	changed chan struct{} // closed and replaced by Review
	// released is closed when all calls of Hold so far have been released.
	released chan struct{}
	// waits is nil outside "dapr test".
	waits       map[*wait]struct{}
	lastTimeout time.Time
}

// task tells activities apart as well as their requests do.
type task struct {
	instanceID, executionID, name string
	id                            int32
}

// New returns a Watcher. limitOf returns the current limit, and must not block. testing says that Probe is called.
func New(appID string, limitOf func(name string) Limit, c clock.PassiveClock, testing bool) *Watcher {
	w := &Watcher{appID: appID, limitOf: limitOf, clock: c, cutOff: lru.New(maxCutOff), changed: make(chan struct{}), released: make(chan struct{})}
	close(w.released)
	if testing {
		w.waits = make(map[*wait]struct{})
	}
	return w
}

// Review applies changed limits to the activities that run.
func (w *Watcher) Review() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.changed)
	w.changed = make(chan struct{})
}

// Hold is for a result that has arrived, but that the sidecar has not read, so that its activity is unknown. An activity
// that reaches its limit meanwhile times out only after release, which is idempotent. Later holds do not delay it further.
func (w *Watcher) Hold() (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	earlier, released := w.released, make(chan struct{})
	w.released = released
	return sync.OnceFunc(func() {
		go func() {
			<-earlier
			close(released)
		}()
	})
}

// Run is one run of an activity. Its time passes only in Await and Do, which must not overlap.
type Run struct {
	watcher *Watcher
	task    task
	used    time.Duration
}

type runKey struct{}

// Begin returns a new Run, and a context from which Of takes it.
func (w *Watcher) Begin(ctx context.Context, req *protos.ActivityRequest) (context.Context, *Run) {
	r := &Run{watcher: w, task: task{req.GetWorkflowInstance().GetInstanceId(), req.GetTaskExecutionId(), req.GetName(), req.GetTaskId()}}
	return context.WithValue(ctx, runKey{}, r), r
}

// Of returns the Run of a context, or nil.
func Of(ctx context.Context) *Run {
	r, _ := ctx.Value(runKey{}).(*Run)
	return r
}

// Await waits until done is closed, or returns an *Error at the limit. began returns the time from which the wait
// counts, which may move forward. Hold can delay the error. A nil Run has no limit.
func (r *Run) Await(done <-chan struct{}, began func() time.Time) error {
	if r == nil {
		<-done
		return nil
	}
	w, own := r.watcher, &wait{task: r.task, began: began, used: r.used}
	defer w.track(own)()
	var held chan struct{} // w.released from when the limit was reached, or nil until then
	for {
		w.mu.Lock()
		changed, limit := w.changed, w.limitOf(r.task.name)
		var over <-chan time.Time
		holds := cmp.Or(held, w.released)
		held = nil
		if limit.Duration > 0 {
			left := limit.Duration - own.elapsed(w.clock.Now())
			if left <= 0 {
				held = holds
			} else {
				over = time.After(left)
			}
		}
		if goroutine.IsClosed(held) {
			w.lastTimeout = time.Now()
			w.mu.Unlock()
			return &Error{Activity: r.task.name, AppID: w.appID, Limit: limit}
		}
		w.mu.Unlock()
		select {
		case <-done:
			w.mu.Lock()
			r.used = own.elapsed(w.clock.Now())
			w.mu.Unlock()
			return nil
		case <-over:
		case <-held:
		case <-changed:
		}
	}
}

// Do calls f, whose context ends at the limit. Then it returns an *Error, and otherwise the error of f.
func (r *Run) Do(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, done := r.watcher.clock.Now(), make(chan struct{})
	var err error
	go func() {
		defer close(done)
		err = f(ctx)
	}()
	if timeout := r.Await(done, func() time.Time { return began }); timeout != nil {
		cancel()
		<-done
		return timeout
	}
	return err
}

// CutOff notes that the worker has disconnected. The next run has the whole limit again, so that a deployment fails no
// activity. CutOff returns an *Error if there must be no next run, because that would go on for ever.
func (r *Run) CutOff() error {
	w := r.watcher
	limit := w.limitOf(r.task.name)
	if limit.Duration == 0 {
		return nil
	}
	earlier, _ := w.cutOff.Get(r.task)
	used, _ := earlier.(time.Duration)
	if used += r.used; used/cutOffLimits >= limit.Duration {
		return &Error{Activity: r.task.name, AppID: w.appID, Limit: limit, CutOff: true}
	}
	w.cutOff.Add(r.task, used)
	return nil
}

// Finished notes that the activity has its result or failure.
func (r *Run) Finished() { r.watcher.cutOff.Remove(r.task) }

// wait is one call of Await. Watcher.mu protects it.
type wait struct {
	task  task
	began func() time.Time
	// used is the time of the run's earlier waits.
	used time.Duration
	testState
}

func (w *wait) elapsed(now time.Time) time.Duration {
	return w.used + now.Sub(w.began()) - w.unknownJump(now)
}
