package scheduler_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestTheOriginOfAnAppLastsAsLongAsItsEntries(t *testing.T) {
	for _, key := range []schedulerapi.Key{job("report"), reminder("Cart", "1", "r"), reminder("dapr.internal.default.shop.delayed", "1", "r")} {
		w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{schedulerapi.RestoredNote: schedulerapi.NoteNow()}}})
		origin := func(used bool) stateapi.Origin {
			o, err := tryEntries[stateapi.Origin](w, schedulerapi.EntriesOrigin, stateapi.OriginCall{Owner: shopWith(""), Used: used})
			require.NoError(t, err)
			return o
		}
		w.schedule(reminder("dapr.internal.default.shop.workflow", "1", "r"), in("1h"))
		w.schedule(byMail(job("digest")), in("1h"))
		require.Zero(t, origin(false))
		w.schedule(key, in("1h"))
		first := origin(false)
		require.NotZero(t, first.Since)
		require.Zero(t, first.Imported, "an outage is no import")

		w.switched(stateapi.BindCall{Owner: shopWith("aaaaaaaa"), Imported: true})
		require.NotZero(t, origin(true).Imported)
		require.Equal(t, first.Since, origin(true).Since)

		require.NoError(t, w.DeleteNamespace(t.Context(), "default"))
		require.True(t, origin(true).Since.After(first.Since))
		require.Zero(t, origin(true).Imported)
		_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{})
		require.NoError(t, err)
		require.NotZero(t, origin(true).Imported)
	}
}

func TestTheIDOfAnExportChangesOnlyWithTheData(t *testing.T) {
	setNote := func(key string) func(*world, *memoryNotes) {
		return func(_ *world, notes *memoryNotes) {
			require.NoError(t, notes.SetNote(t.Context(), key, schedulerapi.NoteNow()))
		}
	}
	for name, c := range map[string]struct {
		event func(*world, *memoryNotes)
		same  bool
	}{
		"a restart": {func(w *world, _ *memoryNotes) {
			require.NoError(t, w.stop())
			w.run()
		}, true},
		"a deleted namespace": {func(w *world, _ *memoryNotes) { require.NoError(t, w.DeleteNamespace(t.Context(), "default")) }, true},
		"new data":            {setNote(schedulerapi.CreatedNote), false},
		"a restore":           {setNote(schedulerapi.RestoredNote), false},
	} {
		notes := &memoryNotes{values: map[string]string{schedulerapi.CreatedNote: "2020-01-02T03:04:05Z"}}
		w := start(t, newStore(), scheduler.Options{Notes: notes})
		export := func() string {
			var file bytes.Buffer
			_, err := schedulerapi.WriteExport(t.Context(), w.Admin(), &file)
			require.NoError(t, err)
			var header schedulerapi.ExportHeader
			require.NoError(t, json.NewDecoder(&file).Decode(&header))
			call := stateapi.ListCall{Owner: shopWith(""), EntriesQuery: stateapi.EntriesQuery{Export: true}}
			page, err := tryEntries[stateapi.EntriesPage](w, schedulerapi.EntriesList, call)
			require.NoError(t, err)
			require.Equal(t, header.SchedulerID, page.SchedulerID)
			return page.SchedulerID
		}
		former := export()
		c.event(w, notes)
		require.Equal(t, c.same, export() == former, name)
	}
}

func TestTheOriginSaysThatTheDataMayBeABackupUntilAnImport(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{"last-used-v1": "2020-01-02T03:04:05Z"}}})
	origin := func() string {
		o, err := tryEntries[json.RawMessage](w, schedulerapi.EntriesOrigin, stateapi.OriginCall{Owner: shopWith("")})
		require.NoError(t, err)
		return string(o)
	}
	require.Contains(t, origin(), "2020-01-02T03:04:05Z")
	_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{})
	require.NoError(t, err)
	require.NotContains(t, origin(), "2020")
}
