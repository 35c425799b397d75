package schedules

import (
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Dapr's export is a gob with the keys and values of its etcd. The values are messages of the library
// go-etcd-cron, whose Go types are internal. These are the numbers of their fields.
const (
	storedPartition, storedStart, storedDueTime, storedExpiration, storedJob = 1, 2, 3, 4, 5

	jobSchedule, jobDueTime, jobTTL, jobRepeats, jobMetadata, jobPayload, jobFailurePolicy = 1, 2, 3, 4, 5, 6, 7

	counterPartition, counterCount, counterLastTrigger, counterAttempts = 1, 2, 3, 4
)

const daprsJobs, daprsCounters = "dapr/jobs/", "dapr/counters/"

type daprsFile struct {
	Jobs, Counters map[string][]byte
	// These are our additions, and only older releases write Lineage. Like any reader of gob, Dapr's CLI skips unknown fields.
	SchedulerID, Lineage string
}

func readDaprs(in io.Reader) (Backup, error) {
	// With a nil map, the decoder would allocate as much as a damaged file says.
	file := daprsFile{Jobs: map[string][]byte{}, Counters: map[string][]byte{}}
	if err := gob.NewDecoder(in).Decode(&file); err != nil {
		return Backup{}, fmt.Errorf("%w (%w)", errNoExport, err)
	}
	backup := Backup{SchedulerID: file.SchedulerID, Lineage: file.Lineage}
	for _, path := range slices.Sorted(maps.Keys(file.Jobs)) {
		key := strings.TrimPrefix(path, daprsJobs)
		r, err := daprsRecord(key, file.Jobs[path], file.Counters[daprsCounters+key])
		if err != nil {
			backup.Unreadable = append(backup.Unreadable, fmt.Errorf("job %q: %w", key, err))
			continue
		}
		backup.Records = append(backup.Records, r)
	}
	return backup, nil
}

func daprsRecord(key string, storedValue, counterValue []byte) (schedulerapi.Record, error) {
	var d decoder
	stored, counter := d.fields(storedValue), d.fields(counterValue)
	job := d.fields(stored[storedJob].bytes)
	r := schedulerapi.Record{
		Begin: cmp.Or(d.time(stored[storedDueTime]), d.time(stored[storedStart])), Expiration: d.time(stored[storedExpiration]),
		Job: &schedulerv1.Job{Schedule: job[jobSchedule].text(), DueTime: job[jobDueTime].text(), Ttl: job[jobTTL].text()},
	}
	if repeats := job[jobRepeats]; repeats.set {
		r.Job.Repeats = new(uint32(repeats.number))
	}
	if data := new(anypb.Any); d.message(job[jobPayload], data) {
		r.Job.Data = data
	}
	if policy := new(commonv1.JobFailurePolicy); d.message(job[jobFailurePolicy], policy) { // it has the same fields
		r.Job.FailurePolicy = policy
	}
	// Dapr stores its default in each job without a policy. It would delete the job in an outage of four seconds.
	if proto.Equal(r.Job.GetFailurePolicy(), schedulerapi.DaprsDefaultPolicy()) {
		r.Job.FailurePolicy = nil
	}
	// A counter may be left from an earlier job of the same name.
	if counter[counterPartition].number == stored[storedPartition].number {
		r.Count, r.Attempts = uint32(counter[counterCount].number), uint32(counter[counterAttempts].number)
		r.LastTrigger = d.time(counter[counterLastTrigger])
	}
	if r.Attempts > 0 { // that firing has failed, so it is still to do
		r.Next, r.LastTrigger = r.LastTrigger, time.Time{}
	}
	var wrapped anypb.Any
	var metadata schedulerv1.JobMetadata
	if d.message(job[jobMetadata], &wrapped) {
		d.message(field{set: true, bytes: wrapped.GetValue()}, &metadata)
	}
	if d.err != nil {
		return r, fmt.Errorf("its value is damaged: %w", d.err)
	}
	if r.Begin.IsZero() {
		return r, errors.New("it has no time of its start")
	}
	r.ConcurrencyKey = metadata.GetConcurrencyKey()
	var err error
	r.Key, err = daprsKey(key, &metadata)
	return r, err
}

// daprsKey takes only the name from the text of a key, because an actor's id in it may contain the separator.
func daprsKey(text string, metadata *schedulerv1.JobMetadata) (schedulerapi.Key, error) {
	key := schedulerapi.KeyOf("", metadata)
	var ok bool
	if key.Name, ok = strings.CutPrefix(text, daprsPrefix(key)); !ok {
		return key, errors.New("its key and its metadata name different apps or actors")
	}
	return key, nil
}

// daprsPrefix returns what stands before the name in a key of Dapr, which escapes nothing.
func daprsPrefix(key schedulerapi.Key) string {
	parts := []string{string(schedulerapi.Job), key.Namespace, key.AppID, ""}
	if key.ActorType != "" {
		parts = []string{string(schedulerapi.Reminder), key.Namespace, key.ActorType, key.ActorID, ""}
	}
	return strings.Join(parts, schedulerapi.Separator)
}

// field is a number or bytes in a protobuf message.
type field struct {
	set    bool
	number uint64
	bytes  []byte
}

func (f field) text() *string {
	if !f.set {
		return nil
	}
	return new(strings.ToValidUTF8(string(f.bytes), "?"))
}

// decoder keeps the first error.
type decoder struct{ err error }

func (d *decoder) fields(message []byte) map[protowire.Number]field {
	all := make(map[protowire.Number]field)
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			d.err = cmp.Or(d.err, protowire.ParseError(n))
			break
		}
		_, _, tag := protowire.ConsumeTag(message)
		f := field{set: true}
		switch kind {
		case protowire.VarintType:
			f.number, _ = protowire.ConsumeVarint(message[tag:n])
		case protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(message[tag:n])
		}
		all[number], message = f, message[n:]
	}
	return all
}

// message reports whether the field is set.
func (d *decoder) message(f field, into proto.Message) bool {
	d.err = cmp.Or(d.err, proto.Unmarshal(f.bytes, into))
	return f.set
}

func (d *decoder) time(f field) time.Time {
	var t timestamppb.Timestamp
	if !d.message(f, &t) {
		return time.Time{}
	}
	d.err = cmp.Or(d.err, t.CheckValid())
	return t.AsTime()
}
