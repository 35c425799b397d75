package schedules_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// listing is a scheduler that responds to each call with one page of records.
type listing struct {
	grpc.ClientConnInterface
	records []schedulerapi.Record
}

func (l listing) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) (err error) {
	response.(*wrapperspb.BytesValue).Value, err = json.Marshal(schedulerapi.Page{Records: l.records})
	return err
}

func TestExportForDaprKeepsWhatDaprHasWritten(t *testing.T) {
	theirs, err := schedules.Read(bytes.NewReader(daprsExport(t)))
	require.NoError(t, err)
	timer := schedulerapi.Record{
		Key: schedulerapi.Key{Namespace: "default", ActorType: "dapr.internal.default.shop.workflow", ActorID: "a", Name: "timer-1"}, Job: &schedulerv1.Job{},
	}
	report := schedulerapi.Record{Key: schedulerapi.Key{Namespace: "default", AppID: "shop", Name: "nightly"}, Job: &schedulerv1.Job{}}
	schedulerapi.SetWorkflow(report.Job, schedulerapi.StartWorkflow{Name: "report", Overlap: schedulerapi.OverlapSkip}.Encode())
	later := timer
	later.Key.ActorType, later.Key.ActorID = "dapr.internal.default.shop.delayed", "bus/carts"
	var file bytes.Buffer
	var warnings string
	s := schedules.New(listing{records: append(slices.Clone(theirs.Records), timer, report, later)}).WithWarnings(func(text string) { warnings += text })
	n, err := s.ExportForDapr(t.Context(), &file)
	require.NoError(t, err)
	require.Contains(t, warnings, `"app/shop/nightly" in namespace "default" starts the workflow "report"`)
	require.Contains(t, warnings, `the delayed events of the app "shop" in namespace "default" for the topic "carts" of "bus" (1)`)
	require.Equal(t, 3, n)

	daprsDefault, err := proto.Marshal(schedulerapi.DaprsDefaultPolicy())
	require.NoError(t, err)
	require.Contains(t, file.String(), string(daprsDefault), "a job without a policy gets Dapr's, and loses it in the import")

	again, err := schedules.Read(&file)
	require.NoError(t, err)
	require.Empty(t, again.Unreadable)
	require.Len(t, again.Records, n)
	for i, got := range again.Records {
		want := theirs.Records[i]
		require.True(t, proto.Equal(want.Job, got.Job), "%v", got.Job)
		got.Job = want.Job
		require.Equal(t, want, got)
	}

	twin := theirs.Records[0]
	twin.Key.ActorID, twin.Key.Name = "a", "b||c||d"
	_, err = schedules.New(listing{records: []schedulerapi.Record{theirs.Records[0], twin}}).ExportForDapr(t.Context(), &file)
	require.ErrorContains(t, err, "another one has the same key")
}
