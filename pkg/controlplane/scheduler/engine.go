package scheduler

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	// chunk is how many jobs a long task handles before it releases the lock.
	chunk = 512
	// longestSleep bounds how late a job is after the machine was suspended or its clock was set.
	longestSleep = time.Second
	// lastWriteTimeout is how long a stopping scheduler waits for its store.
	lastWriteTimeout = 3 * time.Second
	cachedSchedules  = 10_000
)

// An engine is the state of one Run.
type engine struct {
	store     Store
	clock     clock.Clock
	log       *slog.Logger
	metrics   *metrics
	notes     Notes // or nil
	hasScaler bool

	loaded, stopped chan struct{}
	stop            func()
	loadedAt        time.Time
	permits         semaphores.Set
	// permitsResume is the real time until which a permit has last had to wait for reclaimTime, in Unix nanoseconds.
	permitsResume atomic.Int64
	// These wake the timer and the writers.
	hasEarlierJob, hasWrites, hasProgress, hasNewHost chan struct{}

	mu     sync.Mutex
	jobs   *btree.BTree[*entry]
	probe  entry // for searches in jobs
	space  space
	future timeline
	// unreadable has the keys that the store has and jobs lacks, until they are written or deleted.
	unreadable map[string]bool

	routes     map[string]*route
	streams    int
	joined     chan struct{} // closed and replaced when a stream opens
	lastFiring uint64
	schedules  map[string]schedule.Schedule

	apps     map[appKey]*app
	queried  map[appKey]time.Time // when an autoscaler has last queried an app
	swept    time.Time
	hostApps hostApps
	restored restored
	captures map[string]*capture // by namespace, as it is in the keys

	writes     []*write
	writesSize usage
	unstored   map[string]struct{} // keys whose progress or completion is not stored yet
	storing    int                 // such keys in the running batch
}

func newEngine(store Store, o Options, m *metrics) *engine {
	e := &engine{
		store: store, clock: o.Clock, log: o.Log, metrics: m, notes: o.Notes, hasScaler: o.HasScaler,
		space:    space{maxTotal: o.MaxMemory, maxNamespace: o.MaxNamespaceMemory},
		captures: map[string]*capture{},
		loaded:   make(chan struct{}), stopped: make(chan struct{}), joined: make(chan struct{}),
		hasEarlierJob: make(chan struct{}, 1), hasWrites: make(chan struct{}, 1),
		hasProgress: make(chan struct{}, 1), hasNewHost: make(chan struct{}, 1),
		jobs:   btree.New(32, func(a, b *entry) bool { return a.key < b.key }),
		routes: map[string]*route{}, schedules: map[string]schedule.Schedule{}, unstored: map[string]struct{}{},
		apps: map[appKey]*app{}, queried: map[appKey]time.Time{},
		restored: restored{wakeFor: o.WakeAfterRestore},
		hostApps: hostApps{ids: map[string]map[string]string{}, unstored: map[string]string{}},
	}
	e.permits.Clock = o.Clock
	e.stop = sync.OnceFunc(func() {
		close(e.stopped)
		e.permits.Forget() // its timers would keep the engine in memory
	})
	return e
}

func (e *engine) isLoaded() bool  { return goroutine.IsClosed(e.loaded) }
func (e *engine) isStopped() bool { return goroutine.IsClosed(e.stopped) }

func (e *engine) run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer e.stop()
	alive, err := e.loadRestored(ctx)
	if err == nil {
		err = e.load(ctx)
	}
	if err != nil {
		return unlessEnded(ctx, fmt.Errorf("load the jobs: %w", err))
	}
	e.loadedAt = e.clock.Now()
	close(e.loaded)
	wg.Go(e.keepTime)
	notesCtx, stopNotes := context.WithCancel(ctx)
	defer stopNotes()
	wg.Go(func() { e.keepStoringHosts(notesCtx) })
	wg.Go(func() { e.keepAlive(notesCtx, alive) })

	// Jobs stop firing as soon as ctx ends, but the store gets a grace period for the last write.
	storeCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		e.stop()
		time.AfterFunc(lastWriteTimeout, cancel)
	})()
	if err := e.keepWriting(storeCtx); err != nil {
		e.log.Warn("The last progress of jobs was not stored, so some firings may be repeated", "error", err)
		return unlessEnded(ctx, fmt.Errorf("store the jobs: %w", err))
	}
	return nil
}

