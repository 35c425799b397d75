package schedulerapi

import (
	"testing"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"
)

// place is a field number in a message.
type place struct {
	message protoreflect.FullName
	number  protowire.Number
}

func with[M proto.Message, V any](message M, set func(M, V), value V) proto.Message {
	set(message, value)
	return message
}

func TestFieldsNeverChange(t *testing.T) {
	collapsing := new(schedulerv1.Job)
	SetCollapse(collapsing)
	optional := new(schedulerv1.ScheduleJobRequest)
	SetOptional(optional)
	const stamp, workflow = "\x07\x00\x00\x00\x00\x00\x00\x00", "\x081 skip w"
	encoded := StartWorkflow{Name: "w", Overlap: OverlapSkip}.Encode()
	pinned := make(map[place]bool)
	for _, tt := range []struct {
		message proto.Message
		number  protowire.Number
		kind    protowire.Type
		value   string
	}{
		{collapsing, 10001, protowire.VarintType, "\x01"},
		{with(new(schedulerv1.WatchJobsRequestInitial), SetSidecar, "one"), 10001, protowire.BytesType, "\x03one"},
		{with(new(anypb.Any), SetExactJSON, []byte("1.0")), 10001, protowire.BytesType, "\x031.0"},
		{with[proto.Message](new(schedulerv1.GetJobResponse), SetStamp, 7), 10002, protowire.Fixed64Type, stamp},
		{with[proto.Message](new(schedulerv1.WatchJobsResponse), SetStamp, 7), 10002, protowire.Fixed64Type, stamp},
		{with[proto.Message](new(internalsv1.Reminder), SetStamp, 7), 10002, protowire.Fixed64Type, stamp},
		{with[proto.Message](new(schedulerv1.Job), SetWorkflow, encoded), 10003, protowire.BytesType, workflow},
		{with[proto.Message](new(schedulerv1.WatchJobsResponse), SetWorkflow, encoded), 10003, protowire.BytesType, workflow},
		{WorkflowTarget(), 10003, protowire.BytesType, "\x00"},
		{with(new(schedulerv1.WatchJobsResponse), SetPlanned, time.UnixMicro(7)), 10004, protowire.VarintType, "\x07"},
		{with(new(schedulerv1.ListJobsRequest), SetBrief, 7), 10010, protowire.Fixed32Type, "\x07\x00\x00\x00"},
		{with(new(schedulerv1.NamedJob), SetOmitted, 7), 10010, protowire.Fixed32Type, "\x07\x00\x00\x00"},
		{optional, 10011, protowire.VarintType, "\x01"},
		{with(new(schedulerv1.WatchJobsRequestInitial), SetCrons, Crons{"a": {"@daily", true}}), 10012, protowire.BytesType, "\x2b" + `{"a":{"schedule":"@daily","collapse":true}}`},
	} {
		at := place{proto.MessageName(tt.message), tt.number}
		pinned[at] = true
		got, err := proto.Marshal(tt.message)
		require.NoError(t, err)
		assert.Equal(t, append(protowire.AppendTag(nil, tt.number, tt.kind), tt.value...), got, "%v", at)
	}
	listed := make(map[place]bool)
	for _, f := range fields {
		for _, message := range f.messages {
			listed[place{message, f.number}] = true
		}
	}
	assert.Equal(t, pinned, listed)
	assert.EqualValues(t, 10001, GivenBack)
	assert.EqualValues(t, 10003, WorkflowJobs)
}

func TestNumbersDoNotCollide(t *testing.T) {
	used := make(map[place]bool)
	for _, f := range fields {
		for _, name := range f.messages {
			at := place{name, f.number}
			assert.False(t, used[at], "%v is used twice", at)
			used[at] = true
			message, err := protoregistry.GlobalTypes.FindMessageByName(name)
			require.NoError(t, err, name)
			assert.Nil(t, message.Descriptor().Fields().ByNumber(f.number), "Dapr declares %v", at)
			assert.False(t, message.Descriptor().ReservedRanges().Has(f.number), "Dapr reserves %v", at)
		}
	}
	for _, value := range []protoreflect.Enum{GivenBack, WorkflowJobs} {
		assert.Nil(t, value.Descriptor().Values().ByNumber(value.Number()), "Dapr declares %v", value)
	}
}
