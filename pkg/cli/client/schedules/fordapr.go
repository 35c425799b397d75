package schedules

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// ExportForDapr is Export in the format of Dapr's CLI. It leaves out the reminders of workflows, which mean nothing
// to Dapr's engine. With a warning, it leaves out each job that starts a workflow, for which Dapr would call the app,
// and the delayed events.
func (s Scheduler) ExportForDapr(ctx context.Context, w io.Writer) (int, error) {
	file := daprsFile{Jobs: map[string][]byte{}, Counters: map[string][]byte{}}
	events := make(map[schedulerapi.Key]int) // by a key without a name, which identifies a topic
	for r, err := range schedulerapi.All(ctx, keepID{s.admin, &file}, schedulerapi.ListRequest{WithData: true, Export: true}) {
		if err != nil {
			return 0, explain(err)
		}
		if appID, ok := delayedevent.AppOf(r.Key); ok {
			events[schedulerapi.Key{Namespace: r.Key.Namespace, AppID: appID, ActorType: r.Key.ActorType, ActorID: r.Key.ActorID}]++
		}
		if reservedactor.InNamespace(r.Key.Namespace, r.Key.ActorType) {
			continue
		}
		if binding, ok := strings.CutPrefix(r.Key.Name, schedulerapi.CronPrefix); ok {
			s.warn(fmt.Sprintf("Left out: the cron binding %q of the app %q in namespace %q has oncePerApp, but Dapr fires it in every replica; use a job",
				binding, r.Key.AppID, r.Key.Namespace))
			continue
		}
		if workflow, _ := schedulerapi.WorkflowOf(r.Job); workflow != nil {
			s.warn(fmt.Sprintf("Left out: the job %q in namespace %q starts the workflow %q, which Dapr's jobs cannot; start it from a job's handler",
				Name(r.Key), r.Key.Namespace, workflow.Name))
			continue
		}
		if err := file.add(r); err != nil {
			return 0, fmt.Errorf("job %s: %w", Name(r.Key), err)
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(events), func(a, b schedulerapi.Key) int { return strings.Compare(a.String(), b.String()) }) {
		pubsub, topic := delayedevent.TopicOf(key.ActorID)
		s.warn(fmt.Sprintf("Left out: the delayed events of the app %q in namespace %q for the topic %q of %q (%d); Dapr would never publish them",
			key.AppID, key.Namespace, topic, pubsub, events[key]))
	}
	return len(file.Jobs), gob.NewEncoder(w).Encode(file)
}

// keepID copies the scheduler's ID from a listing to a file.
type keepID struct {
	schedulerapi.Admin

	file *daprsFile
}

func (k keepID) List(ctx context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	page, err := k.Admin.List(ctx, req)
	if req.After == "" {
		k.file.SchedulerID = page.SchedulerID
	}
	return page, err
}

// add is the reverse of daprsRecord.
func (f daprsFile) add(r schedulerapi.Record) error {
	key := daprsPrefix(r.Key) + r.Key.Name
	if f.Jobs[daprsJobs+key] != nil {
		return errors.New("in Dapr, another one has the same key, because of a || in an id or a name; delete one of them")
	}
	metadata, err := anypb.New(r.Key.Metadata())
	if err != nil {
		return err
	}
	var job encoder
	job.text(jobSchedule, r.Job.Schedule)
	job.text(jobDueTime, r.Job.DueTime)
	job.text(jobTTL, r.Job.Ttl)
	if r.Job.Repeats != nil {
		job.number(jobRepeats, uint64(r.Job.GetRepeats()))
	}
	job.message(jobMetadata, metadata)
	job.message(jobPayload, r.Job.GetData())
	job.message(jobFailurePolicy, cmp.Or(r.Job.GetFailurePolicy(), schedulerapi.DaprsDefaultPolicy()))

	partition := rand.Uint64() // it ties the counter to this job
	var stored, counter encoder
	stored.number(storedPartition, partition)
	if r.Job.DueTime != nil {
		stored.time(storedDueTime, r.Begin)
	} else {
		stored.time(storedStart, r.Begin)
	}
	stored.time(storedExpiration, r.Expiration)
	stored.bytes(storedJob, job.encoded)

	counter.number(counterPartition, partition)
	counter.number(counterCount, uint64(r.Count))
	counter.number(counterAttempts, uint64(r.Attempts))
	if r.Attempts > 0 {
		r.LastTrigger = r.Next
	}
	counter.time(counterLastTrigger, r.LastTrigger)

	f.Jobs[daprsJobs+key] = stored.encoded
	if !r.LastTrigger.IsZero() {
		f.Counters[daprsCounters+key] = counter.encoded
	}
	return errors.Join(job.err, stored.err, counter.err)
}

// encoder writes a protobuf message. It leaves out what is nil or a zero time.
type encoder struct {
	encoded []byte
	err     error
}

func (e *encoder) number(field protowire.Number, n uint64) {
	e.encoded = protowire.AppendVarint(protowire.AppendTag(e.encoded, field, protowire.VarintType), n)
}

func (e *encoder) bytes(field protowire.Number, b []byte) {
	e.encoded = protowire.AppendBytes(protowire.AppendTag(e.encoded, field, protowire.BytesType), b)
}

func (e *encoder) text(field protowire.Number, s *string) {
	if s != nil {
		e.bytes(field, []byte(*s))
	}
}

func (e *encoder) message(field protowire.Number, m proto.Message) {
	if m.ProtoReflect().IsValid() {
		b, err := proto.Marshal(m)
		e.err = errors.Join(e.err, err)
		e.bytes(field, b)
	}
}

func (e *encoder) time(field protowire.Number, t time.Time) {
	if !t.IsZero() {
		e.message(field, timestamppb.New(t))
	}
}
