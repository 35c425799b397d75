package scheduler

import (
	"context"
	"errors"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var _ schedulerv1.SchedulerServer = (*Scheduler)(nil)

// ScheduleJob returns when the store has the job. A job that exists is AlreadyExists, unless the request overwrites.
// Overwriting a recurring job with an equal one keeps its progress.
func (s *Scheduler) ScheduleJob(ctx context.Context, req *schedulerv1.ScheduleJobRequest) (*schedulerv1.ScheduleJobResponse, error) {
	e, key, err := s.admit(ctx, req.GetName(), req.GetMetadata())
	if err != nil {
		return nil, err
	}
	counters := s.metrics.of(key.ActorType)
	if err := s.guardOne(ctx, e, key); err != nil {
		counters.createFailed.Inc()
		return nil, err
	}
	if err := e.create(ctx, key, req); err != nil {
		counters.createFailed.Inc()
		return nil, err
	}
	counters.created.Inc()
	return &schedulerv1.ScheduleJobResponse{}, nil
}

func (e *engine) create(ctx context.Context, key schedulerapi.Key, req *schedulerv1.ScheduleJobRequest) error {
	job, err := entryOf(schedulerapi.Record{Key: key, Job: req.GetJob(), ConcurrencyKey: req.GetMetadata().GetConcurrencyKey()}, e.clock.Now())
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if key.ActorType == "" && req.GetJob().GetTtl() != "" && req.GetJob().GetSchedule() == "" {
		return status.Error(codes.InvalidArgument, "ttl: only a job with a schedule can expire; leave it out")
	}
	overwrite := req.GetOverwrite() || e.isOutdatedCron(job.key)
	w := &write{key: job.key, job: job, overwrite: overwrite, optional: schedulerapi.Optional(req)}
	if w.overwrite && key.ActorType == "" {
		w.repeats = e.repeatedBy(job)
	}
	if err := e.commit(ctx, w); err != nil {
		return err
	}
	if errors.Is(w.err, errExists) {
		return status.Errorf(codes.AlreadyExists, "job already exists: %q; set overwrite to replace it", key.Name)
	}
	return w.err
}

// GetJob returns a job as it was registered, with the default failure policy if it had none, or NotFound.
func (s *Scheduler) GetJob(ctx context.Context, req *schedulerv1.GetJobRequest) (*schedulerv1.GetJobResponse, error) {
	e, key, err := s.admit(ctx, req.GetName(), req.GetMetadata())
	if err != nil {
		return nil, err
	}
	if err := s.guardOne(ctx, e, key); err != nil {
		return nil, err
	}
	r, stamp, err := e.record(key)
	if err != nil {
		return nil, err
	}
	response := &schedulerv1.GetJobResponse{Job: r.Job}
	schedulerapi.SetStamp(response, stamp)
	return response, nil
}

func (e *engine) record(key schedulerapi.Key) (r schedulerapi.Record, stamp uint64, err error) {
	if err := key.Validate(); err != nil {
		return r, 0, status.Error(codes.InvalidArgument, err.Error())
	}
	job, found := e.get(key.String())
	if !found {
		return r, 0, status.Errorf(codes.NotFound, "job not found: %s", key.Name)
	}
	r, err = job.record()
	return r, schedulerapi.NewStamp(job.encoded), err
}

// DeleteJob succeeds also if the job does not exist. A firing that a sidecar has already is not canceled:
// see schedulerapi.StampOf.
func (s *Scheduler) DeleteJob(ctx context.Context, req *schedulerv1.DeleteJobRequest) (*schedulerv1.DeleteJobResponse, error) {
	e, key, err := s.admit(ctx, req.GetName(), req.GetMetadata())
	if err != nil {
		return nil, err
	}
	if err := key.Validate(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.guardOne(ctx, e, key); err != nil {
		return nil, err
	}
	// Sidecars delete the reminders of workflows in the background, one or more for each instance.
	w := &write{key: key.String(), unhurried: reservedactor.Is(key.ActorType) && !delayedevent.Is(key)}
	if err := e.commit(ctx, w); err != nil {
		return nil, err
	}
	if w.err != nil {
		return nil, w.err
	}
	s.metrics.of(key.ActorType).deleted.Inc()
	return &schedulerv1.DeleteJobResponse{}, nil
}

// ListJobs returns the jobs of an app, or the reminders of an actor or, without an id, of an actor type. The jobs of
// cron bindings belong to the sidecar, so neither this list nor a bulk deletion includes them.
func (s *Scheduler) ListJobs(ctx context.Context, req *schedulerv1.ListJobsRequest) (*schedulerv1.ListJobsResponse, error) {
	e, key, err := s.admit(ctx, "", req.GetMetadata())
	if err != nil {
		return nil, err
	}
	if err := s.guardAll(ctx, e, key, prefixOf(key)); err != nil {
		return nil, err
	}
	if limit := schedulerapi.Brief(req); limit > 0 && key.ActorType != "" {
		return e.briefList(prefixOf(key), min(limit, schedulerapi.MaxPageJobs)), nil
	}
	response, size := &schedulerv1.ListJobsResponse{}, 0
	for job := range e.scan(prefixOf(key), "") {
		if isCron(job.key) {
			continue
		}
		if size += job.size(); size > schedulerapi.MaxListSize {
			return nil, status.Errorf(codes.ResourceExhausted, `the list has more than %d bytes; use "dapr scheduler list"`, schedulerapi.MaxListSize)
		}
		r, err := job.record()
		if err != nil {
			e.log.Error("A job is left out of a list", "error", err)
			continue
		}
		response.Jobs = append(response.Jobs, &schedulerv1.NamedJob{Name: r.Key.Name, Metadata: metadataOf(r), Job: r.Job})
	}
	return response, nil
}

// DeleteByNamePrefix deletes those jobs of an app, or reminders of an actor, whose names have a prefix.
func (s *Scheduler) DeleteByNamePrefix(ctx context.Context, req *schedulerv1.DeleteByNamePrefixRequest) (*schedulerv1.DeleteByNamePrefixResponse, error) {
	e, key, err := s.admit(ctx, "", req.GetMetadata())
	if err != nil {
		return nil, err
	}
	if key.ActorType != "" && key.ActorID == "" && req.GetNamePrefix() != "" {
		return nil, status.Error(codes.InvalidArgument, "deleting reminders by a prefix of their name needs an actor id")
	}
	prefix := prefixOf(key) + req.GetNamePrefix()
	if err := s.guardAll(ctx, e, key, prefix); err != nil {
		return nil, err
	}
	if _, err := e.deletePrefix(ctx, prefix, isCron); err != nil {
		return nil, err
	}
	s.metrics.bulkDeleted.Inc()
	return &schedulerv1.DeleteByNamePrefixResponse{}, nil
}

// DeleteByMetadata deletes what ListJobs returns. With id_prefix_match, the actor id or app id is a prefix; of
// the apps that it matches, only those count as which the caller may act.
func (s *Scheduler) DeleteByMetadata(ctx context.Context, req *schedulerv1.DeleteByMetadataRequest) (*schedulerv1.DeleteByMetadataResponse, error) {
	e, key, err := s.admit(ctx, "", req.GetMetadata())
	if err != nil {
		return nil, err
	}
	prefixes := []string{prefixOf(key)}
	if req.GetIdPrefixMatch() && key.ActorType != "" {
		prefixes[0] = schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType) + schedulerapi.Escape(key.ActorID)
	} else if req.GetIdPrefixMatch() {
		var last string
		for job := range e.scan(schedulerapi.Prefix(schedulerapi.Job, key.Namespace)+schedulerapi.Escape(key.AppID), "") {
			if app := job.routeKey(); app != last && s.allows(ctx, key.Namespace, job.definition().appID) == nil {
				prefixes = append(prefixes, app)
			}
			last = job.routeKey()
		}
	}
	if err := s.guardAll(ctx, e, key, prefixes[0]); err != nil {
		return nil, err
	}
	for _, prefix := range prefixes {
		if _, err := e.deletePrefix(ctx, prefix, isCron); err != nil {
			return nil, err
		}
	}
	s.metrics.bulkDeleted.Inc()
	return &schedulerv1.DeleteByMetadataResponse{}, nil
}

// prefixOf returns the prefix of an app's jobs, or of the reminders of an actor or an actor type.
func prefixOf(key schedulerapi.Key) string {
	if key.ActorType != "" && key.ActorID == "" {
		return schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType)
	}
	key.Name = ""
	return key.String()
}

