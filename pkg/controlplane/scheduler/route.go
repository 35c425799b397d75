package scheduler

import (
	"slices"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// A route takes the firings of one app's jobs, or of one actor type's reminders, to the streams that accept them.
// It exists while it has streams or jobs. The engine's lock guards all types in this file.
type route struct {
	key       string
	actorType string // or empty
	counters  *counters
	app       *app // the app to whose demand the jobs count

	future queue // not due yet
	index  int   // in the timeline

	members []*member
	turn    int   // where the search for a member begins
	ready   queue // due, and not sent

	// Limits are by concurrency key; the empty key is for the whole route.
	limits       map[string]int
	held         map[string]*queue // due, and held back by the limit of their key
	running      int
	runningByKey map[string]int
}

// maxUnansweredBytes is the size of a member's unacknowledged firings from which it gets no more. A sidecar keeps them in
// memory until its app has room, so a backlog of large jobs must wait here.
const maxUnansweredBytes = 8 << 20

// A member is one stream's part in a route.
type member struct {
	stream  *stream
	route   *route
	limits  map[string]int
	running int
	bytes   int // of the running firings
}

func (m *member) hasRoom() bool { return m.bytes < maxUnansweredBytes && !m.stream.retired }

// A stream is one call of WatchJobs.
type stream struct {
	app        *app
	sidecar    string // its name in reports, or empty if it sends none
	crons      schedulerapi.Crons
	members    []*member
	unanswered map[uint64]*firing
	unsent     []*firing
	hasUnsent  chan struct{}
	retired    bool // it has given a firing back, and stays open only for those that it still runs
}

type firing struct {
	id             uint64
	job            *entry
	member         *member
	concurrencyKey string
	sent           time.Time
}

func (r *route) waiting() int {
	n := r.ready.Len()
	for _, q := range r.held {
		n += q.Len()
	}
	return n
}

// oldest returns the job that has waited longest, or nil.
func (r *route) oldest() *entry {
	oldest := r.ready.first()
	for _, q := range r.held {
		if first := q.first(); oldest == nil || first != nil && first.due < oldest.due {
			oldest = first
		}
	}
	return oldest
}

func (r *route) runningWith(key string) int {
	if key == "" {
		return r.running
	}
	return r.runningByKey[key]
}

func (r *route) atLimit(key string) bool {
	limit, limited := r.limits[key]
	return limited && r.runningWith(key) >= limit
}

// setLimits takes the lowest limits of all members, which differ during a rolling update.
func (r *route) setLimits() {
	clear(r.limits)
	for _, m := range r.members {
		for key, limit := range m.limits {
			if known, ok := r.limits[key]; !ok || limit < known {
				r.limits[key] = limit
			}
		}
	}
}

// leastBusy picks round-robin among the members with the fewest unacknowledged firings, so a stuck one gets almost
// none. Unless cron is empty, only the members that read the cron binding with this job count.
// It returns the index of the member, or -1.
func (r *route) leastBusy(cron string) int {
	best, fewest := -1, schedulerapi.MaxUnanswered
	for n := 0; n < len(r.members) && fewest > 0; n++ {
		i := (r.turn + n) % len(r.members)
		m := r.members[i]
		eligible := cron == "" || m.stream.readsCron(cron)
		if eligible && m.running < fewest && m.hasRoom() {
			best, fewest = i, m.running
		}
	}
	return best
}

// earliest returns the job that has waited longest, of those that are not known to be held back.
func (r *route) earliest() *entry {
	job := r.ready.first()
	for key, q := range r.held {
		if first := q.first(); first == nil {
			delete(r.held, key)
		} else if !r.atLimit(key) && (job == nil || first.due < job.due) {
			job = first
		}
	}
	return job
}

// partsOf returns the namespace, and the app or the actor type, of a route's key.
func partsOf(routeKey string) schedulerapi.Key {
	parts, _ := schedulerapi.ParseKey(routeKey + schedulerapi.Separator) // with an empty id and name
	return parts
}

// workflowRoute is the suffix of the route key for an app's jobs that start workflows. These jobs go to
// the sidecars that own instances, and the others to those whose app has a port.
const workflowRoute = "workflows"

func (e *engine) routeOf(job *entry) *route {
	key := job.routeKey()
	isReminder := strings.HasPrefix(key, string(schedulerapi.Reminder)+schedulerapi.Separator)
	if r := e.routes[key]; r != nil && isReminder { // it starts no workflow, which spares decoding it
		return r
	}
	d := job.definition()
	if d.workflow != "" {
		key += workflowRoute
	}
	return e.route(key, d.appID)
}

// route returns the route with a key, which an app's job or stream needs.
func (e *engine) route(key, appID string) *route {
	r := e.routes[key]
	if r == nil {
		r = &route{key: strings.Clone(key), limits: map[string]int{}, held: map[string]*queue{}, runningByKey: map[string]int{}}
		r.ready.route, r.future.route = r, r
		parts := partsOf(r.key)
		r.actorType, r.counters = parts.ActorType, e.metrics.of(parts.ActorType)
		e.routes[r.key] = r
		e.assign(r, e.app(e.appOf(r, parts, appID)))
	}
	return r
}

func (e *engine) tidy(r *route) {
	if len(r.members) == 0 && r.future.Len() == 0 && r.waiting() == 0 {
		delete(e.routes, r.key)
		delete(r.app.routes, r)
		e.tidyApp(r.app)
	}
}

// fire dispatches a job that is due.
func (e *engine) fire(job *entry) {
	if job.definition().expired(job.planned) {
		e.finish(job)
		return
	}
	r := e.routeOf(job)
	r.app.notify()
	if len(r.members) == 0 {
		r.counters.undelivered.Inc()
	} else if r.atLimit("") {
		e.metrics.throttle(r, "")
	}
	r.ready.add(job)
	e.dispatch(r)
}

// dispatch assigns as many firings to streams as the limits allow. It never waits for a stream.
func (e *engine) dispatch(r *route) {
	for !r.atLimit("") {
		job := r.earliest()
		if job == nil {
			return
		}
		i := r.memberFor(job)
		if i < 0 {
			return
		}
		job.in.remove(job)
		key := strings.Clone(job.definition().concurrencyKey)
		if key != "" && r.atLimit(key) {
			if r.held[key] == nil {
				r.held[key] = &queue{route: r}
			}
			r.held[key].add(job)
			e.metrics.throttle(r, key)
			continue
		}
		m := r.members[i]
		r.turn = i + 1
		m.running++
		m.bytes += job.size()
		r.running++
		if key != "" {
			r.runningByKey[key]++
		}
		e.lastFiring++
		f := &firing{id: e.lastFiring, job: job, member: m, concurrencyKey: key, sent: e.clock.Now()}
		m.stream.unanswered[f.id], m.stream.unsent = f, append(m.stream.unsent, f)
		goroutine.Wake(m.stream.hasUnsent)
		m.stream.app.notify() // several apps can host one actor type
	}
}

// release frees the concurrency slot of a firing, and returns its route.
func (f *firing) release() *route {
	m, r := f.member, f.member.route
	delete(m.stream.unanswered, f.id)
	m.running--
	m.bytes -= f.job.size()
	r.running--
	if key := f.concurrencyKey; key != "" {
		if r.runningByKey[key]--; r.runningByKey[key] == 0 {
			delete(r.runningByKey, key)
		}
	}
	return r
}

// putBack lets a firing wait for a stream again, and returns its route.
func (f *firing) putBack() *route {
	r := f.release()
	if !f.job.gone {
		r.ready.add(f.job)
	}
	return r
}

// join opens a stream for routes, which are given by their keys, with the stream's limits for each.
func (e *engine) join(of appKey, sidecar string, crons schedulerapi.Crons, routes map[string]map[string]int) *stream {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := &stream{app: e.app(of), sidecar: sidecar, crons: crons, unanswered: map[uint64]*firing{}, hasUnsent: make(chan struct{}, 1)}
	s.app.streams[s] = struct{}{}
	s.app.notify()
	e.streams++
	close(e.joined)
	e.joined = make(chan struct{})
	for key, limits := range routes {
		r := e.route(key, of.id)
		m := &member{stream: s, route: r, limits: limits}
		s.members, r.members = append(s.members, m), append(r.members, m)
		e.noteHost(r)
		if len(limits) > 0 {
			r.setLimits()
		}
		e.dispatch(r)
	}
	return s
}

// leave gives the unacknowledged firings of a stream to other streams. They do not count as failed.
func (e *engine) leave(s *stream) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.streams--
	for _, f := range s.unanswered {
		f.putBack()
	}
	s.unsent = nil
	for _, m := range s.members {
		r := m.route
		r.members = slices.DeleteFunc(r.members, func(other *member) bool { return other == m })
		e.noteHost(r)
		if len(m.limits) > 0 {
			r.setLimits()
		}
		e.dispatch(r)
		e.tidy(r)
	}
	s.app.extend(s.sidecar, e.clock.Now()) // the sidecar may only be replacing its stream
	delete(s.app.streams, s)
	e.tidyApp(s.app)
}

