package tenant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// JobsNote tells the user what Scheduler leaves out.
const JobsNote = "You may not reach the scheduler, so the sidecars of the namespace were asked. " +
	"Left out: the progress of jobs, the timers of workflows, and the jobs and reminders of apps that do not run"

// ErrNeedsScheduler is wrapped by the error about something that no sidecar can do.
var ErrNeedsScheduler = errors.New("permission to forward ports to the pods of the scheduler; ask the cluster's administrator")

// ErrWorkflows means that the timers or activities of workflows were asked for, which no app can reach.
var ErrWorkflows = fmt.Errorf(`the timers and activities of workflows need %w, or use "dapr workflow"`, ErrNeedsScheduler)

// Scheduler returns the jobs and reminders that the running apps of a namespace can reach, without their data and
// their progress. token is the API token of the sidecars, or "". If some sidecars fail, a listing has what the others
// know, and calls leftOut for each of them.
func Scheduler(ctx context.Context, cluster *kubernetes.Client, namespace, token string, leftOut func(error)) (schedules.Scheduler, error) {
	pods, err := Apps(ctx, cluster, namespace)
	j := jobs{namespace: namespace, leftOut: leftOut, apps: make(map[string]sidecars.Sidecar)}
	serves := func(pod kubernetes.App) bool { return pod.Ready() && !pod.Ending() }
	for _, pod := range pods {
		if pod.Running() && !serves(j.apps[pod.ID].Pod) {
			j.apps[pod.ID] = sidecars.Finder{Cluster: cluster, Token: token}.OfPod(pod)
		}
	}
	return schedules.Of(j), err
}

// SchedulerOf is like Scheduler, for sidecars of a namespace that are already found.
func SchedulerOf(found sidecars.Set, namespace string, leftOut func(error)) schedules.Scheduler {
	j := jobs{namespace: namespace, leftOut: leftOut, apps: make(map[string]sidecars.Sidecar)}
	for _, s := range found {
		j.apps[s.AppID] = s
	}
	return schedules.Of(j)
}

// jobs implements schedulerapi.Admin. The scheduler authorizes each sidecar as its app, so no key or prefix reaches
// another namespace.
type jobs struct {
	namespace string
	leftOut   func(error)
	// apps has one sidecar for each app id.
	apps map[string]sidecars.Sidecar
}

// List returns all records if the request has no limit, because sidecars have no pages.
func (j jobs) List(ctx context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	if req.WithData {
		return schedulerapi.Page{}, fmt.Errorf("an export needs %w", ErrNeedsScheduler)
	}
	found, err := j.find(ctx, req.Prefix)
	if err != nil {
		return schedulerapi.Page{}, err
	}
	for _, err := range found.failures {
		j.leftOut(err)
	}
	var page schedulerapi.Page
	for _, key := range slices.Sorted(maps.Keys(found.records)) {
		if req.Limit > 0 && len(page.Records) == req.Limit {
			page.Next = page.Records[req.Limit-1].Key.String()
			break
		}
		if key > req.After {
			page.Records = append(page.Records, found.records[key].Record)
		}
	}
	return page, nil
}

func (j jobs) Get(ctx context.Context, key schedulerapi.Key) (schedulerapi.Record, error) {
	r, err := j.findOne(ctx, key)
	return r.Record, err
}

