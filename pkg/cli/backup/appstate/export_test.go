package appstate

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestALiveExportReadsEntriesAroundItsSnapshots(t *testing.T) {
	job := func(name string, count uint32) stateapi.Entry {
		return stateapi.Entry{Key: schedulerapi.Key{Name: name}, Job: new(schedulerv1.Job), Count: count}
	}
	site := newFakeSite(t)
	site.addWriter()
	site.counts.PendingOutbox = 1
	site.responses["stores"] = []stateapi.Store{{Name: "cache", Lists: true, Snapshots: true}, {Name: "main", Actors: true, Lists: true, Snapshots: true}}
	site.responses["stores/main/snapshot-rows"] = site.responses["stores/main/rows"]
	site.responses["stores/cache/snapshot-rows"] = site.responses["stores/main/rows"]
	site.responses["entries/read"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		entries := []stateapi.Entry{job("fired", 0), job("repeats", 1)}
		if slices.Contains(site.called(), "stores/main/snapshot") {
			entries = []stateapi.Entry{job("new", 0), job("repeats", 2)}
		}
		json.NewEncoder(w).Encode(stateapi.EntriesPage{Entries: entries})
	})
	var out bytes.Buffer
	_, err := Export(t.Context(), site, &out, time.Now(), ExportOptions{Options: site.options(), Live: true})
	require.NoError(t, err)
	require.Equal(t, []string{
		"entries/read", "stores/main/snapshot", "stores/cache/snapshot", "entries/read", "stores/cache/snapshot-rows", "stores/main/snapshot-rows",
	}, site.called())

	f, err := verified(t.Context(), out.Bytes())
	require.NoError(t, err)
	var jobs []string
	require.NoError(t, f.each(t.Context(), f.sections[0], 1, func(_ context.Context, payload []byte) error {
		var batch stateapi.EntriesBatch
		err := json.Unmarshal(payload, &batch)
		for _, e := range batch.Entries {
			jobs = append(jobs, fmt.Sprint(e.Key.Name, " ", e.Count))
		}
		return err
	}))
	require.Equal(t, []string{"fired 0", "repeats 1", "new 0"}, jobs)
	require.True(t, f.summary.Live)
	require.Contains(t, f.summary.Warnings[0], "events of 1 transaction")
}

func TestALiveExportNeedsSnapshots(t *testing.T) {
	for kind, want := range map[string]string{"state.redis": "BGSAVE", "state.postgresql": "too old", "state.mine": "own backups"} {
		site := newFakeSite(t)
		site.responses["stores"] = []stateapi.Store{{Name: "main", Type: kind, Lists: true}}
		o := ExportOptions{Options: site.options(), Live: true}
		o.Force = true
		_, err := Export(t.Context(), site, io.Discard, time.Now(), o)
		require.ErrorContains(t, err, want)
	}
}

func TestAnImportRepeatsWhatTheExportHasFound(t *testing.T) {
	source, target := newFakeSite(t), newFakeSite(t)
	source.counts.Refused, source.counts.Refusals = 1, []string{"key lost"}
	forced := source.options()
	forced.Force = true
	data, err := source.export(forced)
	require.NoError(t, err)
	var warnings string
	o := ImportOptions{Options: target.options()}
	o.Warn = func(format string, args ...any) { warnings += fmt.Sprintf(format, args...) }
	_, err = Import(t.Context(), target, bytes.NewReader(data), o)
	require.NoError(t, err)
	require.Regexp(t, "may be torn.*will refuse 1 row of the store main.*key lost", warnings)
}

func TestAnExportWithoutRowsReplacesNoneWithRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "shop.state")
	exportNothing := func(to io.Writer) error {
		site := newFakeSite(t)
		site.responses["stores"] = nil
		o := ExportOptions{Options: site.options(), Replaces: path}
		o.Force = true
		_, err := Export(t.Context(), site, to, time.Now(), o)
		return err
	}
	var empty bytes.Buffer
	require.NoError(t, exportNothing(&empty))
	require.NoError(t, os.WriteFile(path, empty.Bytes(), 0o600))
	require.NoError(t, exportNothing(io.Discard))
	require.NoError(t, os.WriteFile(path, version1(t), 0o600))
	require.ErrorContains(t, exportNothing(io.Discard), "shop.state has some")
}

func TestAnExportCreatesNoDatabaseInTheWrongDirectory(t *testing.T) {
	const component = `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: main},
  spec: {type: state.sqlite, metadata: [{name: connectionString, value: %q}]}}`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shop.db"), nil, 0o600))
	for value, refused := range map[string]bool{
		"other.db": true, "file:other.db?mode=rwc": true, "file:shop.db?mode=rwc": false, "{appID}.db": false, "~/other.db": false, ":memory:": false,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "store.yaml"), fmt.Appendf(nil, component, value), 0o600))
		m, err := NewMachine(t.Context(), runner.RunOptions{Layout: layout.Layout{Root: dir}, AppID: "shop", Dir: dir, ResourcesPaths: []string{dir}}, t.Logf)
		require.NoError(t, err)
		require.Equal(t, refused, m.CheckSource(nil) != nil, value)
		require.NoError(t, m.CheckSource([]string{"another"}))
	}
}

func TestOnlyAnExportIsAdvisedToBeLive(t *testing.T) {
	site := newFakeSite(t)
	site.addWriter()
	_, err := Export(t.Context(), site, io.Discard, time.Now(), ExportOptions{Options: site.options()})
	require.ErrorContains(t, err, "(dapr stop shop), or export a snapshot with --live")

	site = newFakeSite(t)
	site.addWriter()
	_, err = site.importVersion1(ImportOptions{Options: site.options()})
	require.ErrorContains(t, err, "(dapr stop shop), or accept the risk")
}