func unlessEnded(ctx context.Context, err error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

func (e *engine) load(ctx context.Context) error {
	if err := e.loadHosts(ctx); err != nil {
		return err
	}
	unreadable := make(map[string]bool)
	var example string
	err := e.store.Load(ctx, func(key, value []byte) error {
		job, err := decodeEntry(key, value)
		if errors.Is(err, errNewerFormat) {
			return fmt.Errorf("job %q: %w", key, err)
		}
		if err == nil {
			_, err = schedulerapi.ParseKey(job.key)
		}
		if err != nil {
			unreadable[string(key)], example = true, string(key)
		} else {
			e.mu.Lock()
			e.insert(job)
			e.future.add(e.routeOf(job), job)
			e.mu.Unlock()
		}
		return ctx.Err()
	})
	if len(unreadable) > 0 {
		e.log.Error("Some stored jobs are damaged or are those of Dapr's scheduler. They stay in the store and do not fire. "+
			`Move Dapr's jobs with its "dapr scheduler export" and our "dapr scheduler import"`, "jobs", len(unreadable), "example", example)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unreadable = unreadable
	return err
}

func (e *engine) keepTime() {
	for !e.isStopped() {
		now, next := e.fireDue()
		if next == 0 {
			select {
			case <-e.hasEarlierJob:
			case <-e.stopped:
			}
			continue
		}
		timer := e.clock.NewTimer(min(next.time().Sub(now), longestSleep))
		if e.clock.Since(now) < time.Millisecond { // or else the timer counts from a later time than we have
			select {
			case <-timer.C():
			case <-e.hasEarlierJob:
			case <-e.stopped:
			}
		}
		timer.Stop()
	}
}

// fireDue dispatches all jobs that are due at now, and returns when the next one is, or 0.
func (e *engine) fireDue() (now time.Time, next instant) {
	for {
		e.mu.Lock()
		now = e.clock.Now()
		for range chunk {
			job := e.future.first()
			if job == nil || job.due > instant(now.UnixMicro()) {
				if job != nil {
					next = job.due
				}
				e.mu.Unlock()
				return now, next
			}
			r := e.future.remove(job)
			e.fire(job)
			e.tidy(r) // the job may have expired
		}
		e.mu.Unlock()
	}
}

func (e *engine) status() Status {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := Status{Jobs: e.jobs.Len(), Streams: e.streams, Unstored: len(e.unstored) + e.storing}
	if job := e.future.first(); job != nil {
		s.Next = job.due.time()
	}
	for _, r := range e.routes {
		s.Waiting += r.waiting()
		s.Unanswered += r.running
	}
	return s
}

// get returns a copy of a job, which the caller may read without the lock.
func (e *engine) get(key string) (entry, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if job := e.find(key); job != nil {
		return *job, true
	}
	return entry{}, false
}

// scan yields copies of the jobs whose keys have a prefix and come after another key, in order.
func (e *engine) scan(prefix, after string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		var jobs []entry
		for from := max(prefix, after+"\x00"); ; from = jobs[chunk-1].key + "\x00" {
			jobs = jobs[:0]
			e.mu.Lock()
			e.jobs.AscendGreaterOrEqual(&entry{key: from}, func(job *entry) bool {
				if !strings.HasPrefix(job.key, prefix) {
					return false
				}
				jobs = append(jobs, *job)
				return len(jobs) < chunk
			})
			e.mu.Unlock()
			for i := range jobs {
				if !yield(&jobs[i]) {
					return
				}
			}
			if len(jobs) < chunk {
				return
			}
		}
	}
}

// The callers of the methods below hold the lock.

func (e *engine) find(key string) *entry {
	e.probe.key = key
	job, _ := e.jobs.Get(&e.probe)
	return job
}

func (e *engine) insert(job *entry) {
	if old, replaced := e.jobs.ReplaceOrInsert(job); replaced {
		e.forget(old)
	}
	e.space.count(job, int64(job.size()))
}

func (e *engine) remove(key string) {
	e.probe.key = key
	if job, found := e.jobs.Delete(&e.probe); found {
		e.forget(job)
	}
}

func (e *engine) forget(job *entry) {
	job.gone = true
	e.space.count(job, -int64(job.size()))
	q := job.in
	if q == nil {
		return
	}
	if q == &q.route.future {
		e.future.remove(job)
	} else {
		q.remove(job)
	}
	e.tidy(q.route)
}

// enqueue adds a job to the timeline, where it waits until it is due.
func (e *engine) enqueue(job *entry, now time.Time) {
	if job.due <= instant(now.UnixMicro()) {
		e.fire(job)
		return
	}
	r := e.routeOf(job)
	e.future.add(r, job)
	if job.index == 0 {
		r.app.notify()
	}
	if e.future.first() == job {
		goroutine.Wake(e.hasEarlierJob)
	}
}

// advance updates a job's progress after the result of a firing that was sent at the given time.
func (e *engine) advance(job *entry, result schedulerv1.WatchJobsRequestResultStatus, sent, now time.Time) {
	d := job.definition()
	next, more, err := e.nextFiring(job, d, sent)
	if err != nil {
		e.log.Error("A job is paused until the scheduler starts again", "job", job.key, "error", err)
		return
	}
	if result != schedulerv1.WatchJobsRequestResultStatus_SUCCESS {
		f := failure{job: job, definition: d, noHandler: result == schedulerapi.NoHandler, route: e.routeOf(job), sent: instantOf(sent)}
		if more {
			f.nextFiring = instantOf(next)
		}
		if due, ok := f.planRetry(now); ok {
			job.due = due
			if !f.noHandler {
				e.markUnstored(job.key)
			}
			e.enqueue(job, now)
			return
		}
		e.log.Debug("A firing has failed and has no retry left", "job", job.key, "attempts", job.failures())
	}
	if !more {
		e.finish(job)
		return
	}
	job.progress = progress{planned: instantOf(next), last: job.planned, count: job.count + 1}
	job.unhandled = 0
	job.due = d.due(job.planned)
	e.markUnstored(job.key)
	e.enqueue(job, now)
}

// nextFiring returns the time of the firing after the current one, which was sent at the given time.
func (e *engine) nextFiring(job *entry, d definition, sent time.Time) (next time.Time, more bool, _ error) {
	s, err := e.schedule(d.schedule)
	if err != nil {
		return next, false, err
	}
	missedUntil := job.planned.time()
	if d.collapse {
		missedUntil = sent
	}
	plan := schedule.Plan{Expiry: d.expiry.time(), Repeats: d.repeats, Schedule: s}
	next, more = plan.NextAfter(job.planned.time(), missedUntil, job.count+1)
	return next, more, nil
}

func (e *engine) finish(job *entry) {
	e.remove(job.key)
	e.markUnstored(strings.Clone(job.key)) // the key shares its memory with the data
}

func (e *engine) markUnstored(key string) {
	e.unstored[key] = struct{}{}
	goroutine.Wake(e.hasProgress)
}

// schedule avoids reading the file of a time zone for each firing.
func (e *engine) schedule(text string) (schedule.Schedule, error) {
	if s, ok := e.schedules[text]; ok {
		return s, nil
	}
	text = strings.Clone(text)
	s, err := schedule.Parse(text)
	if err != nil {
		return s, err
	}
	if len(e.schedules) >= cachedSchedules {
		clear(e.schedules)
	}
	e.schedules[text] = s
	return s, nil
}
