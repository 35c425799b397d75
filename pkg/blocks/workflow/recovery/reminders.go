package recovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// This file creates, lists and deletes the scheduler's reminders for the workflows of one app.
//
// A sidecar may have lost an instance by the time its call reaches the scheduler. So no name of a reminder is used for
// two purposes, and a late call cannot replace or delete a reminder that the next owner needs.

// refireAfter is how long the scheduler waits before it repeats a firing that has failed.
const refireAfter = time.Second

// ErrNoRoom is the error for an optional reminder that the namespace's quota has no room for.
var ErrNoRoom = errors.New("the scheduler has no room for an optional reminder")

// Scheduler stores reminders. *schedulerclient.Client implements it. It is called from many goroutines.
//
// The methods with a context block until the scheduler has responded or ctx ends, and must not change their requests.
// Their errors have a gRPC status. After an error, the call may have taken effect.
type Scheduler interface {
	// ReminderMetadata returns the metadata for requests about the reminders of an actor. It does not block.
	ReminderMetadata(actorType, id string) *schedulerv1.JobMetadata
	// Schedule returns once a reminder is stored. Only InvalidArgument is a permanent error.
	Schedule(ctx context.Context, req *schedulerv1.ScheduleJobRequest) error
	// List returns the reminders of an actor. A name may be a whole key, whose last part follows a "|".
	List(ctx context.Context, req *schedulerv1.ListJobsRequest) ([]*schedulerv1.NamedJob, error)
	// Delete deletes one reminder, and succeeds if there is none.
	Delete(ctx context.Context, req *schedulerv1.DeleteJobRequest) error
	// DeleteByMetadata deletes all reminders of an actor.
	DeleteByMetadata(ctx context.Context, req *schedulerv1.DeleteByMetadataRequest) error
}

// ReminderClient manages the reminders of one of the app's reserved actor types. It is safe for concurrent use.
type ReminderClient struct {
	Scheduler Scheduler
	ActorType string
	// Collapse makes a periodic reminder fire only once when a test advances the clock past several firings.
	Collapse bool
}

// Reminder describes a reminder to create.
type Reminder struct {
	ActorID, Name string
	// Due is the time of a single firing, which is repeated until it succeeds. It is ignored if Every is set.
	Due time.Time
	// Every is the period of a reminder whose failed firings are dropped.
	Every time.Duration
	Data  *anypb.Any
	// Optional says that the caller has an alternative, and handles ErrNoRoom. See schedulerapi.SetOptional.
	Optional bool
}

// Create creates or replaces a reminder. A permanent error wraps record.ErrInvalid, because the commit that needs the
// reminder can never succeed.
func (c ReminderClient) Create(ctx context.Context, r Reminder) error {
	job := &schedulerv1.Job{Data: r.Data, FailurePolicy: new(commonv1.JobFailurePolicy)}
	if r.Every > 0 {
		job.Schedule = new("@every " + r.Every.String())
		job.FailurePolicy.Policy = &commonv1.JobFailurePolicy_Drop{Drop: &commonv1.JobFailurePolicyDrop{}}
	} else {
		job.DueTime = new(r.Due.UTC().Format(time.RFC3339Nano))
		job.FailurePolicy.Policy = &commonv1.JobFailurePolicy_Constant{Constant: &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(refireAfter)}}
	}
	if r.Every > 0 && c.Collapse {
		schedulerapi.SetCollapse(job)
	}
	req := &schedulerv1.ScheduleJobRequest{Name: r.Name, Metadata: c.Scheduler.ReminderMetadata(c.ActorType, r.ActorID), Job: job, Overwrite: true}
	if r.Optional {
		schedulerapi.SetOptional(req)
	}
	err := c.Scheduler.Schedule(ctx, req)
	switch {
	case r.Optional && status.Code(err) == codes.ResourceExhausted:
		return ErrNoRoom
	case failures.PermanentFromScheduler(err):
		return fmt.Errorf("%w: %w", record.ErrInvalid, c.describe("create the reminder "+r.Name, r.ActorID, err))
	}
	return c.describe("create the reminder "+r.Name, r.ActorID, err)
}

// Names returns the names of an actor's reminders.
func (c ReminderClient) Names(ctx context.Context, actorID string) (names []string, _ error) {
	jobs, err := c.Scheduler.List(ctx, &schedulerv1.ListJobsRequest{Metadata: c.Scheduler.ReminderMetadata(c.ActorType, actorID)})
	for _, job := range jobs {
		name := job.GetName()
		names = append(names, name[strings.LastIndex(name, "|")+1:])
	}
	return names, c.describe("list the reminders", actorID, err)
}

// Delete deletes a reminder. A name that the scheduler does not accept is no error, because no reminder has it.
func (c ReminderClient) Delete(ctx context.Context, actorID, name string) error {
	err := c.Scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: name, Metadata: c.Scheduler.ReminderMetadata(c.ActorType, actorID)})
	if failures.PermanentFromScheduler(err) {
		return nil
	}
	return c.describe("delete the reminder "+name, actorID, err)
}

// DeleteAll deletes all reminders of an actor.
func (c ReminderClient) DeleteAll(ctx context.Context, actorID string) error {
	return c.Scheduler.DeleteByMetadata(ctx, &schedulerv1.DeleteByMetadataRequest{Metadata: c.Scheduler.ReminderMetadata(c.ActorType, actorID)})
}

// describe drops the gRPC code of the scheduler's error, which a caller would take for the response of an instance.
func (c ReminderClient) describe(operation, actorID string, err error) error {
	if err == nil {
		return nil
	}
	owner := "workflow instance " + actorID
	if reservedactor.IsKind(c.ActorType, reservedactor.Sweeper) {
		owner = "the app's workflows"
	}
	return fmt.Errorf("%s of %s: %s", operation, owner, status.Convert(err).Message())
}

// AlarmName returns the name of the reminder for an alarm. A sidecar from before alarms does not know such a name, and
// so creates a reminder for each open timer when the alarm fires.
func AlarmName(a record.Alarm) string {
	if EndsPause(a) {
		return reservedactor.AttemptPrefix + "next-" + strconv.FormatUint(a.ID, 36)
	}
	return reservedactor.TimerPrefix + "next-" + strconv.FormatUint(a.ID, 36)
}

// NewAlarm returns an alarm with a random ID, which is even if the instance has paused activities. Such an alarm has a name of its own,
// by which its firing shows that a record has lost its pauses.
func NewAlarm(due time.Time, endsPause bool) record.Alarm {
	if endsPause {
		return record.Alarm{ID: rand.Uint64()&^1 | 2, Due: due}
	}
	return record.Alarm{ID: rand.Uint64() | 1, Due: due}
}

// EndsPause reports whether an alarm belongs to an instance with paused activities.
func EndsPause(a record.Alarm) bool { return !a.IsZero() && a.ID%2 == 0 }
