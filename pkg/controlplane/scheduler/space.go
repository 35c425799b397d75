package scheduler

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// A quota refuses new work. The reminders of workflows are for work that was accepted, so beyond the quota they have a
// reserve. That is limited too, or else one namespace could take the space of all others.
const (
	// Quotas leave the last 1/endReserve of all space to the reserves, however many namespaces are full.
	endReserve = 50
	// leastReserve lets workflows run under a tiny MaxNamespaceMemory.
	leastReserve = 16 << 10
	// maxInspected limits the reminders of an instance that a write looks at. Instances from before alarms have one for each timer.
	maxInspected = 8
	// smallJob is the size of a job that a namespace must have room for, or it counts as full.
	smallJob = 1 << 10
)

// space counts the bytes of the jobs, and decides which new ones fit. The engine's lock guards it.
type space struct {
	// maxTotal is Options.MaxMemory, and maxNamespace is Options.MaxNamespaceMemory.
	maxTotal, maxNamespace int64
	// storageEnd is about the total at which the store is full, or 0 if that is unknown or has happened.
	storageEnd int64

	// usage has all jobs, and workflows the reminders of workflows among them.
	usage
	workflows usage
}

// SetRoom says how many more bytes the store takes, so that one namespace does not use them all. It does nothing
// unless the scheduler serves. Without room, the store's own error explains the refusals.
func (s *Scheduler) SetRoom(room int64) {
	e := s.current()
	if e == nil || !e.isLoaded() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.space.storageEnd = 0
	if room > 0 {
		e.space.storageEnd = e.space.total + min(room, e.space.maxTotal)
	}
}

// count adds bytes of a job, or frees them if they are negative.
func (s *space) count(job *entry, bytes int64) {
	s.add(job.namespace(), bytes)
	if job.ofWorkflow() {
		s.workflows.add(job.namespace(), bytes)
	}
}

func (s *space) storageIsShort() bool { return s.storageEnd > 0 && s.storageEnd < s.maxTotal }

// end returns the total at which the memory or the store is full.
func (s *space) end() int64 {
	if s.storageIsShort() {
		return s.storageEnd
	}
	return s.maxTotal
}

// quota returns the size at which a namespace takes no new jobs.
func (s *space) quota(namespace string) int64 {
	share := s.share(namespace, s.end()-s.end()/endReserve)
	if s.maxNamespace > 0 {
		return min(share, s.maxNamespace)
	}
	return share
}

// reserve returns how many bytes the workflows of a namespace have beyond its quota, and how many they may have: two
// thirds of the space that is there, and no more than a fixed quota.
func (s *space) reserve(namespace string) (taken, size int64) {
	taken = min(s.workflows.used(namespace), max(s.used(namespace)-s.quota(namespace), 0))
	size = (max(s.end()-s.total, 0) + taken) * 2 / 3
	if s.maxNamespace > 0 {
		size = min(size, max(s.maxNamespace, leastReserve))
	}
	return taken, size
}

// admitGrowth counts the growth that a write causes, or returns an error with a status.
func (e *engine) admitGrowth(w *write, growth int64) error {
	if growth <= 0 {
		return nil
	}
	s, namespace := &e.space, w.job.namespace()
	excess := min(growth, s.used(namespace)+growth-s.quota(namespace))
	switch {
	case w.optional && s.used(namespace)+growth > s.quota(namespace)/2:
		return status.Errorf(codes.ResourceExhausted, "the namespace %q has used half of its quota of %d bytes, and keeps the rest for other jobs", namespace, s.quota(namespace))
	case excess <= 0 || w.imported:
	case !w.job.ofWorkflow():
		return status.Error(codes.ResourceExhausted, s.explain(namespace))
	case !e.fitsReserve(w.job, excess):
		return status.Error(codes.ResourceExhausted, "workflows have used up their reserve, and "+s.explain(namespace))
	}
	if s.total+growth > s.maxTotal {
		return status.Errorf(codes.ResourceExhausted,
			"the jobs and reminders of all apps have reached the scheduler's limit of %d bytes; delete some, or raise --max-jobs-memory", s.maxTotal)
	}
	w.reserved = growth
	s.count(w.job, growth)
	return nil
}

// fitsReserve keeps the end of the reserve for the reminders with which instances go on and end. Without that room, no
// reminder that fires could free its space.
func (e *engine) fitsReserve(job *entry, excess int64) bool {
	taken, size := e.space.reserve(job.namespace())
	return taken+excess <= size-size/4 || taken+excess <= e.limitOf(job, size)
}

// isAlarm reports whether a workflow's reminder fires its timers. That reminder has another name while an activity pauses.
func isAlarm(name string) bool {
	return strings.HasPrefix(name, reservedactor.TimerPrefix) || strings.HasPrefix(name, reservedactor.AttemptPrefix)
}

// limitOf returns how much of a reserve may be used with a new reminder. An instance needs up to three, one after the
// other, before it frees any: its timer, one for its recovery, and then one for its retention, or a successor. Each has
// a higher limit than the one before, so that the instances which have the first ones cannot block each other.
func (e *engine) limitOf(job *entry, size int64) int64 {
	key, _ := schedulerapi.ParseKey(job.key) // entryOf has checked it
	if !reservedactor.IsKind(key.ActorType, reservedactor.Workflow) {
		return size - size/16
	}
	isTimer := isAlarm(key.Name)
	actor := strings.TrimSuffix(job.key, key.Name)
	reminders, alike := 0, 0
	e.jobs.AscendGreaterOrEqual(&entry{key: actor}, func(other *entry) bool {
		name, ofActor := strings.CutPrefix(other.key, actor)
		if !ofActor {
			return false
		}
		reminders++
		if isAlarm(name) == isTimer {
			alike++
		}
		return alike < 2 && reminders < maxInspected
	})
	switch {
	case reminders == 0 || isTimer && alike == 2:
		return size - size/4
	case !isTimer && alike == 0:
		return size - size/8
	}
	return size // The sidecar deletes the previous timer or recovery reminder afterwards.
}

// full returns the value of schedulerapi.ReportAnswer.Full for a namespace. Unlike the other methods, it takes the
// unescaped name.
func (s *space) full(namespace string) string {
	namespace = schedulerapi.Escape(namespace)
	if s.used(namespace)+smallJob > s.quota(namespace) {
		return s.explain(namespace)
	}
	return ""
}

func (s *space) explain(namespace string) string {
	quota := s.quota(namespace)
	origin := fmt.Sprintf("most of what other namespaces leave of the scheduler's limit of %d bytes", s.maxTotal)
	fix := "raise --max-jobs-memory"
	switch {
	case s.maxNamespace > 0 && quota == s.maxNamespace:
		origin, fix = "the limit for each namespace", "raise the scheduler's --max-namespace-jobs-memory"
	case s.storageIsShort():
		origin, fix = "most of what other namespaces leave of the scheduler's storage", "enlarge its volume or raise --etcd-space-quota"
	}
	return fmt.Sprintf("the namespace %q has no room for more: its jobs and reminders take %d bytes, and its quota is %d, which is %s; "+
		"delete some, keep their data in a state store, or %s", namespace, s.used(namespace), quota, origin, fix)
}