// nextUnsent returns the id of a firing to send, and a copy of its job.
func (e *engine) nextUnsent(s *stream) (id uint64, job entry, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(s.unsent) > 0 && !e.isStopped() {
		f := s.unsent[0]
		s.unsent[0], s.unsent = nil, s.unsent[1:]
		switch {
		case s.unanswered[f.id] == nil: // acknowledged before it was sent
		case f.job.gone:
			e.dispatch(f.release())
		default:
			return f.id, *f.job, true
		}
	}
	return 0, entry{}, false
}

// takeBack gives a firing to another stream, and retires this one.
func (e *engine) takeBack(s *stream, id uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s.retired = true
	if f := s.unanswered[id]; f != nil {
		e.dispatch(f.putBack())
	}
}

// acknowledge records the result of a firing. It ignores an id that the stream does not hold.
func (e *engine) acknowledge(s *stream, id uint64, result schedulerv1.WatchJobsRequestResultStatus) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f := s.unanswered[id]
	if f == nil {
		return
	}
	r, now := f.release(), e.clock.Now()
	r.counters.recordResult(result == schedulerv1.WatchJobsRequestResultStatus_SUCCESS, now.Sub(f.sent))
	if !f.job.gone {
		e.advance(f.job, result, f.sent, now)
	}
	e.dispatch(r)
}
