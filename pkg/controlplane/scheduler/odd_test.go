package scheduler_test

import (
	"bytes"
	"encoding/json"
	"testing"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestTheLastTimeOfDotNetCanBeExported(t *testing.T) {
	const never = "9999-12-31T23:59:59.9999999+00:00"
	w := start(t, newStore(), scheduler.Options{})
	w.schedule(job("due"), in(never))
	w.schedule(job("ends"), &pb.Job{Schedule: new("@hourly"), Ttl: new(never)})
	export, err := json.Marshal(w.records())
	require.NoError(t, err)

	var records []schedulerapi.Record
	require.NoError(t, json.Unmarshal(export, &records))
	result, err := start(t, newStore(), scheduler.Options{}).Admin().Import(t.Context(), schedulerapi.ImportRequest{Records: records})
	require.NoError(t, err)
	require.Equal(t, 2, result.Imported)
}

func TestAListNamesTheDamagedJobsThatItLeavesOut(t *testing.T) {
	store := newStore()
	w := start(t, store, scheduler.Options{})
	w.schedule(job("damaged"), in("77h"))
	w.schedule(job("whole"), in("1h"))
	store, key := store.clone(), job("damaged").String()
	store.values[key] = bytes.Replace(store.values[key], []byte("\x0377h"), []byte("\x7f77h"), 1)
	store.values[job("cut").String()] = store.values[key][:5] // the load notices this one

	w = start(t, store, scheduler.Options{})
	require.Equal(t, []string{job("whole").String()}, w.keys())
	list, err := w.ListJobs(t.Context(), &pb.ListJobsRequest{Metadata: job("").Metadata()})
	require.NoError(t, err)
	require.Len(t, list.GetJobs(), 1)

	damaged := func(prefix string) []string {
		page, err := w.Admin().List(t.Context(), schedulerapi.ListRequest{Prefix: prefix})
		require.NoError(t, err)
		return page.Damaged
	}
	require.ElementsMatch(t, []string{key, job("cut").String()}, damaged(""))
	require.Empty(t, damaged(schedulerapi.Prefix(schedulerapi.Job, "elsewhere")))
	deleted, err := w.Admin().Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{job("damaged"), job("cut")}})
	require.NoError(t, err)
	require.Equal(t, 2, deleted)
	require.Empty(t, damaged(""))
	require.Len(t, store.clone().values, 1)
}
