package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const bytesValueType = "type.googleapis.com/google.protobuf.BytesValue"

// entryOf checks a new or imported job, and returns its entry, or nil if it has no firing left.
func entryOf(r schedulerapi.Record, now time.Time) (*entry, error) {
	if err := r.Key.Validate(); err != nil {
		return nil, err
	}
	d, err := definitionOf(r)
	if err != nil {
		return nil, err
	}
	plan, begin, err := planOf(r, now)
	if err != nil {
		return nil, err
	}
	d.begin, d.expiry, d.repeats = instantOf(begin), instantOf(plan.Expiry), plan.Repeats

	next, more := plan.First, true
	switch {
	case !r.Next.IsZero():
		next = r.Next
	case !r.LastTrigger.IsZero():
		next, more = plan.Next(r.LastTrigger, r.Count)
	}
	if !more || d.repeats != 0 && r.Count >= d.repeats {
		return nil, nil
	}
	p := progress{planned: instantOf(next), last: instantOf(r.LastTrigger), count: r.Count, attempts: r.Attempts}
	e, _ := newEntry([]byte(r.Key.String()), d.appendTo(make([]byte, 0, 128+len(d.job))), p)
	return e, nil
}

func planOf(r schedulerapi.Record, now time.Time) (plan schedule.Plan, begin time.Time, err error) {
	spec := schedule.Spec{DueTime: r.Job.GetDueTime(), Schedule: r.Job.GetSchedule(), TTL: r.Job.GetTtl(), Repeats: r.Job.Repeats}
	begin = now.Truncate(time.Microsecond)
	if !r.Begin.IsZero() { // its durations have been resolved long ago
		begin = r.Begin
		if spec.DueTime != "" {
			spec.DueTime = "0s"
		}
		if !r.Expiration.IsZero() {
			spec.TTL = ""
		}
	}
	if plan, err = schedule.ForJob(spec, begin); err != nil {
		return plan, begin, err
	}
	if spec.DueTime != "" {
		begin = plan.First
	}
	plan.Expiry = cmp.Or(r.Expiration, plan.Expiry)
	return plan, begin, nil
}

// definitionOf leaves the times out.
func definitionOf(r schedulerapi.Record) (definition, error) {
	job := r.Job
	if job == nil {
		return definition{}, errors.New("the job is missing")
	}
	if size := proto.Size(job); size > schedulerapi.MaxJobSize {
		return definition{}, fmt.Errorf("the job has %d bytes, and the limit is %d; keep large data in a state store", size, schedulerapi.MaxJobSize)
	}
	if len(r.ConcurrencyKey) > schedulerapi.MaxKeyLength {
		return definition{}, fmt.Errorf("the concurrency key has more than %d bytes", schedulerapi.MaxKeyLength)
	}
	d := definition{
		appID: r.Key.AppID, concurrencyKey: r.ConcurrencyKey, schedule: job.GetSchedule(), collapse: schedulerapi.Collapses(job),
		retries: schedulerapi.DaprsRetries, retryInterval: schedulerapi.DaprsRetryInterval.Microseconds(),
	}
	switch workflow, err := schedulerapi.WorkflowOf(job); {
	case err != nil:
		return definition{}, err
	case workflow != nil && r.Key.ActorType != "":
		return definition{}, errors.New("startWorkflow: a reminder cannot start a workflow; use a job")
	case workflow != nil:
		d.workflow = workflow.Encode()
	}
	if policy := job.GetFailurePolicy(); policy.GetPolicy() != nil {
		constant := policy.GetConstant()
		d.retries, d.retryInterval = int64(constant.GetMaxRetries()), constant.GetInterval().AsDuration().Microseconds()
		if constant != nil && constant.MaxRetries == nil {
			d.retries = forever
		}
		if d.retryInterval < 0 {
			return definition{}, errors.New("failurePolicy: the interval is negative")
		}
	}

	rest := &schedulerv1.Job{Repeats: job.Repeats, DueTime: job.DueTime, Ttl: job.Ttl, Data: job.GetData(), FailurePolicy: job.GetFailurePolicy()}
	if d.bytesValue = job.GetData().GetTypeUrl() == bytesValueType; d.bytesValue {
		rest.Data = &anypb.Any{Value: job.GetData().GetValue()}
	}
	encoded, err := proto.Marshal(rest)
	d.job = string(encoded)
	return d, err
}

// record is the reverse of entryOf. It reads only what never changes, and the progress.
func (e *entry) record() (schedulerapi.Record, error) {
	d, job := e.definition(), &schedulerv1.Job{}
	key, keyErr := schedulerapi.ParseKey(e.key)
	if err := cmp.Or(keyErr, proto.Unmarshal([]byte(d.job), job)); err != nil {
		return schedulerapi.Record{}, status.Errorf(codes.DataLoss, "the job %q is damaged; delete it: %v", e.key, err)
	}
	key.AppID = d.appID
	if d.schedule != "" {
		job.Schedule = new(d.schedule)
	}
	if d.bytesValue && job.GetData() != nil {
		job.Data.TypeUrl = bytesValueType
	}
	if d.collapse {
		schedulerapi.SetCollapse(job)
	}
	schedulerapi.SetWorkflow(job, d.workflow)
	if job.GetFailurePolicy().GetPolicy() == nil {
		job.FailurePolicy = nil // SDKs send an empty policy for none.
	}
	r := schedulerapi.Record{
		Key: key, Job: job, ConcurrencyKey: d.concurrencyKey, Begin: d.begin.time(), Expiration: d.expiry.time(),
		Count: e.count, LastTrigger: e.last.time(), Attempts: e.attempts,
	}
	if !d.expired(e.planned) {
		r.Next = e.planned.time()
	}
	return r, nil
}

func metadataOf(r schedulerapi.Record) *schedulerv1.JobMetadata {
	metadata := r.Key.Metadata()
	if r.ConcurrencyKey != "" {
		metadata.ConcurrencyKey = new(r.ConcurrencyKey)
	}
	return metadata
}
