package scheduler_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/jobexport"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/lineage"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/recovery"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

func TestTheOriginOfAnAppLastsAsLongAsItsEntries(t *testing.T) {
	for _, key := range []schedulerapi.Key{job("report"), reminder("Cart", "1", "r"), reminder("dapr.internal.default.shop.delayed", "1", "r")} {
		w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{recovery.RestoredNote: recovery.Now()}}})
		origin := func(used bool) statetransfer.Origin {
			o, err := tryEntries[statetransfer.Origin](w, schedulerext.EntriesOrigin, statetransfer.OriginCall{Owner: shopWith(""), Used: used})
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

		w.switched(statetransfer.BindCall{Owner: shopWith("aaaaaaaa"), Imported: true})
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

func TestAnExportProvesThatNothingWasLostSinceTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(w *world, notes *memoryNotes, dump map[string]string)
		continues bool
	}{
		"nothing":                       {func(*world, *memoryNotes, map[string]string) {}, true},
		"a restart":                     {func(w *world, notes *memoryNotes, _ map[string]string) { restartWith(w, notes, notes.values) }, true},
		"a dump of a stopped scheduler": {restartWith, false},
		"a known restore": {func(_ *world, notes *memoryNotes, _ map[string]string) {
			require.NoError(t, notes.SetNote(t.Context(), recovery.RestoredNote, recovery.Now()))
		}, false},
		"a deleted namespace": {func(w *world, _ *memoryNotes, _ map[string]string) {
			require.NoError(t, w.DeleteNamespace(t.Context(), "default"))
		}, false},
		"a deleted namespace without jobs": {func(w *world, _ *memoryNotes, _ map[string]string) {
			require.NoError(t, w.DeleteNamespace(t.Context(), "other"))
		}, true},
		"the deletion of all jobs of a namespace": {func(w *world, _ *memoryNotes, _ map[string]string) {
			require.Equal(t, 1, deleteBelow(w, "default"))
		}, false},
		"the deletion of one app's jobs, as at a deployment": {func(w *world, _ *memoryNotes, _ map[string]string) {
			require.Equal(t, 1, deleteBelow(w, "default", "shop"))
		}, true},
		"an import that deletes a job": {func(w *world, _ *memoryNotes, _ map[string]string) {
			call := statetransfer.DeleteCall{Owner: shopWith(""), Keys: []schedulerapi.Key{job("report")}}
			_, err := tryEntries[struct{}](w, schedulerext.EntriesDelete, call)
			require.NoError(t, err)
		}, false},
		"an import that overwrites a job": {func(w *world, _ *memoryNotes, _ map[string]string) {
			importChanged(w, func(e *statetransfer.Entry) { e.Job.DueTime = new("2h") })
		}, false},
		"an import that adds a job": {func(w *world, _ *memoryNotes, _ map[string]string) {
			importChanged(w, func(e *statetransfer.Entry) { e.Key.Name = "another" })
		}, true},
	} {
		notes := &memoryNotes{values: map[string]string{}}
		w := start(t, newStore(), scheduler.Options{Notes: notes})
		w.schedule(job("report"), in("1h"))
		export := func() (ofAll, ofApp string) {
			var file bytes.Buffer
			_, err := jobexport.Write(t.Context(), w.Admin(), &file)
			require.NoError(t, err)
			var header jobexport.Header
			require.NoError(t, json.NewDecoder(&file).Decode(&header))
			call := statetransfer.ListCall{Owner: shopWith(""), EntriesQuery: statetransfer.EntriesQuery{Export: true}}
			page, err := tryEntries[statetransfer.EntriesPage](w, schedulerext.EntriesList, call)
			require.NoError(t, err)
			return header.Lineage, page.Lineage
		}
		export()
		dump, _ := notes.Notes(t.Context(), "")
		formerOfAll, formerOfApp := export()
		c.event(w, notes, dump)
		for range 2 {
			ofAll, ofApp := export()
			require.Equal(t, c.continues, lineage.Continues(ofAll, formerOfAll), name)
			require.Equal(t, c.continues, lineage.Continues(ofApp, formerOfApp), name)
		}
	}
}

// deleteBelow deletes the jobs whose keys have these first parts, and counts them.
func deleteBelow(w *world, parts ...string) int {
	n, err := w.Admin().Delete(w.t.Context(), schedulerapi.DeleteRequest{Prefixes: []string{schedulerapi.Prefix(schedulerapi.Job, parts...)}})
	require.NoError(w.t, err)
	return n
}

// importChanged imports a variant of the shop's first entry, and may overwrite.
func importChanged(w *world, change func(*statetransfer.Entry)) {
	entries, _ := w.export(shopWith(""))
	change(&entries[0])
	call := putOf(shopWith(""), entries[0])
	call.Overwrite = true
	require.Equal(w.t, 1, w.put(call).Written)
}

// restartWith restarts the scheduler with other notes.
func restartWith(w *world, notes *memoryNotes, values map[string]string) {
	require.NoError(w.t, w.stop())
	notes.values = values
	w.run()
}

func TestTheOriginSaysThatTheDataMayBeABackupUntilAnImport(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{"last-used-v1": "2020-01-02T03:04:05Z"}}})
	origin := func() string {
		o, err := tryEntries[json.RawMessage](w, schedulerext.EntriesOrigin, statetransfer.OriginCall{Owner: shopWith("")})
		require.NoError(t, err)
		return string(o)
	}
	require.Contains(t, origin(), "2020-01-02T03:04:05Z")
	_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{})
	require.NoError(t, err)
	require.NotContains(t, origin(), "2020")
}
