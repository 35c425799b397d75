package record_test

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

func TestTheRowsOfAChildOfDapr119(t *testing.T) {
	const input = `{"order":7}`
	encode := func(m proto.Message) []byte {
		row, err := proto.Marshal(m)
		require.NoError(t, err)
		return row
	}
	load := func(inputRow []byte) (*record.Store, *driver, *record.Instance) {
		records, d := open(t)
		d.set(t, "metadata", encode(&protos.BackendWorkflowStateMetadata{HistoryLength: 2, Generation: 2}))
		d.set(t, "history-000000", encode(started()))
		d.set(t, "history-000001", encode(ended()))
		d.set(t, "parent-notify", []byte{1})
		d.set(t, "creation-input", inputRow)
		in, err := records.Load(t.Context(), "a")
		require.NoError(t, err)
		require.True(t, in.Summary().Working, "the result has yet to reach the parent")
		require.Equal(t, input, in.CreationInput().GetValue())
		return records, d, in
	}

	records, d, in := load([]byte(input))
	require.NoError(t, records.Purge(t.Context(), in))
	require.Empty(t, d.keys(t))

	records, d, in = load(encode(wrapperspb.String(input)))
	require.NoError(t, records.Commit(t.Context(), in, record.Change{}))
	in, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	require.False(t, in.Summary().Working)
	require.Equal(t, input, in.CreationInput().GetValue())

	require.NoError(t, records.Commit(t.Context(), in, record.Change{Reset: true, History: events{started()}}))
	require.Nil(t, in.CreationInput())
	require.ElementsMatch(t, []string{prefix + "metadata", prefix + "history-000000", prefix + "customStatus"}, d.keys(t))
}
