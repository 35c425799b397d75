package statemove

import (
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

	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
)

func TestAnExportOfAnotherSchedulerReplacesNoGoodOne(t *testing.T) {
	source := newFakeSite(t)
	source.responses["scheduler"] = statetransfer.SchedulerMatch{Origin: statetransfer.Origin{Since: time.Now()}}
	good, err := source.export(source.options())
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "shop.state")
	require.NoError(t, os.WriteFile(path, good, 0o600))
	for _, c := range []struct {
		toStore, toFile statetransfer.Relation
		force           bool
		lost            time.Time
		replaces, want  string
	}{
		{toStore: statetransfer.SameScheduler, replaces: path, want: "<nil>"},
		{toStore: statetransfer.SameScheduler, lost: time.Now(), replaces: path, want: "has lost writes"},
		{toStore: statetransfer.SameScheduler, lost: time.Now(), want: "<nil>"},
		{toStore: statetransfer.OtherScheduler, want: "remembers another scheduler"},
		{toStore: statetransfer.SplitScheduler, want: "remembers another scheduler"},
		{toStore: statetransfer.OtherScheduler, force: true, want: "<nil>"},
		{toStore: statetransfer.OtherScheduler, force: true, replaces: path, want: "so it stays"},
		{toStore: statetransfer.RestoredScheduler, want: "<nil>"},
		{toStore: statetransfer.RestoredScheduler, replaces: path, want: "so it stays"},
		{toFile: statetransfer.SameScheduler, replaces: path, want: "<nil>"},
		{toFile: statetransfer.OtherScheduler, replaces: path, want: "so it stays"},
	} {
		site := newFakeSite(t)
		site.responses["entries/read"] = nil
		site.responses["scheduler"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			match := statetransfer.SchedulerMatch{Relation: c.toStore, Origin: statetransfer.Origin{LostWrites: c.lost}}
			if hasOrigin := r.ContentLength > int64(len("{}")); hasOrigin {
				match.Relation = c.toFile
			}
			assert.NoError(t, json.NewEncoder(w).Encode(match))
		})
		o := ExportOptions{Options: site.options(), Replaces: c.replaces}
		o.Force = c.force
		_, err := Export(t.Context(), site, io.Discard, time.Now(), o)
		require.Contains(t, fmt.Sprint(err), c.want, "%+v", c)
	}
}

func TestAnImportIntoAnotherSchedulerSucceedsAndSaysSo(t *testing.T) {
	for relation, other := range map[statetransfer.Relation]bool{
		statetransfer.NotCompared: false, statetransfer.SameScheduler: false, statetransfer.SplitScheduler: false,
		statetransfer.OtherScheduler: true, statetransfer.RestoredScheduler: true,
	} {
		site := newFakeSite(t)
		site.responses["scheduler"] = statetransfer.SchedulerMatch{Relation: relation}
		result, err := site.importVersion1(ImportOptions{Options: site.options()})
		require.NoError(t, err)
		require.Equal(t, other, result.OtherScheduler, relation)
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
