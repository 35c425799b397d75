package appstate

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func fingerprint(key any) []byte {
	sum := sha256.Sum256(fmt.Append(nil, key))
	return sum[:stateapi.FingerprintBytes]
}

func TestKeySetFindsKeysInOverflowingBuckets(t *testing.T) {
	set, err := newKeySet(200)
	require.NoError(t, err)
	defer set.discard()
	for i := range 400 {
		require.NoError(t, set.add(slices.Concat(fingerprint(i), fingerprint(i))))
	}
	for i := range 800 {
		found, err := set.has(fingerprint(i))
		require.NoError(t, err)
		require.Equal(t, i < 400, found, i)
	}
}

func mainStore(id, namespace string) stateapi.Store {
	return stateapi.Store{Name: "main", Actors: true, Lists: true, Restores: true, Table: stateapi.Table{TableID: id, TableNamespace: namespace}}
}

// usedSite has the value "coupon" and the job "later" besides what was exported, until they are deleted.
func usedSite(t *testing.T) *fakeSite {
	t.Helper()
	s := newFakeSite(t)
	s.responses["stores"] = []stateapi.Store{mainStore("live", "default")}
	s.responses["stores/main/check"] = stateapi.RowsResult{Equal: 2, Fingerprints: fingerprint("cart")}
	s.responses["stores/main/leftovers"] = stateapi.RowsResult{Leftovers: 1, LeftoverValues: 1, LeftoverKeys: []string{"coupon"}}
	remaining := func(exported, leftover string) []string {
		if slices.Contains(s.called(), "stores/main/delete") {
			return []string{exported}
		}
		return []string{exported, leftover}
	}
	s.responses["stores/main/keys"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		stream := stateapi.StreamWriter{To: w}
		for _, key := range remaining("cart", "coupon") {
			assert.NoError(t, stream.Add(&stateapi.Row{Key: key, Value: fingerprint(key)}))
		}
		assert.NoError(t, stream.End(s.counts, nil))
	})
	entry := s.responses["entries/read"].(stateapi.EntriesPage).Entries[0]
	s.responses["entries/target"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var page stateapi.EntriesPage
		for _, name := range remaining("report", "later") {
			page.Entries = append(page.Entries, stateapi.Entry{Key: schedulerapi.Key{Name: name}, Job: entry.Job})
		}
		assert.NoError(t, json.NewEncoder(w).Encode(page))
	})
	return s
}

func TestReplaceDeletesLeftoversUnderTheMark(t *testing.T) {
	site := usedSite(t)
	var asked string
	result, err := site.importVersion1(ImportOptions{Options: site.options(), Replace: true, Confirm: func(_ context.Context, loss string) error {
		asked = loss
		return nil
	}})
	require.NoError(t, err)
	require.Regexp(t, `^delete 1 value.*coupon, job "later"`, asked)
	require.Equal(t, 2, result.Deleted)
	require.Regexp(t, `main/mark .*entries/delete .*main/delete .*main/overwrite .*main/keys .*main/unmark$`, strings.Join(site.called(), " "))
	require.Equal(t, stateapi.AppendRow(nil, &stateapi.Row{Key: "coupon", Value: fingerprint("coupon")}), site.bodies["stores/main/delete"])
	require.Contains(t, string(site.bodies["entries/delete"]), "later")
	require.NotContains(t, string(site.bodies["entries/delete"]), "report")
}

func TestReplaceWritesNothingWithoutConsent(t *testing.T) {
	for want, prepare := range map[string]func(*fakeSite, *ImportOptions){
		"declined":          func(*fakeSite, *ImportOptions) {},
		"too old":           func(s *fakeSite, _ *ImportOptions) { s.responses["stores"] = []stateapi.Store{{Name: "main"}} },
		"would only delete": func(_ *fakeSite, o *ImportOptions) { o.Skip = []string{"cart", "Cart||1"} },
		"nothing was imported: the app shop": func(s *fakeSite, o *ImportOptions) {
			o.Confirm = func(context.Context, string) error {
				s.addWriter()
				return nil
			}
		},
		"other apps may share": func(s *fakeSite, _ *ImportOptions) {
			s.responses["stores/main/check"] = stateapi.RowsResult{Different: 1, DifferentShared: 1}
		},
		"in the namespace production": func(s *fakeSite, o *ImportOptions) {
			o.Force = true
			s.counts.OtherNamespaces = []string{"production"}
			s.responses["stores/main/leftovers"] = stateapi.RowsResult{Unscoped: 1}
		},
		"in the namespace live": func(s *fakeSite, _ *ImportOptions) {
			s.counts.OtherNamespaces = []string{"live"}
			s.responses["stores/main/check"] = stateapi.RowsResult{Missing: 1, MissingUnscoped: 1}
		},
		"lets namespaces share the table. No other namespace was found": func(s *fakeSite, _ *ImportOptions) {
			s.responses["stores"].([]stateapi.Store)[0].Prefix = "default.shop||"
			s.responses["stores/main/check"] = stateapi.RowsResult{Different: 1, Unscoped: 1}
		},
		"the values of both": func(s *fakeSite, _ *ImportOptions) {
			twin := mainStore("live", "default")
			twin.Name = "twin"
			s.responses["stores"] = []stateapi.Store{mainStore("live", "default"), twin}
		},
		"<nil>": func(s *fakeSite, o *ImportOptions) {
			s.addWriter()
			o.DryRun = true
		},
	} {
		site := usedSite(t)
		o := ImportOptions{Options: site.options(), Replace: true, Confirm: func(context.Context, string) error { return errors.New("declined") }}
		prepare(site, &o)
		_, err := site.importVersion1(o)
		require.Contains(t, fmt.Sprint(err), want)
		require.NotRegexp(t, "identify|mark|begin|write|main/delete|finish", strings.Join(site.called(), " "), want)
		require.NotContains(t, string(site.bodies["entries/delete"]), "later", want)
	}
}

