package scheduler

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// A namespace never gets all the space that the others leave, so they can still grow when it is full.
const (
	// New jobs stop when 1/jobReserve of that space is left.
	jobReserve = 10
	// The reminders of workflows stop when 1/workflowReserve is left, so that the instances of a full namespace can
	// end. New instances stop at the quota, by schedulerext.ReportAnswer.Full.
	workflowReserve = 200
	// Only those reminders may use the last 1/endReserve of all space, however many namespaces are full.
	endReserve = 50
	// smallJob is the size of a job that a namespace must have room for, or it counts as full.
	smallJob = 1 << 10
)

// space counts the bytes of the jobs, and decides which new ones fit. The engine's lock guards it.
type space struct {
	// maxTotal is Options.MaxMemory, and maxNamespace is Options.MaxNamespaceMemory.
	maxTotal, maxNamespace int64
	// storageEnd is about the total at which the store is full, or 0 if that is unknown or has happened.
	storageEnd int64

	total      int64
	namespaces map[string]*int64 // by the escaped name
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

// add counts bytes for a namespace, or frees them if they are negative.
func (s *space) add(namespace string, bytes int64) {
	used := s.namespaces[namespace]
	if used == nil {
		used = new(int64)
		s.namespaces[strings.Clone(namespace)] = used // the name shares its memory with a job's data
	}
	*used += bytes
	s.total += bytes
	if *used == 0 {
		delete(s.namespaces, namespace)
	}
}

func (s *space) used(namespace string) int64 {
	if used := s.namespaces[namespace]; used != nil {
		return *used
	}
	return 0
}

func (s *space) storageIsShort() bool { return s.storageEnd > 0 && s.storageEnd < s.maxTotal }

// end returns the total at which the memory or the store is full.
func (s *space) end() int64 {
	if s.storageIsShort() {
		return s.storageEnd
	}
	return s.maxTotal
}

// share returns what the other namespaces leave below end, less 1/reserve of it.
func (s *space) share(namespace string, end, reserve int64) int64 {
	left := max(end-s.total+s.used(namespace), 0)
	return left - left/reserve
}

// quota returns the size at which a namespace takes no new jobs.
func (s *space) quota(namespace string) int64 {
	share := s.share(namespace, s.end()-s.end()/endReserve, jobReserve)
	if s.maxNamespace > 0 {
		return min(share, s.maxNamespace)
	}
	return share
}

// reserve counts the growth that a write causes, or returns an error with a status.
func (s *space) reserve(w *write, growth int64) error {
	if growth <= 0 {
		return nil
	}
	namespace := w.job.namespace()
	limit := s.quota(namespace)
	if w.job.ofWorkflow() {
		limit = s.share(namespace, s.end(), workflowReserve)
	}
	switch {
	case !w.imported && s.used(namespace)+growth > limit:
		return status.Error(codes.ResourceExhausted, s.explain(namespace))
	case s.total+growth > s.maxTotal:
		return status.Errorf(codes.ResourceExhausted,
			"the jobs and reminders of all apps have reached the scheduler's limit of %d bytes; delete some, or raise --max-jobs-memory", s.maxTotal)
	}
	w.reserved = growth
	s.add(namespace, growth)
	return nil
}

// full returns schedulerext.ReportAnswer.Full. Unlike the other methods, it takes the name as it is.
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
