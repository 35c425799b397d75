package delayedevent

import (
	"cmp"
	"context"
	"slices"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// RetryInterval is the time after which the scheduler fires an event again that was not published. It never gives up.
const RetryInterval = 10 * time.Second

// Scheduler has the reminders. *schedulerclient.Client implements it. A Store calls it concurrently. The methods block
// until their context ends at most, and their errors have a gRPC status.
type Scheduler interface {
	Get(context.Context, *schedulerv1.GetJobRequest) (*schedulerv1.Job, error)
	List(context.Context, *schedulerv1.ListJobsRequest) ([]*schedulerv1.NamedJob, error)
	Delete(context.Context, *schedulerv1.DeleteJobRequest) error
	DeleteByMetadata(context.Context, *schedulerv1.DeleteByMetadataRequest) error
}

// Store has the delayed events of one app. Its errors have a gRPC status.
type Store struct {
	Scheduler        Scheduler
	Namespace, AppID string
}

func (s Store) actor(id string) *schedulerv1.JobMetadata {
	return schedulerapi.Key{Namespace: s.Namespace, AppID: s.AppID, ActorType: ActorType(s.Namespace, s.AppID), ActorID: id}.Metadata()
}

// Request returns the request that stores an event, or replaces the one with its key.
func (s Store) Request(e *Event) (*schedulerv1.ScheduleJobRequest, error) {
	data, err := e.encode()
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	forever := &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(RetryInterval)}
	req := &schedulerv1.ScheduleJobRequest{
		Name: nameOf(e.Key), Metadata: s.actor(actorID(e.PubSub, e.Topic)), Overwrite: true,
		Job: &schedulerv1.Job{
			DueTime: new(e.Due.UTC().Format(time.RFC3339Nano)), Data: data,
			FailurePolicy: &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Constant{Constant: forever}},
		},
	}
	if size := proto.Size(req.GetJob()); size > schedulerapi.MaxJobSize {
		return nil, status.Errorf(codes.InvalidArgument,
			"the event has %d bytes with its envelope, and the scheduler's limit is %d; keep large data in a state store", size, schedulerapi.MaxJobSize)
	}
	if schedulerapi.KeyOf(req.GetName(), req.GetMetadata()).Validate() != nil {
		return nil, status.Errorf(codes.InvalidArgument,
			"the names of the namespace, the app, the component and the topic are too long for the scheduler's limit of %d characters; use a shorter topic", schedulerapi.MaxKeyLength)
	}
	return req, nil
}

// Delete cancels an event. It succeeds if there is none.
func (s Store) Delete(ctx context.Context, pubsub, topic, key string) error {
	return s.Scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: nameOf(key), Metadata: s.actor(actorID(pubsub, topic))})
}

// Cancel cancels the events that a request names, and says which there were.
func (s Store) Cancel(ctx context.Context, pubsub string, req topicapi.Cancel) (done topicapi.Canceled, err error) {
	id := actorID(pubsub, req.Topic)
	if req.All {
		jobs, err := s.list(ctx, id, 1)
		if err != nil {
			return done, err
		}
		return topicapi.Canceled{Events: count(jobs)}, s.Scheduler.DeleteByMetadata(ctx, &schedulerv1.DeleteByMetadataRequest{Metadata: s.actor(id)})
	}
	for _, key := range req.Keys {
		_, err := s.Scheduler.Get(ctx, &schedulerv1.GetJobRequest{Name: nameOf(key), Metadata: s.actor(id)})
		if status.Code(err) == codes.NotFound {
			done.Missing = append(done.Missing, key)
			continue
		}
		if err == nil {
			err = s.Delete(ctx, pubsub, req.Topic, key)
		}
		if err != nil {
			return done, err
		}
		done.Events++
	}
	return done, nil
}

// Topics counts the events of each topic that has some.
func (s Store) Topics(ctx context.Context) ([]topicapi.Delayed, error) {
	jobs, err := s.list(ctx, "", 1)
	var topics []topicapi.Delayed
	index := make(map[string]int)
	for _, job := range jobs {
		id := job.GetMetadata().GetTarget().GetActor().GetId()
		if _, known := index[id]; !known {
			index[id] = len(topics)
			pubsub, topic := TopicOf(id)
			topics = append(topics, topicapi.Delayed{PubSub: pubsub, Topic: topic, Next: job.due})
		}
		topics[index[id]].Events += job.count()
	}
	return topics, err
}

// visit passes the events of a topic to f, the earliest first: at most limit, and until f returns false. A key
// that is not empty selects one event. total counts all selected events.
func (s Store) visit(ctx context.Context, pubsub, topic, key string, limit int, f func(*Event) bool) (total int64, err error) {
	id := actorID(pubsub, topic)
	jobs := []listed{{NamedJob: &schedulerv1.NamedJob{Name: nameOf(key)}}}
	if key == "" {
		if jobs, err = s.list(ctx, id, limit); err != nil {
			return 0, err
		}
	}
	total = count(jobs)
	for _, named := range jobs[:min(limit, len(jobs))] {
		job, err := s.Scheduler.Get(ctx, &schedulerv1.GetJobRequest{Name: named.GetName(), Metadata: s.actor(id)})
		if status.Code(err) == codes.NotFound { // it was published or canceled meanwhile
			total--
			continue
		}
		if err != nil {
			return 0, err
		}
		e, err := Decode(job.GetData())
		if err != nil {
			return 0, status.Errorf(codes.DataLoss, "%s: %v", named.GetName(), err)
		}
		if !f(e) {
			break
		}
	}
	return total, nil
}

// listed is a reminder in a brief list.
type listed struct {
	*schedulerv1.NamedJob
	due time.Time
}

// count includes the reminders that were omitted in favor of this one.
func (l listed) count() int64 { return 1 + int64(schedulerapi.Omitted(l.NamedJob)) }

func count(jobs []listed) (n int64) {
	for _, job := range jobs {
		n += job.count()
	}
	return n
}

// list returns at least the first limit reminders of an actor, or of each for "", sorted by their time.
func (s Store) list(ctx context.Context, id string, limit int) ([]listed, error) {
	req := &schedulerv1.ListJobsRequest{Metadata: s.actor(id)}
	schedulerapi.SetBrief(req, limit)
	named, err := s.Scheduler.List(ctx, req)
	jobs := make([]listed, len(named))
	for i, job := range named {
		due, _ := time.Parse(time.RFC3339Nano, job.GetJob().GetDueTime()) // Request has written it
		jobs[i] = listed{job, due}
	}
	slices.SortFunc(jobs, func(a, b listed) int { return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.GetName(), b.GetName())) })
	return jobs, err
}
