package appstate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func hasOrigin(r *http.Request) bool { return r.ContentLength > int64(len("{}")) }

func TestAnExportOfAnotherSchedulerReplacesNoGoodOne(t *testing.T) {
	source := newFakeSite(t)
	page := source.responses["entries/read"].(stateapi.EntriesPage)
	page.SchedulerID = "a"
	source.responses["entries/read"] = page
	good, err := source.export(source.options())
	require.NoError(t, err)
	require.JSONEq(t, `{"export": true}`, string(source.bodies["entries/read"]))
	const refusal = "remembers another scheduler"
	for _, c := range []struct {
		toStore     stateapi.Relation
		force, kept bool
		id, failure string
	}{
		{toStore: stateapi.SameScheduler, id: "a"},
		{toStore: stateapi.SameScheduler, id: "restored", kept: true},
		{toStore: stateapi.OtherScheduler, failure: refusal},
		{toStore: stateapi.SplitScheduler, failure: refusal},
		{toStore: stateapi.OtherScheduler, id: "b", force: true, kept: true},
		{toStore: stateapi.RestoredScheduler, id: "b", kept: true},
		{id: "b", kept: true},
	} {
		path := filepath.Join(t.TempDir(), "shop.state")
		require.NoError(t, os.WriteFile(path, good, 0o600))
		site := newFakeSite(t)
		page.SchedulerID = c.id
		site.responses["entries/read"] = page
		site.responses["scheduler"] = stateapi.SchedulerMatch{Relation: c.toStore}
		o := ExportOptions{Options: site.options(), Replaces: path}
		o.Force = c.force
		_, err := Export(t.Context(), site, io.Discard, time.Now(), o)
		require.Contains(t, fmt.Sprint(err), cmp.Or(c.failure, "<nil>"), "%+v", c)
		kept, _ := os.ReadFile(path + ".previous")
		require.Equal(t, c.kept, bytes.Equal(good, kept), "%+v", c)
	}
}

func TestAnImportIntoAnotherSchedulerSucceedsAndSaysSo(t *testing.T) {
	for relation, other := range map[stateapi.Relation]bool{
		stateapi.NotCompared: false, stateapi.SameScheduler: false, stateapi.SplitScheduler: false,
		stateapi.OtherScheduler: true, stateapi.RestoredScheduler: true,
	} {
		site := newFakeSite(t)
		site.responses["scheduler"] = stateapi.SchedulerMatch{Relation: relation}
		result, err := site.importVersion1(ImportOptions{Options: site.options()})
		require.NoError(t, err)
		require.Equal(t, other, result.OtherScheduler, relation)
	}
}

func TestAnImportComparesWithTheExportedSchedulerInItsNamespace(t *testing.T) {
	source := newFakeSite(t)
	source.responses["scheduler"] = stateapi.SchedulerMatch{Origin: stateapi.Origin{Since: time.Now()}}
	data, err := source.export(source.options())
	require.NoError(t, err)
	for namespace, compares := range map[string]bool{"default": true, "drill": false} {
		site := newFakeSite(t)
		site.responses["scheduler"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var match stateapi.SchedulerMatch
			if hasOrigin(r) {
				match.Relation = stateapi.OtherScheduler
			}
			assert.NoError(t, json.NewEncoder(w).Encode(match))
		})
		o := ImportOptions{Options: site.options()}
		o.Namespace = namespace
		result, err := Import(t.Context(), site, bytes.NewReader(data), o)
		require.NoError(t, err)
		require.Equal(t, compares, result.OtherScheduler, namespace)
		require.Equal(t, compares, bytes.Contains(site.bodies["import/finish"], []byte("since")), namespace)
	}
}

func TestTransfersWorkWithASidecarThatComparesNoSchedulers(t *testing.T) {
	source, target := newFakeSite(t), newFakeSite(t)
	source.responses["scheduler"] = http.HandlerFunc(http.NotFound)
	target.responses["scheduler"] = http.HandlerFunc(http.NotFound)
	_, err := source.export(source.options())
	require.NoError(t, err)
	_, err = target.importVersion1(ImportOptions{Options: target.options()})
	require.NoError(t, err)
}