func (j jobs) Delete(ctx context.Context, req schedulerapi.DeleteRequest) (int, error) {
	byApp := make(map[string][]schedulerapi.Key)
	for _, key := range req.Keys {
		switch r, err := j.findOne(ctx, key); {
		case err == nil:
			byApp[r.app] = append(byApp[r.app], key)
		case status.Code(err) != codes.NotFound:
			return 0, err
		}
	}
	for _, prefix := range req.Prefixes {
		found, err := j.find(ctx, prefix)
		if err = cmp.Or(err, joined(found.failures)); err != nil {
			return 0, fmt.Errorf("nothing was deleted: %w", err)
		}
		for _, r := range found.records {
			byApp[r.app] = append(byApp[r.app], r.Key)
		}
	}
	deleted := 0
	for app, keys := range byApp {
		err := j.call(ctx, app, func(c sidecarapi.Client) (err error) {
			for _, key := range keys {
				if key.ActorType == "" {
					err = c.DeleteJob(ctx, key.Name)
				} else {
					err = c.DeleteReminder(ctx, key.ActorType, key.ActorID, key.Name)
				}
				if err != nil {
					return err
				}
				deleted++
			}
			return nil
		})
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

func (jobs) Import(context.Context, schedulerapi.ImportRequest) (schedulerapi.ImportResult, error) {
	return schedulerapi.ImportResult{}, fmt.Errorf("an import needs %w", ErrNeedsScheduler)
}

// call calls the sidecar of an app. The error names it.
func (j jobs) call(ctx context.Context, app string, do func(sidecarapi.Client) error) error {
	_, err := sidecars.Ask(ctx, j.apps[app], func(c sidecarapi.Client) (any, error) {
		c, release := c.KeepAlive(1)
		defer release()
		return nil, do(c)
	})
	return err
}

// record is a job or reminder with an app that can reach it.
type record struct {
	schedulerapi.Record
	app string
}

// search has what the sidecars know of the keys with a prefix.
type search struct {
	prefix string

	mu      sync.Mutex
	records map[string]record // by key
	// owned is set when an app or actor type was listed whose keys can have the prefix.
	owned    bool
	failures []error
}

// findOne returns NotFound only if a sidecar that would have the key says so.
func (j jobs) findOne(ctx context.Context, key schedulerapi.Key) (record, error) {
	found, err := j.find(ctx, key.String())
	if r, ok := found.records[key.String()]; ok || err != nil {
		return r, err
	}
	return record{}, status.Error(codes.NotFound, "job not found")
}

// find fails if no sidecar responds, or if the prefix names an app or an actor type that none of them can reach.
// Failures of other sidecars do not matter for such a prefix.
func (j jobs) find(ctx context.Context, prefix string) (*search, error) {
	s := &search{prefix: prefix, records: make(map[string]record)}
	if strings.HasPrefix(prefix, schedulerapi.Prefix(schedulerapi.Reminder, j.namespace)+reservedactor.Prefix) {
		return s, ErrWorkflows
	}
	list := j.listReminders
	apps := slices.Sorted(maps.Keys(j.apps))
	if strings.HasPrefix(prefix, schedulerapi.Prefix(schedulerapi.Job)) {
		list = j.listJobs
		apps = slices.DeleteFunc(apps, func(app string) bool { return !s.overlaps(schedulerapi.Prefix(schedulerapi.Job, j.namespace, app)) })
	}
	errs := make([]error, len(apps))
	var group panics.Group
	group.SetLimit(sidecars.AtOnce)
	for i, app := range apps {
		group.Go(func() error {
			errs[i] = j.call(ctx, app, func(c sidecarapi.Client) error { return list(ctx, c, app, s) })
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	s.failures = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	// A prefix that names an app or an actor type has a separator after the kind, the namespace and that name.
	named := strings.Count(prefix, schedulerapi.Separator) >= 3
	switch {
	case ctx.Err() != nil:
		return s, status.FromContextError(ctx.Err()).Err()
	case named && s.owned:
		s.failures = nil
	case len(s.failures) > 0 && (named || len(s.failures) == len(apps)):
		return s, joined(s.failures)
	case named:
		return s, fmt.Errorf("no sidecar that runs in the namespace %s has this app or actor type; without one, you need %w", j.namespace, ErrNeedsScheduler)
	}
	return s, nil
}

func (j jobs) listJobs(ctx context.Context, c sidecarapi.Client, app string, s *search) error {
	found, err := c.Jobs(ctx)
	if err != nil {
		return err
	}
	records := make([]schedulerapi.Record, len(found))
	for i, job := range found {
		records[i] = schedulerapi.Record{
			Key: schedulerapi.Key{Namespace: j.namespace, AppID: app, Name: job.Name},
			Job: &schedulerv1.Job{Schedule: job.Schedule, DueTime: job.DueTime, Ttl: job.TTL, Repeats: job.Repeats},
		}
		if job.StartWorkflow != nil {
			schedulerapi.SetWorkflow(records[i].Job, job.StartWorkflow.Encode())
		}
	}
	s.add(app, records)
	return nil
}

func (j jobs) listReminders(ctx context.Context, c sidecarapi.Client, app string, s *search) error {
	hosted, err := c.Actors(ctx, "", 1)
	if err != nil {
		return err
	}
	only, _ := schedulerapi.ParseKey(s.prefix) // its id is "" unless the prefix names an actor
	for _, t := range hosted.Types {
		if actors.IsInternal(t.Type) || !s.overlaps(schedulerapi.Prefix(schedulerapi.Reminder, j.namespace, t.Type)) {
			continue
		}
		found, err := c.Reminders(ctx, t.Type, only.ActorID)
		if err != nil {
			return err
		}
		records := make([]schedulerapi.Record, len(found))
		for i, r := range found {
			records[i] = schedulerapi.Record{
				Key: schedulerapi.Key{Namespace: j.namespace, ActorType: t.Type, ActorID: r.ActorID, Name: r.Name},
				Job: &schedulerv1.Job{Schedule: protofield.Optional(r.Period), DueTime: protofield.Optional(r.DueTime), Ttl: protofield.Optional(r.TTL)},
			}
		}
		s.add(app, records)
	}
	return nil
}

// overlaps reports whether a key can have both this prefix and that of the search.
func (s *search) overlaps(prefix string) bool {
	return strings.HasPrefix(prefix, s.prefix) || strings.HasPrefix(s.prefix, prefix)
}

// add takes the records of one app or actor type.
func (s *search) add(app string, records []schedulerapi.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owned = true
	for _, r := range records {
		if key := r.Key.String(); strings.HasPrefix(key, s.prefix) {
			s.records[key] = record{r, app}
		}
	}
}

// joined is like errors.Join, but the message is one line.
func joined(errs []error) error {
	if len(errs) <= 1 {
		return cmp.Or(errs...)
	}
	return fmt.Errorf("%w; %w", errs[0], joined(errs[1:]))
}
