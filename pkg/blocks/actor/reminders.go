package actor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// reminderOperation has the code and the first words of an operation's errors.
type reminderOperation struct{ code, what string }

var (
	creating = reminderOperation{"ERR_ACTOR_REMINDER_CREATE", "error creating actor reminder"}
	getting  = reminderOperation{"ERR_ACTOR_REMINDER_GET", "error getting actor reminder"}
	deleting = reminderOperation{"ERR_ACTOR_REMINDER_DELETE", "error deleting actor reminder"}
)

// fail converts an error of the scheduler or of the request, which may be nil.
func (o reminderOperation) fail(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	if o == creating && s.Code() == codes.ResourceExhausted { // the namespace or the scheduler is full
		return apierror.New(o.code, http.StatusTooManyRequests, codes.ResourceExhausted, "%s: %s", o.what, s.Message())
	}
	return errInternal(o.code, o.what, errors.New(s.Message()))
}

// CreateReminder stores a reminder of an actor whose type the app hosts. policy may be nil.
func (b *Block) CreateReminder(ctx context.Context, a Alarm, policy *commonv1.JobFailurePolicy, overwrite bool) error {
	about, err := b.oneReminder(ctx, creating, a.Actor, a.Name)
	if err != nil {
		return err
	}
	spec, err := schedule.ForReminder(a.DueTime, a.Period, a.TTL, b.o.Clock.Now())
	if err != nil {
		return creating.fail(err)
	}
	job := &schedulerv1.Job{
		DueTime: protofield.Optional(spec.DueTime), Schedule: protofield.Optional(spec.Schedule), Ttl: protofield.Optional(spec.TTL), Repeats: spec.Repeats, Data: a.Data, FailurePolicy: policy,
	}
	if a.CollapseMissed {
		schedulerapi.SetCollapse(job)
	}
	err = b.o.Scheduler.Schedule(ctx, &schedulerv1.ScheduleJobRequest{Name: a.Name, Metadata: about, Overwrite: overwrite, Job: job})
	if status.Code(err) == codes.AlreadyExists {
		diagnostics.MarkExpected(ctx)
		return apierror.New("ERR_ACTOR_REMINDER_ALREADY_EXISTS", http.StatusConflict, codes.AlreadyExists, "actor reminder already exists: %s", a.Name)
	}
	return creating.fail(err)
}

// GetReminder returns a reminder. Its period has the form "@every 1m0s", or "P1M" if it has months or years.
func (b *Block) GetReminder(ctx context.Context, actor Ref, name string) (Alarm, error) {
	about, err := b.oneReminder(ctx, getting, actor, name)
	if err != nil {
		return Alarm{}, err
	}
	job, err := b.o.Scheduler.Get(ctx, &schedulerv1.GetJobRequest{Name: name, Metadata: about})
	if status.Code(err) == codes.NotFound {
		return Alarm{}, apierror.New("ERR_ACTOR_REMINDER_NOT_FOUND", http.StatusNotFound, codes.NotFound, "actor reminder not found: %s", name)
	}
	return alarmOf(actor, name, job), getting.fail(err)
}

// ListReminders returns the reminders of one actor, or of all actors of the type if id is nil.
func (b *Block) ListReminders(ctx context.Context, actorType string, id *string) ([]Alarm, error) {
	about, err := b.allReminders(ctx, getting, actorType, id)
	if err != nil {
		return nil, err
	}
	jobs, err := b.o.Scheduler.List(ctx, &schedulerv1.ListJobsRequest{Metadata: about})
	all := make([]Alarm, len(jobs))
	for i, job := range jobs {
		actor := Ref{Type: actorType, ID: job.GetMetadata().GetTarget().GetActor().GetId()}
		all[i] = alarmOf(actor, job.GetName(), job.GetJob())
	}
	return all, getting.fail(err)
}

// alarmOf returns the due time as it was registered, as Dapr does. The SDK for .NET reads a ttl only in its own form,
// and ISO 8601 only without "@every".
func alarmOf(actor Ref, name string, job *schedulerv1.Job) Alarm {
	period := strings.Replace(job.GetSchedule(), "@every P", "P", 1)
	return Alarm{
		Actor: actor, Name: name, DueTime: job.GetDueTime(), Period: period, TTL: schedule.ForSDKs(job.GetTtl()), Data: job.GetData(),
		CollapseMissed: schedulerapi.Collapses(job),
	}
}

// DeleteReminder deletes a reminder, if there is one with the name.
func (b *Block) DeleteReminder(ctx context.Context, actor Ref, name string) error {
	about, err := b.oneReminder(ctx, deleting, actor, name)
	if err != nil {
		return err
	}
	return deleting.fail(b.o.Scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: name, Metadata: about}))
}

// DeleteReminders deletes what ListReminders returns.
func (b *Block) DeleteReminders(ctx context.Context, actorType string, id *string) error {
	about, err := b.allReminders(ctx, deleting, actorType, id)
	if err != nil {
		return err
	}
	return deleting.fail(b.o.Scheduler.DeleteByMetadata(ctx, &schedulerv1.DeleteByMetadataRequest{Metadata: about, IdPrefixMatch: new(id == nil)}))
}

