package scheduler

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// During a rolling update, the replicas of an app can differ in their cron bindings. Each stream says which ones it has.

// cronName returns the name of the job with a key if it belongs to a cron binding, and otherwise "".
func cronName(key string) string {
	if !strings.Contains(key, schedulerapi.CronPrefix) { // much quicker than parsing
		return ""
	}
	parsed, _ := schedulerapi.ParseKey(key) // it was checked before the job was added
	if parsed.ActorType != "" || !schedulerapi.IsCron(parsed.Name) {
		return ""
	}
	return parsed.Name
}

func isCron(key string) bool { return cronName(key) != "" }

// memberFor returns the index of the member that gets a job's firing, or -1. If no member reads a cron binding, any
// member gets its firing, and so learns of a job whose component may be gone.
func (r *route) memberFor(job *entry) int {
	if name := cronName(job.key); name != "" {
		if i := r.leastBusy(name); i >= 0 {
			return i
		}
	}
	if job.unhandled > 0 {
		return r.memberForRetry(job)
	}
	return r.leastBusy("")
}

func (s *stream) readsCron(name string) bool {
	_, reads := s.crons[name]
	return reads
}

// isOutdatedCron reports whether a key has the job of a cron binding, with a schedule that no connected replica has. An
// aborted rollout leaves such a job behind.
func (e *engine) isOutdatedCron(key string) bool {
	name := cronName(key)
	if name == "" {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	job := e.find(key)
	if job == nil {
		return false
	}
	d := job.definition()
	stored := schedulerapi.Cron{Schedule: d.schedule, Collapse: d.collapse}
	r := e.routes[job.routeKey()]
	return r == nil || !slices.ContainsFunc(r.members, func(m *member) bool { return m.stream.crons[name] == stored })
}
