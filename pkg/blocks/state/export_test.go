package state_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// openSecond opens the SQLite store "t" of the same app.
func (s side) openSecond(settings ...string) *statetest.TransferClient {
	s.t.Helper()
	metadata := make(map[string]string)
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		metadata[name] = value
	}
	open(s.t, s.block, component.Spec{Name: "t", Type: "state.sqlite", Version: "v1", Metadata: metadata, SecretKeys: map[string]string{"primaryEncryptionKey": "key"}})
	return statetest.NewTransferClient(s.t, s.block.TransferRoutes(nil), "t")
}

func liveExport(t *testing.T, c *statetest.TransferClient) statetest.Export {
	t.Helper()
	c.TakeSnapshot()
	file, err := c.Read(stateapi.ReadSnapshot)
	require.NoError(t, err)
	return file
}

func TestTransferOfTwoComponentsOnOneTable(t *testing.T) {
	const noKey = "keyPrefix=appid"
	for _, keys := range [][2]string{{sourceKey, noKey}, {noKey, sourceKey}, {sourceKey, targetKey}} {
		from, to := inNewFile(t), inNewFile(t)
		source, target := newSide(t, from, keys[0]), newSide(t, to, keys[0])
		secondSource, secondTarget := source.openSecond(from, keys[1]), target.openSecond(to, keys[1])
		source.set("first", "1")
		require.NoError(t, source.block.Save(t.Context(), "t", []state.SaveRequest{{Key: "second", Value: []byte("2")}}))

		secondTarget.Import(secondSource.Export())
		target.Import(source.Export())
		require.Equal(t, "1", target.get("first"))
		require.Equal(t, "2", string(get(t, target.block, "t", "second").Data))

		alone, err := source.Read(stateapi.ReadRows + "?exported=s")
		require.NoError(t, err)
		require.Equal(t, stateapi.RowCounts{Values: 1, OtherStoreValues: 1}, alone.Counts)
	}
}

func TestExportKeepsTheValuesOfSeparateTables(t *testing.T) {
	file := inNewFile(t)
	newSide(t, file).set("clear", "1")
	source := newSide(t, file, sourceKey)
	source.openSecond(file, "tableName=other", "metadataTableName=other_metadata")
	require.Equal(t, 1, source.Export().Counts.Values)
}

func TestALiveExportHasOneVersionOfASharedValue(t *testing.T) {
	file := inNewFile(t)
	source := newSide(t, file)
	second := source.openSecond(file)
	source.set("shared", "1")
	require.Equal(t, 2, source.Export().Counts.Values+second.Export().Counts.Values)
	source.set("outbox-00000000-0000-0000-0000-000000000001", `"saved"`)
	require.Zero(t, liveExport(t, source.TransferClient).Counts)
	require.Equal(t, stateapi.RowCounts{Values: 1, PendingOutbox: 1}, liveExport(t, second).Counts)
}

func TestExportNamesWhatAnImportWouldRefuse(t *testing.T) {
	file := inNewFile(t)
	newSide(t, file, sourceKey, sealing).setRow("cart", "lost", "items", "tea")
	source := newSide(t, file, targetKey, sealing)
	source.setRow("cart", "healthy", "items", "tea")
	export := source.Export()
	require.Equal(t, 1, export.Counts.Refused)
	require.Contains(t, export.Counts.Refusals[0], "cart||lost")
	require.Equal(t, newSide(t, targetKey, sealing).Check(export).Refusals, export.Counts.Refusals)
}

func TestASnapshotThatWouldBlockWritersIsRefused(t *testing.T) {
	server := httpapi.New(httpapi.Options{Routes: newSide(t, inNewFile(t), "disableWAL=true").block.TransferRoutes(nil)})
	response := httptest.NewRecorder()
	server.ServeHTTP(response, httptest.NewRequest(http.MethodPost, stateapi.RowsPath("s", stateapi.TakeSnapshot), http.NoBody))
	require.Contains(t, response.Body.String(), "without disableWAL")
}