// oneReminder checks a request about one reminder, and returns its metadata for the scheduler.
func (b *Block) oneReminder(ctx context.Context, o reminderOperation, actor Ref, name string) (*schedulerv1.JobMetadata, error) {
	if err := checkSegment("name of the reminder", name); err != nil {
		return nil, err
	}
	about, err := b.allReminders(ctx, o, actor.Type, &actor.ID)
	if err != nil {
		return nil, err
	}
	b.host.NoteCall(ctx, actor)
	return about, nil
}

// allReminders checks a request about the reminders of an actor, or of a type if id is nil, and returns their metadata
// for the scheduler.
func (b *Block) allReminders(ctx context.Context, o reminderOperation, actorType string, id *string) (*schedulerv1.JobMetadata, error) {
	actor, only := Ref{Type: actorType, ID: "any"}, ""
	if id != nil {
		actor.ID, only = *id, *id
	}
	if err := b.check(actor); err != nil {
		return nil, err
	}
	if !b.findDeclared(ctx, actorType) {
		return nil, apierror.New("ERR_ACTOR_REMINDER_NON_HOSTED", http.StatusForbidden, codes.PermissionDenied,
			"operations on actor reminders are only possible on hosted actor types%s", b.notHosted(actorType))
	}
	if err := b.checkStore(actorType); err != nil {
		return nil, err
	}
	if b.o.Scheduler == nil {
		return nil, o.fail(errors.New("scheduler clients are disabled: " + b.o.WhyNoScheduler))
	}
	return b.o.Scheduler.ReminderMetadata(actorType, only), nil
}

// fullDelay is how long a firing for which its host had no room is held before it is returned to the scheduler.
// Returning it ends a stream to the scheduler, so without a delay it would hold up the other firings.
const fullDelay = 2 * time.Second

// fireReminder implements schedulerclient.Handler. Only a failure of the actor counts for the reminder's failure
// policy. A firing that has not reached it, or was cut off by a move or the loss of its host, is redelivered.
func (b *Block) fireReminder(ctx context.Context, firing *schedulerv1.WatchJobsResponse) error {
	target := firing.GetMetadata().GetTarget().GetActor()
	actor := Ref{Type: target.GetType(), ID: target.GetId()}
	name := firing.GetName()
	// Another app's reminder could end a workflow's timer early, or purge an instance. Dapr's scheduler, and an older one
	// of ours, accept such a reminder.
	if by := firing.GetMetadata().GetAppId(); reservedactor.Is(actor.Type) && by != "" && by != b.o.AppID {
		b.log.Warn("a reminder that another app has added to a workflow is ignored", "actor", actor.String(), "name", name, "app", by)
		return nil
	}
	reminder := &internalsv1.Reminder{ActorType: actor.Type, ActorId: actor.ID, Name: name, Data: firing.GetData()}
	schedulerapi.SetStamp(reminder, schedulerapi.StampOf(firing))
	err := b.fire(ctx, host.Call{Actor: actor, Reminder: reminder})
	if isAny(err, host.ErrFull, admission.ErrBusy, admission.ErrOverloaded) {
		b.log.Log(ctx, b.reminderLog.Level(), "a firing of a reminder waits for room", "actor", actor.String(), "name", name, "error", err)
		backoff.Sleep(ctx, fullDelay)
	}
	for _, away := range []error{
		host.ErrNotRun, host.ErrMoved, host.ErrCutOff, host.ErrFull, placementclient.ErrNoPlacement, placementclient.ErrMoving, placementclient.ErrNoHost,
		admission.ErrBusy, admission.ErrOverloaded,
	} {
		if errors.Is(err, away) {
			b.log.Debug("a firing of a reminder goes back to the scheduler", "actor", actor.String(), "name", name, "error", err)
			return fmt.Errorf("%w: %w", schedulerclient.ErrNotDelivered, err)
		}
	}
	if err != nil && ctx.Err() == nil {
		b.log.Log(ctx, b.reminderLog.Level(), "a firing of a reminder has failed; its failure policy applies",
			"actor", actor.String(), "name", name, "error", err)
	}
	return err
}

// checkTimeout limits how long a turn waits for the scheduler to confirm its reminder.
const checkTimeout = 2 * time.Second

// withdrawn reports whether a reminder was deleted or replaced while its firing was on its way or in the mailbox.
// Any sidecar and the command line can have done that, so only the scheduler knows. If the check fails, the firing is
// delivered.
func (b *Block) withdrawn(ctx context.Context, r *internalsv1.Reminder) bool {
	stamp := schedulerapi.StampOf(r)
	if stamp == 0 || b.o.Scheduler == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return b.o.Scheduler.Outdated(ctx, b.requestFor(r), stamp)
}

// allowsRetry implements host.Options.AllowsRetry.
func (b *Block) allowsRetry(ctx context.Context, c *host.Call) bool {
	if b.o.Scheduler == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return b.o.Scheduler.AllowsRetry(ctx, b.requestFor(c.Reminder))
}

func (b *Block) requestFor(r *internalsv1.Reminder) *schedulerv1.GetJobRequest {
	return &schedulerv1.GetJobRequest{Name: r.GetName(), Metadata: b.o.Scheduler.ReminderMetadata(r.GetActorType(), r.GetActorId())}
}
