package scheduler

import (
	"errors"
	"io"
	"slices"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// maxActorTypes limits the actor types of a stream, and its concurrency limits.
const maxActorTypes = 10_000

// WatchHosts sends Options.Address as the only host, and returns when Run ends.
func (s *Scheduler) WatchHosts(_ *schedulerv1.WatchHostsRequest, call schedulerv1.Scheduler_WatchHostsServer) error {
	if s.options.Address == "" {
		return status.Error(codes.Unimplemented, "this scheduler has no address to announce; use the one that you have")
	}
	e, err := s.serving(call.Context())
	if err != nil {
		return err
	}
	if err := call.Send(&schedulerv1.WatchHostsResponse{Hosts: []*schedulerv1.Host{{Address: s.options.Address}}}); err != nil {
		return err
	}
	select {
	case <-e.stopped:
		return errNotServing
	case <-call.Context().Done():
		return status.FromContextError(call.Context().Err()).Err()
	}
}

// WatchJobs sends a sidecar the firings of its app's jobs and of its actor types' reminders, and takes their results.
func (s *Scheduler) WatchJobs(call schedulerv1.Scheduler_WatchJobsServer) error {
	e, err := s.serving(call.Context())
	if err != nil {
		return err
	}
	_ = grpc.SetHeader(call.Context(), capability.TakesBack.Offer("true")) // the stream works without it
	// Recv and Send can block on a stuck peer until this function returns, so they have goroutines of their own.
	ended := make(chan error, 2)
	go func() { ended <- s.receive(e, call, ended) }()
	select {
	case <-e.stopped:
		return errNotServing
	case err = <-ended:
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *Scheduler) receive(e *engine, call schedulerv1.Scheduler_WatchJobsServer, ended chan<- error) error {
	first, err := call.Recv()
	if err != nil {
		return err
	}
	initial := first.GetInitial()
	if initial == nil {
		return status.Error(codes.InvalidArgument, "the first message of the stream must be the initial one")
	}
	if err := s.authorize(call.Context(), initial.GetNamespace(), initial.GetAppId()); err != nil {
		return err
	}
	routes, err := routesOf(initial)
	if err != nil {
		return err
	}
	stream := e.join(appKey{initial.GetNamespace(), initial.GetAppId()}, schedulerapi.SidecarOf(initial), schedulerapi.CronsOf(initial), routes)
	defer e.leave(stream)
	go func() { ended <- e.send(stream, call) }()
	for {
		message, err := call.Recv()
		if err != nil {
			return err
		}
		result := message.GetResult()
		if result == nil {
			return status.Error(codes.InvalidArgument, "only results may follow the initial message; open a new stream to change it")
		}
		if result.GetStatus() == schedulerapi.GivenBack {
			e.takeBack(stream, result.GetId())
		} else {
			e.acknowledge(stream, result.GetId(), result.GetStatus())
		}
	}
}

func (e *engine) send(s *stream, call schedulerv1.Scheduler_WatchJobsServer) error {
	for {
		id, job, ok := e.nextUnsent(s)
		if !ok {
			select {
			case <-s.hasUnsent:
				continue
			case <-call.Context().Done():
				return status.FromContextError(call.Context().Err()).Err()
			}
		}
		// After a pause of the process, jobs are due before the store has ended the term.
		if store, ok := e.store.(leased); ok && !store.Leads() {
			return errNotServing
		}
		r, err := job.record()
		if err != nil {
			e.log.Error("A job cannot fire", "error", err) // it stays unacknowledged, which keeps it from spinning
			continue
		}
		firing := &schedulerv1.WatchJobsResponse{Id: id, Name: r.Key.Name, Data: r.Job.GetData(), Metadata: metadataOf(r)}
		schedulerapi.SetStamp(firing, schedulerapi.NewStamp(job.encoded))
		if workflow := job.definition().workflow; workflow != "" || isCron(job.key) {
			schedulerapi.SetWorkflow(firing, workflow)
			schedulerapi.SetPlanned(firing, job.planned.time())
		}
		if err := call.Send(firing); err != nil {
			return err
		}
	}
}

// routesOf returns the keys of the routes that a stream requests, with its concurrency limits for each.
func routesOf(initial *schedulerv1.WatchJobsRequestInitial) (map[string]map[string]int, error) {
	if max(len(initial.GetActorTypes()), len(initial.GetConcurrencyLimits())) > maxActorTypes {
		return nil, status.Errorf(codes.InvalidArgument, "a stream can have at most %d actor types, and as many concurrency limits", maxActorTypes)
	}
	accepts := func(t schedulerv1.JobTargetType) bool {
		return len(initial.GetAcceptJobTypes()) == 0 || slices.Contains(initial.GetAcceptJobTypes(), t)
	}
	namespace, appID := initial.GetNamespace(), initial.GetAppId()
	routes := map[string]map[string]int{}
	if accepts(schedulerv1.JobTargetType_JOB_TARGET_TYPE_JOB) {
		routes[schedulerapi.Prefix(schedulerapi.Job, namespace, appID)] = nil
	}
	if slices.Contains(initial.GetAcceptJobTypes(), schedulerapi.WorkflowJobs) {
		routes[schedulerapi.Prefix(schedulerapi.Job, namespace, appID)+workflowRoute] = nil
	}
	if !accepts(schedulerv1.JobTargetType_JOB_TARGET_TYPE_ACTOR_REMINDER) {
		return routes, nil
	}
	for _, actorType := range initial.GetActorTypes() {
		if reservedactor.IsForeign(namespace, appID, actorType) {
			return nil, status.Errorf(codes.PermissionDenied, "the actor type %q belongs to the workflows of another app than %q", actorType, appID)
		}
		if actorType != "" {
			routes[schedulerapi.Prefix(schedulerapi.Reminder, namespace, actorType)] = map[string]int{}
		}
	}
	for _, limit := range initial.GetConcurrencyLimits() {
		limits := routes[schedulerapi.Prefix(schedulerapi.Reminder, namespace, limit.GetActor().GetType())]
		if limits != nil && limit.GetMaxConcurrent() > 0 {
			limits[limit.GetName()] = int(limit.GetMaxConcurrent())
		}
	}
	return routes, nil
}