func TestImportNamesWhatOnlyTheTargetHas(t *testing.T) {
	site := usedSite(t)
	o := ImportOptions{Options: site.options()}
	var warnings string
	o.Warn = func(format string, args ...any) { warnings += fmt.Sprintf(format, args...) }
	result, err := site.importVersion1(o)
	require.NoError(t, err)
	require.Equal(t, 2, result.Kept)
	require.Contains(t, warnings, `coupon, job "later"`)
	require.NotContains(t, strings.Join(site.called(), " "), "delete")
}

func TestARehearsalCannotReachTheLiveTable(t *testing.T) {
	source := usedSite(t)
	data, err := source.export(source.options())
	require.NoError(t, err)
	for want, store := range map[string]stateapi.Store{
		"is the table that was exported": mainStore("live", "default"),
		"uses in the namespace default":  mainStore("successor", "default"),
		"may be its table":               mainStore("", ""),
		"<nil>":                          mainStore("own", "drill"),
	} {
		site := usedSite(t)
		site.responses["stores"] = []stateapi.Store{store}
		site.writers = []Writer{{Name: "the live app", OtherNamespace: "default"}}
		o := ImportOptions{Options: site.options()}
		o.Namespace = "drill"
		o.Force = store.TableID == "live"
		_, err := Import(t.Context(), site, bytes.NewReader(data), o)
		require.Contains(t, fmt.Sprint(err), want)
		require.Equal(t, err == nil, slices.Contains(site.called(), "stores/main/mark"), want)
	}
}

func TestImportSkipsARowWithItsActor(t *testing.T) {
	for _, o := range []ImportOptions{{Skip: []string{"Cart||1"}}, {SkipRefused: true}} {
		site := newFakeSite(t)
		site.responses["stores/main/check"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			var result stateapi.RowsResult
			if bytes.Contains(site.bodies["stores/main/check"], []byte("Cart||1")) {
				result = stateapi.RowsResult{Refused: 1, RefusedUnits: [][]byte{[]byte("Cart||1")}}
			}
			assert.NoError(t, json.NewEncoder(w).Encode(result))
		})
		o.Options = site.options()
		result, err := site.importVersion1(o)
		require.NoError(t, err)
		require.Equal(t, []string{"Cart||1"}, result.SkippedKeys)
		require.Equal(t, 1, result.Skipped)
		require.Equal(t, stateapi.AppendRow(nil, &sampleRows()[0]), site.bodies["stores/main/write"])
	}
	site := newFakeSite(t)
	_, err := site.importVersion1(ImportOptions{Options: site.options(), Skip: []string{"crat"}})
	require.ErrorContains(t, err, `no value or actor "crat"`)
}

func TestReplaceKeepsTheTargetsVersionOfASkippedRow(t *testing.T) {
	site := usedSite(t)
	site.responses["stores/main/check"] = stateapi.RowsResult{Equal: 1}
	_, err := site.importVersion1(ImportOptions{Options: site.options(), Replace: true, Skip: []string{"cart"}, Confirm: agree})
	require.NoError(t, err)
	require.Contains(t, string(site.bodies["stores/main/delete"]), "coupon")
	require.NotContains(t, string(site.bodies["stores/main/delete"]), "cart")
}

func agree(context.Context, string) error { return nil }

func TestReplaceWarnsOfAnotherTable(t *testing.T) {
	source := usedSite(t)
	data, err := source.export(source.options())
	require.NoError(t, err)
	for _, table := range []string{"live", "other"} {
		site := usedSite(t)
		site.responses["stores"] = []stateapi.Store{mainStore(table, "default")}
		o := ImportOptions{Options: site.options(), Replace: true, DryRun: true}
		var warnings string
		o.Warn = func(format string, args ...any) { warnings += fmt.Sprintf(format, args...) }
		_, err := Import(t.Context(), site, bytes.NewReader(data), o)
		require.NoError(t, err)
		require.Equal(t, table == "other", strings.Contains(warnings, "is not the table that was exported"), warnings)
	}
}

func TestForceExcusesAMarkThatCannotBeWritten(t *testing.T) {
	for force, want := range map[bool]string{false: "cannot get the mark", true: "<nil>"} {
		site := usedSite(t)
		site.responses["stores/main/mark"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
		o := ImportOptions{Options: site.options()}
		o.Force = force
		_, err := site.importVersion1(o)
		require.Contains(t, fmt.Sprint(err), want)
	}
}

func TestReplaceSkipsTheActorsOfAnAppThatHasNothingElse(t *testing.T) {
	source := newFakeSite(t)
	source.responses["stores/main/rows"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		stream := stateapi.StreamWriter{To: w}
		assert.NoError(t, stream.Add(&sampleRows()[1]))
		assert.NoError(t, stream.End(stateapi.RowCounts{ActorRows: 1}, nil))
	})
	data, err := source.export(source.options())
	require.NoError(t, err)
	site := usedSite(t)
	site.responses["stores/main/keys"] = source.responses["stores/main/rows"]
	site.responses["entries/target"] = nil
	o := ImportOptions{Options: site.options(), Replace: true, SkipActors: true, Confirm: func(context.Context, string) error { return nil }}
	result, err := Import(t.Context(), site, bytes.NewReader(data), o)
	require.NoError(t, err)
	require.Equal(t, 1, result.Skipped)
	require.Contains(t, site.called(), "entries/write")
	require.NotContains(t, site.called(), "stores/main/delete")
}
