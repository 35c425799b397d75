// Package schedules lists, deletes, exports and imports the jobs and reminders of a scheduler, under the names
// that users know. local.Scheduler connects to the scheduler of this machine, and kubernetes.Client.Scheduler to
// that of a cluster.
package schedules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// callTimeout is the limit for one call. Deleting a million jobs is one call.
const callTimeout = 5 * time.Minute

// Scheduler reaches the jobs of all apps.
type Scheduler struct{ admin schedulerapi.Admin }

// New returns the scheduler at the other end of a connection.
func New(conn grpc.ClientConnInterface) Scheduler {
	return Scheduler{schedulerapi.NewAdminClient(limited{conn})}
}

// Of returns a scheduler that is reached in another way than New does.
func Of(admin schedulerapi.Admin) Scheduler { return Scheduler{admin} }

// WithWarnings returns a Scheduler whose lists and exports call warn for each job that they leave out because it is damaged,
// or has no form in Dapr.
func (s Scheduler) WithWarnings(warn func(text string)) Scheduler {
	return Scheduler{warning{s.admin, warn}}
}

// warn calls the function of WithWarnings, if there is one.
func (s Scheduler) warn(text string) {
	if w, ok := s.admin.(warning); ok {
		w.warn(text)
	}
}

type warning struct {
	schedulerapi.Admin
	warn func(text string)
}

func (w warning) List(ctx context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	page, err := w.Admin.List(ctx, req)
	for _, stored := range page.Damaged {
		if key, err := schedulerapi.ParseKey(stored); err == nil {
			w.warn(fmt.Sprintf("Left out: the job %q in namespace %q is damaged; schedule it again, or delete it", Name(key), key.Namespace))
		} else {
			w.warn(fmt.Sprintf("Left out: the scheduler's storage has the key %.200q, which is not that of a job", stored))
		}
	}
	return page, err
}

type limited struct{ grpc.ClientConnInterface }

func (c limited) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
}

// explain turns the error of a call into one for users.
func explain(err error) error {
	if capability.JobAdmin.Missing(err) {
		return errors.New("this scheduler does not have the calls that the command needs; upgrade it")
	}
	switch s := status.Convert(err); s.Code() {
	case codes.OK:
		return nil
	case codes.Canceled:
		return context.Canceled
	case codes.Unavailable, codes.DeadlineExceeded:
		return fmt.Errorf(`the scheduler does not respond (%s); see "dapr status", with -k for a cluster`, s.Message())
	default:
		return errors.New(s.Message())
	}
}

// Job is a job or reminder with its progress. The JSON names are a contract with the tools that read them.
// Times are in UTC, and what a job does not have is nil.
type Job struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Begin is the due time or, without one, the time of creation. It is zero if the progress is not known.
	Begin      time.Time  `json:"begin"`
	Expiration *time.Time `json:"expiration"`
	Schedule   *string    `json:"schedule"`
	DueTime    *string    `json:"dueTime"`
	TTL        *string    `json:"ttl"`
	Repeats    *uint32    `json:"repeats"`
	// Count is the number of firings that are done, and LastTrigger the planned time of the last of them.
	Count       uint32     `json:"count"`
	LastTrigger *time.Time `json:"lastTrigger"`
	// Next is the planned time of the next firing, and Attempts how often that has failed.
	Next     *time.Time `json:"next"`
	Attempts uint32     `json:"attempts"`
	// StartWorkflow is left out for a job that calls its app.
	StartWorkflow *schedulerapi.StartWorkflow `json:"startWorkflow,omitempty"`
}

