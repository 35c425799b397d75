package appstate

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

func (s *fakeSite) export(o Options) ([]byte, error) {
	var out bytes.Buffer
	_, err := Export(s.t.Context(), s, &out, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), ExportOptions{Options: o})
	return out.Bytes(), err
}

func (s *fakeSite) importVersion1(o ImportOptions) (Result, error) {
	return Import(s.t.Context(), s, bytes.NewReader(version1(s.t)), o)
}

func TestExportWritesVersion1(t *testing.T) {
	site := newFakeSite(t)
	data, err := site.export(site.options())
	require.NoError(t, err)
	golden.Equal(t, "version1.state", string(data))
}

func TestImportReadsVersion1(t *testing.T) {
	site := newFakeSite(t)
	site.responses["stores"] = []stateapi.Store{{Name: "new", Type: "state.redis", Actors: true}}
	site.responses["stores/new/check"] = stateapi.RowsResult{Missing: 1, Different: 1}
	site.responses["entries/compare"] = stateapi.EntriesResult{Equal: 1}
	result, err := site.importVersion1(ImportOptions{Options: site.options(), Rename: map[string]string{"main": "new"}, Overwrite: true})
	require.NoError(t, err)
	require.Equal(t, []string{
		"stores/new/check", "stores/new/check-actors", "entries/compare",
		"import/begin", "stores/new/overwrite", "entries/write",
		"stores/new/compare", "entries/compare", "import/finish",
	}, site.called())
	rows, err := stateapi.DecodeBatch(site.bodies["stores/new/overwrite"])
	require.NoError(t, err)
	require.Equal(t, sampleRows(), rows)
	require.Regexp(t, `"report".*"count":3.*"overwrite":true`, string(site.bodies["entries/write"]))
	require.Equal(t, []StoreSummary{{Name: "new", Type: "state.redis", Actors: true, Values: 1, ActorRows: 1}}, result.Stores)
	require.Equal(t, []int{2, 1, 1}, []int{result.Imported, result.Overwritten, result.Existing})
}

func TestImportWarnsOfDocumentsThatQueriesMiss(t *testing.T) {
	for _, asJSON := range []bool{false, true} {
		site := newFakeSite(t)
		site.responses["stores/main/compare"] = stateapi.RowsResult{Unqueryable: 1}
		o := ImportOptions{Options: site.options(), AsJSON: asJSON}
		advised := false
		o.Warn = func(format string, _ ...any) { advised = advised || strings.Contains(format, "--as-json") }
		_, err := site.importVersion1(o)
		require.NoError(t, err)
		require.Equal(t, !asJSON, advised)
	}
}

func TestImportWarnsOfJobsThatFireAtOnce(t *testing.T) {
	for written := range 2 {
		site := newFakeSite(t)
		site.responses["entries/write"] = stateapi.EntriesResult{Written: written}
		o := ImportOptions{Options: site.options()}
		warnings := 0
		o.Warn = func(string, ...any) { warnings++ }
		_, err := site.importVersion1(o)
		require.NoError(t, err)
		require.Equal(t, written, warnings)
	}
}

func TestAnEmptyExportLeavesNoMark(t *testing.T) {
	source, target := newFakeSite(t), newFakeSite(t)
	clear(source.responses)
	data, err := source.export(source.options())
	require.NoError(t, err)
	_, err = Import(t.Context(), target, bytes.NewReader(data), ImportOptions{Options: target.options()})
	require.NoError(t, err)
	require.Empty(t, target.called())
}

