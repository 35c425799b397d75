package record_test

import (
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

const stampedInput = `{"parentInstance":"p","parentExecution":"e","input":"{\"order\":7}"}`

func startedByParent() *protos.HistoryEvent {
	e := started()
	e.GetExecutionStarted().ParentInstance = &protos.ParentInstanceInfo{
		WorkflowInstance: &protos.WorkflowInstance{InstanceId: "p", ExecutionId: wrapperspb.String("e")},
	}
	return e
}

// loadWithChildRows loads an instance that Dapr has stored with both rows. table is "history" or "inbox".
func loadWithChildRows(t *testing.T, inputRow, table string, all ...*protos.HistoryEvent) (*record.Store, *driver, *record.Instance) {
	t.Helper()
	records, d := open(t)
	set := func(key string, m proto.Message) {
		row, err := proto.Marshal(m)
		require.NoError(t, err)
		d.set(t, key, row)
	}
	meta := &protos.BackendWorkflowStateMetadata{HistoryLength: uint64(len(all)), Generation: 2}
	if table == "inbox" {
		meta.InboxLength, meta.HistoryLength = meta.GetHistoryLength(), 0
	}
	set("metadata", meta)
	for i, e := range all {
		set(fmt.Sprintf("%s-%06d", table, i), e)
	}
	d.set(t, "parent-notify", []byte{1})
	d.set(t, "creation-input", []byte(inputRow))
	in, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	return records, d, in
}

func TestTheRowsOfAChildOfDapr119(t *testing.T) {
	records, d, in := loadWithChildRows(t, stampedInput, "history", startedByParent(), ended())
	require.True(t, in.Summary().Working, "the result has yet to reach the parent")
	require.NoError(t, records.Commit(t.Context(), in, record.Change{}))
	require.JSONEq(t, `{"order":7}`, in.CreationInput().GetValue())
	in, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	require.False(t, in.Summary().Working)
	require.JSONEq(t, `{"order":7}`, in.CreationInput().GetValue())

	require.NoError(t, records.Commit(t.Context(), in, record.Change{Reset: true, History: events{started()}}))
	require.Nil(t, in.CreationInput())
	require.ElementsMatch(t, []string{prefix + "metadata", prefix + "history-000000", prefix + "customStatus"}, d.keys(t))
}

func TestTheFormatsOfACreationInput(t *testing.T) {
	for row, want := range map[string]*string{
		stampedInput: new(`{"order":7}`),
		`{"parentInstance":"p","parentExecution":"e"}`:                   new(""),
		`{"parentInstance":"other","parentExecution":"e","input":"7"}`:   nil,
		`{"parentInstance":"p","parentExecution":"earlier","input":"7"}`: nil,
		"\n\x017":     new("7"), // a StringValue
		`{"order":7}`: nil,
		"7":           nil,
	} {
		for _, table := range []string{"history", "inbox"} {
			records, d, in := loadWithChildRows(t, row, table, startedByParent())
			if want == nil {
				require.Nil(t, in.CreationInput(), row)
			} else {
				require.NotNil(t, in.CreationInput(), row)
				require.Equal(t, *want, in.CreationInput().GetValue())
			}
			require.NoError(t, records.Purge(t.Context(), in))
			require.Empty(t, d.keys(t))
		}
	}
}

func TestAnInstanceWithoutAParentIgnoresTheRowsOfAChild(t *testing.T) {
	records, d, in := loadWithChildRows(t, "\n\x017", "history", started(), ended())
	require.False(t, in.Summary().Working)
	require.Nil(t, in.CreationInput())
	require.NoError(t, records.Purge(t.Context(), in))
	require.Empty(t, d.keys(t))
}
