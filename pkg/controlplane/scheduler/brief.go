package scheduler

import (
	"cmp"
	"slices"
	"strings"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// briefList responds to a request with schedulerapi.Brief for the reminders with a prefix. It decodes only those that
// it returns.
func (e *engine) briefList(prefix string, limit int) *schedulerv1.ListJobsResponse {
	response := &schedulerv1.ListJobsResponse{}
	var actor string // what the keys of the current actor begin with
	var first []entry
	omitted := 0
	trim := func() {
		slices.SortStableFunc(first, func(a, b entry) int { return cmp.Compare(a.planned, b.planned) })
		omitted += max(len(first)-limit, 0)
		first = first[:min(len(first), limit)]
	}
	flush := func() {
		trim()
		for i := range first {
			r, err := first[i].record()
			if err != nil {
				e.log.Error("A job is left out of a list", "error", err)
				continue
			}
			r.Job.Data = nil
			named := &schedulerv1.NamedJob{Name: r.Key.Name, Metadata: metadataOf(r), Job: r.Job}
			schedulerapi.SetOmitted(named, omitted)
			response.Jobs, omitted = append(response.Jobs, named), 0
		}
		first, omitted = first[:0], 0
	}
	for job := range e.scan(prefix, "") {
		if actor == "" || !strings.HasPrefix(job.key, actor) {
			flush()
			key, _ := schedulerapi.ParseKey(job.key) // it was checked before the job was added
			actor = strings.TrimSuffix(job.key, key.Name)
		}
		if first = append(first, *job); len(first) > 2*limit {
			trim()
		}
	}
	flush()
	return response
}
