package jobs

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestTheDataOfEachSDKNamesAWorkflow(t *testing.T) {
	const text = `{"dapr.io\/startWorkflow": {"name": "report"}, "input": {"id": "a"}}`
	object := new(structpb.Struct)
	require.NoError(t, object.UnmarshalJSON([]byte(text)))
	all := []*anypb.Any{{Value: []byte(text)}}
	for _, url := range []string{"dapr.io/schedule/jobpayload", "type.googleapis.com/google.protobuf.Struct", "type.googleapis.com/google.protobuf.StringValue"} {
		all = append(all, &anypb.Any{TypeUrl: url, Value: []byte(text)})
	}
	for _, m := range []proto.Message{object, structpb.NewStructValue(object), wrapperspb.String(text), wrapperspb.Bytes([]byte(text))} {
		data, err := anypb.New(m)
		require.NoError(t, err)
		all = append(all, data)
	}
	for _, data := range all {
		workflow, input, err := workflowIn(data)
		require.NoError(t, err)
		assert.Equal(t, &schedulerapi.StartWorkflow{Name: "report"}, workflow, data.GetTypeUrl())
		assert.JSONEq(t, `{"id": "a"}`, string(input), data.GetTypeUrl())
	}
}

func TestOtherDataIsForTheAppOrRefused(t *testing.T) {
	for text, why := range map[string]string{
		`{"startWorkflow": {"name": "a"}}`:                    "",
		`{"order": {"dapr.io/startWorkflow": {"name": "a"}}}`: "",
		`["dapr.io/startWorkflow"]`:                           "",
		"\xff dapr.io/startWorkflow":                          "",

		`{'dapr.io/startWorkflow': {'name': 'a'}}`:                 "is not JSON",
		`{"dapr.io/startWorkflow": "a"}`:                           `write {"name": "NAME"}`,
		`{"dapr.io/startWorkflow": {"name": "a", "input": 1}}`:     `write {"name": "NAME"}`,
		`{"dapr.io/startWorkflow": {"name": "a"}, "region": 1}`:    `"region" beside`,
		`{"dapr.io/startWorkflow": {}, "input": "` + "\xff" + `"}`: "must be UTF-8",
	} {
		workflow, _, err := workflowIn(&anypb.Any{Value: []byte(text)})
		assert.Nil(t, workflow, text)
		if why == "" {
			assert.NoError(t, err, text)
		} else {
			assert.ErrorContains(t, err, why, text)
		}
	}
}

func FuzzStartOf(f *testing.F) {
	f.Add("nightly", "1 skip report", []byte(`{"dapr.io/startWorkflow":{"name":"report"},"input":{"a":1}}`))
	f.Add(strings.Repeat("ü||", 100), "1 start daily report", []byte("text"))
	f.Add("a", "2 queue report", []byte{0xff})
	f.Fuzz(func(t *testing.T, name, workflow string, data []byte) {
		firing := &schedulerv1.WatchJobsResponse{Name: name, Data: &anypb.Any{Value: data}}
		schedulerapi.SetWorkflow(firing, workflow)
		start, err := startOf(firing)
		if err != nil {
			return
		}
		assert.Regexp(t, `^[A-Za-z0-9._-]{1,105}$`, start.InstanceID)
		assert.True(t, strings.HasSuffix(workflow, " "+start.Workflow))
		assert.True(t, len(start.Input) == 0 || json.Valid(start.Input) && utf8.Valid(start.Input))
	})
}