// admit authorizes the caller, and waits until the jobs are loaded.
func (s *Scheduler) admit(ctx context.Context, name string, metadata *schedulerv1.JobMetadata) (*engine, schedulerapi.Key, error) {
	key := schedulerapi.KeyOf(name, metadata)
	if err := s.authorize(ctx, key.Namespace, key.AppID); err != nil {
		return nil, key, err
	}
	_, isJob := metadata.GetTarget().GetType().(*schedulerv1.JobTargetMetadata_Job)
	if !isJob && key.ActorType == "" && !schedulerapi.HasWorkflow(metadata.GetTarget()) {
		return nil, key, status.Error(codes.InvalidArgument, "the target in the metadata must be a job, or an actor with a type")
	}
	e, err := s.serving(ctx)
	return e, key, err
}

func (s *Scheduler) authorize(ctx context.Context, namespace, appID string) error {
	var err error
	if namespace == "" || appID == "" {
		err = status.Error(codes.InvalidArgument, "the request needs a namespace and an app id")
	} else {
		err = s.allows(ctx, namespace, appID)
	}
	if err != nil {
		s.metrics.sidecarErrors.WithLabelValues("auth_failed").Inc()
	}
	return err
}

func (s *Scheduler) allows(ctx context.Context, namespace, appID string) error {
	if s.options.Authorize == nil {
		return nil
	}
	err := s.options.Authorize(ctx, namespace, appID)
	if _, hasStatus := status.FromError(err); hasStatus {
		return err
	}
	return status.Errorf(codes.PermissionDenied, "identity does not match request: %v", err)
}