func TestImportFindsObstaclesBeforeItWrites(t *testing.T) {
	for want, prepare := range map[string]func(*fakeSite, *ImportOptions){
		`belongs to the app "shop"`: func(_ *fakeSite, o *ImportOptions) { o.AppID = "blog" },
		`export has no store "x"`:   func(_ *fakeSite, o *ImportOptions) { o.Stores = []string{"x"} },
		"dapr stop shop":            func(s *fakeSite, _ *ImportOptions) { s.addWriter() },
		"--rename-store main=NAME":  func(s *fakeSite, _ *ImportOptions) { s.responses["stores"] = nil },
		"would lose the data": func(s *fakeSite, _ *ImportOptions) {
			s.responses["stores"] = []stateapi.Store{{Name: "main", Volatile: true}}
		},
		"cannot take 3 rows: too new; and 2 more": func(s *fakeSite, o *ImportOptions) {
			o.Overwrite, o.Force = true, true
			s.responses["stores/main/check-actors"] = stateapi.RowsResult{Refused: 3, Refusals: []string{"too new"}}
		},
		"other content for job report": func(s *fakeSite, _ *ImportOptions) {
			s.responses["entries/compare"] = stateapi.EntriesResult{Differing: []string{"job report"}}
		},
		"completed or deleted what the target lacks: job report": func(s *fakeSite, _ *ImportOptions) {
			s.responses["entries/compare"] = stateapi.EntriesResult{Missing: []string{"job report"}}
			s.responses["import/status"] = stateapi.ImportStatus{Finished: time.Now()}
		},
	} {
		site := newFakeSite(t)
		o := ImportOptions{Options: site.options()}
		prepare(site, &o)
		_, err := site.importVersion1(o)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "nothing was imported")
		require.NotContains(t, site.called(), "import/begin", want)
	}
}

func TestAnImportThatFailsIsNotFinished(t *testing.T) {
	for want, prepare := range map[string]func(*fakeSite){
		"differs from the export in key cart": func(s *fakeSite) {
			s.responses["stores/main/compare"] = stateapi.RowsResult{Missing: 1, MissingKeys: []string{"key cart"}}
		},
		"has not finished a request within 1h": func(s *fakeSite) { s.responses["stores/main/write"] = http.HandlerFunc(hang) },
		"has not responded for 1m": func(s *fakeSite) {
			s.responses["stores/main/write"] = http.HandlerFunc(hang)
			s.responses["alive"] = http.HandlerFunc(hang)
		},
		"dapr stop shop": func(s *fakeSite) {
			s.responses["stores/main/write"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				s.addWriter()
				hang(w, r)
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			site := newFakeSite(t)
			prepare(site)
			_, err := site.importVersion1(ImportOptions{Options: site.options()})
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, "Repeat the import")
			require.NotContains(t, site.called(), "import/finish")
		})
	}
}

func TestAnInconsistentExportNeedsForce(t *testing.T) {
	for want, prepare := range map[string]func(*fakeSite){
		"events of 2 transactions": func(s *fakeSite) { s.counts.PendingOutbox = 2 },
		"scheduler does not know":  func(s *fakeSite) { s.responses["entries/read"] = stateapi.EntriesPage{UnknownStore: true} },
		"dapr stop shop": func(s *fakeSite) {
			s.responses["entries/read"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				s.addWriter()
				w.Write([]byte("{}"))
			})
		},
	} {
		for _, force := range []bool{false, true} {
			site := newFakeSite(t)
			prepare(site)
			o := site.options()
			o.Force = force
			data, err := site.export(o)
			_, readErr := verified(t.Context(), data)
			if force {
				require.NoError(t, err)
				require.NoError(t, readErr)
			} else {
				require.ErrorContains(t, err, want)
				require.ErrorIs(t, readErr, errIncomplete, "an import behind a pipe must not take it")
			}
		}
	}
}

func TestExportChoosesItsStores(t *testing.T) {
	for _, tt := range []struct {
		other stateapi.Store
		named []string
		err   string
		calls []string
	}{
		{other: stateapi.Store{Volatile: true}, calls: []string{"entries/read", "stores/main/rows"}},
		{other: stateapi.Store{Volatile: true, Actors: true}, err: "only in the memory"},
		{other: stateapi.Store{Actors: true}, named: []string{"main"}, calls: []string{"stores/main/rows"}},
		{err: "cannot list its keys"},
		{named: []string{"mian"}, err: "it has main, other"},
	} {
		site := newFakeSite(t)
		tt.other.Name = "other"
		site.responses["stores"] = []stateapi.Store{{Name: "main", Lists: true}, tt.other}
		o := site.options()
		o.Stores = tt.named
		if _, err := site.export(o); tt.err == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, tt.err)
		}
		require.Equal(t, tt.calls, site.called())
	}
}