func jobOf(r schedulerapi.Record) Job {
	optional := func(t time.Time) *time.Time {
		if t.IsZero() {
			return nil
		}
		return &t
	}
	workflow, _ := schedulerapi.WorkflowOf(r.Job) // the scheduler has checked it
	return Job{
		Namespace: r.Key.Namespace, Name: Name(r.Key), Begin: r.Begin, Expiration: optional(r.Expiration),
		Schedule: r.Job.Schedule, DueTime: r.Job.DueTime, TTL: r.Job.Ttl, Repeats: r.Job.Repeats,
		Count: r.Count, LastTrigger: optional(r.LastTrigger), Next: optional(r.Next), Attempts: r.Attempts, StartWorkflow: workflow,
	}
}

// List returns the jobs of one kind, or of All, sorted by their begin and name.
func (s Scheduler) List(ctx context.Context, namespace, kind string) ([]Job, error) {
	var prefixes []string
	if kind != App {
		prefixes = append(prefixes, schedulerapi.Prefix(schedulerapi.Reminder, namespace))
	}
	if kind == App || kind == All {
		prefixes = append(prefixes, schedulerapi.Prefix(schedulerapi.Job, namespace))
	}
	jobs := []Job{}
	for _, prefix := range prefixes {
		for r, err := range schedulerapi.All(ctx, s.admin, schedulerapi.ListRequest{Prefix: prefix}) {
			if err != nil {
				return nil, explain(err)
			}
			if job := jobOf(r); kind == All || strings.HasPrefix(job.Name, kind+"/") {
				jobs = append(jobs, job)
			}
		}
	}
	slices.SortFunc(jobs, func(a, b Job) int { return cmp.Or(a.Begin.Compare(b.Begin), cmp.Compare(a.Name, b.Name)) })
	return jobs, nil
}

// ErrNotFound is wrapped by the error about a job that does not exist.
var ErrNotFound = errors.New("not found")

// Get returns one job.
func (s Scheduler) Get(ctx context.Context, key schedulerapi.Key) (Job, error) {
	r, err := s.admin.Get(ctx, key)
	if status.Code(err) == codes.NotFound {
		return Job{}, fmt.Errorf(`job %q %w in namespace %q; see "dapr scheduler list"`, Name(key), ErrNotFound, key.Namespace)
	} else if err != nil {
		return Job{}, explain(err)
	}
	return jobOf(r), nil
}

// Delete deletes one job, and reports whether it existed.
func (s Scheduler) Delete(ctx context.Context, key schedulerapi.Key) (bool, error) {
	n, err := s.admin.Delete(ctx, schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{key}})
	return n > 0, explain(err)
}

// Failing returns the jobs with the given Prefixes whose next firing has failed, except those of workflows and delayed events.
func (s Scheduler) Failing(ctx context.Context, prefixes []string) (keys []schedulerapi.Key, _ error) {
	for _, prefix := range prefixes {
		for r, err := range schedulerapi.All(ctx, s.admin, schedulerapi.ListRequest{Prefix: prefix}) {
			if err != nil {
				return nil, explain(err)
			}
			if r.Attempts > 0 && !reservedactor.Is(r.Key.ActorType) {
				keys = append(keys, r.Key)
			}
		}
	}
	return keys, nil
}

// DeleteEach deletes jobs, and counts them. After an error, some may be deleted.
func (s Scheduler) DeleteEach(ctx context.Context, keys []schedulerapi.Key) (deleted int, _ error) {
	for page := range slices.Chunk(keys, schedulerapi.MaxPageJobs) {
		n, err := s.admin.Delete(ctx, schedulerapi.DeleteRequest{Keys: page})
		deleted += n
		if err != nil {
			return deleted, explain(err)
		}
	}
	return deleted, nil
}

// DeleteAll deletes the jobs with the given Prefixes, and counts them. After an error, some may be deleted.
func (s Scheduler) DeleteAll(ctx context.Context, prefixes []string) (int, error) {
	prefixes, err := s.sparingEvents(ctx, prefixes)
	if err != nil {
		return 0, err
	}
	n, err := s.admin.Delete(ctx, schedulerapi.DeleteRequest{Prefixes: prefixes})
	return n, explain(err)
}
