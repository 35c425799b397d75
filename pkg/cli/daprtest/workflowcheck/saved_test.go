package workflowcheck_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/workflowcheck"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// version1 must stay readable.
const version1 = `{"formatVersion": 1, "appID": "shop", "instanceID": "o1", "name": "order", "runtimeStatus": "RUNNING", "created": "2026-01-02T03:04:05Z",
"events": [{"eventId": -1, "workflowStarted": {}}, {"eventId": -1, "executionStarted": {"name": "order"}}, {"taskScheduled": {"name": "charge"}}],
"propagatedHistory": {"scope": "HISTORY_PROPAGATION_SCOPE_LINEAGE"}}`

func readOne(t *testing.T, text string) (workflowcheck.History, error) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.json"), []byte(text), 0o600))
	s, err := workflowcheck.FromFolder(dir, "", workflowapi.Query{})
	if err != nil {
		return workflowcheck.History{}, err
	}
	return s.Instances[0].Read(t.Context())
}

func TestSaveAndSelect(t *testing.T) {
	history, err := readOne(t, version1)
	require.NoError(t, err)
	require.Equal(t, "charge", history.Events[2].GetTaskScheduled().GetName())
	require.Equal(t, protos.HistoryPropagationScope_HISTORY_PROPAGATION_SCOPE_LINEAGE, history.Propagated.GetScope())

	ids := []string{"a", "A", "../../escape", "-rf", "CON", "a\x1b[2J\n", `c:\x`, strings.Repeat("é", 500)}
	s := workflowcheck.Source{AppID: "shop"}
	for n, id := range ids {
		s.Instances = append(s.Instances, workflowcheck.Instance{
			Instance: workflowapi.Instance{ID: id, Name: []string{"order", "refund"}[n%2], Status: "RUNNING", Created: time.Unix(int64(n), 0)},
			Read:     func(context.Context) (workflowcheck.History, error) { return history, nil },
		})
	}
	dir := filepath.Join(t.TempDir(), "histories")
	for range 2 {
		saved, err := workflowcheck.Save(t.Context(), s, dir, t.Errorf)
		require.NoError(t, err)
		require.Equal(t, len(ids), saved)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Len(t, files, len(ids))
	for _, path := range append(files, dir) {
		info, err := os.Stat(path)
		require.NoError(t, err)
		assert.True(t, runtime.GOOS == "windows" || info.Mode().Perm()&0o077 == 0, "%s has the mode %s", path, info.Mode())
		assert.Regexp(t, `^\w[a-z0-9_.-]{1,70}$`, info.Name())
	}

	selected := func(q workflowapi.Query) (got []string) {
		read, err := workflowcheck.FromFolder(dir, "shop", q)
		require.NoError(t, err)
		for _, i := range read.Instances {
			h, err := i.Read(t.Context())
			require.NoError(t, err)
			assert.True(t, proto.Equal(&protos.WorkflowRequest{PastEvents: history.Events, PropagatedHistory: history.Propagated},
				&protos.WorkflowRequest{PastEvents: h.Events, PropagatedHistory: h.Propagated}))
			got = append(got, i.ID)
		}
		return got
	}
	assert.Equal(t, ids, selected(workflowapi.Query{}))
	assert.Equal(t, []string{ids[4], ids[6]}, selected(workflowapi.Query{Name: "order", Limit: 2}))
	assert.Equal(t, ids[2:4], selected(workflowapi.Query{CreatedAfter: time.Unix(1, 1), CreatedBefore: time.Unix(3, 1)}))
	_, err = workflowcheck.FromFolder(dir, "", workflowapi.Query{Statuses: []string{"FAILED"}})
	require.ErrorContains(t, err, "no saved history that matches")

	s.AppID = "bank"
	_, err = workflowcheck.Save(t.Context(), s, dir, t.Errorf)
	require.NoError(t, err)
	assert.Equal(t, ids, selected(workflowapi.Query{}))
	_, err = workflowcheck.FromFolder(dir, "", workflowapi.Query{})
	require.ErrorContains(t, err, "choose one with --app-id")
}

func TestBadFiles(t *testing.T) {
	for text, want := range map[string]string{
		`{"formatVersion": 2, "events": 7}`:                        "has the format version 2, and this program reads version 1: upgrade dapr",
		`{"name": "a package"}`:                                    "it lacks formatVersion or instanceID",
		version1[:100]:                                             "is not a history that --save has written",
		strings.Replace(version1, "shop", "../shop", 1):            "is not a history that --save has written",
		strings.Replace(version1, `"charge"`, "7", 1):              "event 2",
		strings.Replace(version1, "executionStarted", "future", 1): "it has no event executionStarted",
	} {
		_, err := readOne(t, text)
		require.ErrorContains(t, err, want)
	}

	dir := t.TempDir()
	path := filepath.Join(dir, "huge.json")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, 128<<20+1))
	_, err := workflowcheck.FromFolder(dir, "", workflowapi.Query{})
	require.ErrorContains(t, err, "at most 128 MiB")
}

func FuzzSavedHistory(f *testing.F) {
	f.Add(version1)
	f.Add(strings.Replace(version1, "taskScheduled", "executionCompleted", 1))
	f.Add(strings.Replace(version1, "workflowStarted", "executionSuspended", 1))
	f.Fuzz(func(t *testing.T, text string) {
		h, err := readOne(t, text)
		if err != nil {
			require.ErrorContains(t, err, "a.json")
		}
		for _, c := range replay.Checkpoints(h.Events) {
			require.LessOrEqual(t, len(c.Past), len(h.Events))
			c.Compare(new(protos.WorkflowResponse))
		}
	})
}

func TestReportIsShortAndHarmless(t *testing.T) {
	finding := workflowcheck.Finding{Message: "step\x1b[2J", Fix: "Patch it.", Instances: []string{"a\nb", "2", "3", "4", "5", "6", "7"}}
	r := workflowcheck.Report{Checked: 412}
	for range 22 {
		r.Findings = append(r.Findings, finding)
	}
	var out strings.Builder
	require.NoError(t, r.Write(&out))
	assert.Equal(t, strings.Repeat(`7 of 412 would break: step\x1b[2J
  Instances: a\nb, 2, 3, 4, 5 and 2 more
  Fix: Patch it.
`, 20)+"There are 2 more causes: --output json lists all.\n", out.String())
}

func TestHistoriesThatOtherToolsHaveSaved(t *testing.T) {
	wide := "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(version1, "\n", "\r\n"), ""), "\x00") + "\x00"
	dir := t.TempDir()
	for name, text := range map[string]string{"a.json": "\ufeff" + version1, "B.JSON": wide, "._a.json": "\x00\x05\x16\x07"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	s, err := workflowcheck.FromFolder(dir, "", workflowapi.Query{})
	require.NoError(t, err)
	require.Len(t, s.Instances, 2)
	for _, i := range s.Instances {
		history, err := i.Read(t.Context())
		require.NoError(t, err)
		require.Equal(t, "charge", history.Events[2].GetTaskScheduled().GetName())
	}
	_, err = readOne(t, strings.Replace(version1, "o1", "caf\xe9", 1))
	require.ErrorContains(t, err, "save the file as UTF-8")
}
