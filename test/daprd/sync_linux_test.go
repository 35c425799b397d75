package daprd

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"text/template"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// slowSync is so long that a response which does not wait for its sync arrives first.
const slowSync = 20 * time.Millisecond

// onSlowDisk starts the local service of a machine whose syncs are slow and traced. Its tests must not be parallel,
// because a process that another test forks can keep a new launcher open for writing, which makes it fail to start.
func onSlowDisk(t *testing.T) (*rig.Machine, *programs.SyncTrace) {
	t.Helper()
	tier.Second(t, "needs strace")
	trace := programs.TraceSyncs(t, slowSync, rig.Program(t, "daprd"), rig.Program(t, "controlplane"))
	return rig.NewMachineOf(t, trace.Dir), trace
}

// componentsOfInit returns the stores that "dapr init" writes, with their data in a directory.
func componentsOfInit(t *testing.T, data string) string {
	t.Helper()
	files, err := filepath.Glob("../../embed/selfhosted/components/*store.yaml*")
	require.NoError(t, err)
	var text strings.Builder
	inData := func(name string) string { return filepath.Join(data, name) }
	for _, file := range files {
		parsed, err := template.New(filepath.Base(file)).Funcs(template.FuncMap{"inData": inData}).ParseFiles(file)
		require.NoError(t, err)
		text.WriteString("---\n")
		require.NoError(t, parsed.Execute(&text, map[string]string{"StateDB": "file://" + inData("statestore.db")}))
	}
	return text.String() + patientComponents
}

// storeOfNew returns the state store of "dapr new" with the name project, and its file in a directory.
func storeOfNew(t *testing.T, data string) string {
	t.Helper()
	text, err := os.ReadFile("../../pkg/cli/starter/_templates/common/resources/statestore.yaml")
	require.NoError(t, err)
	return "---\n" + strings.NewReplacer(".dapr/project/statestore", filepath.Join(data, "project"), "name: statestore", "name: project", `"true"`, `"false"`).Replace(string(text))
}

func TestEachWriteIsSyncedBeforeItsResponse(t *testing.T) {
	m, trace := onSlowDisk(t)
	data := t.TempDir()
	s := m.Start("shop", rig.Given{Resources: componentsOfInit(t, data) + storeOfNew(t, data) +
		component("files", "bindings.localstorage", "rootPath="+filepath.Join(data, "files"))})
	const search, vectors = "/v1.0-alpha1/search/searchstore/indexes/books", "/v1.0-alpha1/vector/vectorstore/collections/books"
	const file = `"metadata":{"fileName":"invoices/1"}}`
	for _, w := range []struct {
		method, path, body string
		synced             []string
	}{
		{"POST", "/v1.0/state/statestore", `[{"key":"a","value":1}]`, []string{"statestore.db-wal$"}},
		{"POST", "/v1.0/state/statestore", `[{"key":"a","value":2},{"key":"b","value":2}]`, []string{"statestore.db-wal$"}},
		{"POST", "/v1.0/state/statestore/transaction", `{"operations":[{"operation":"upsert","request":{"key":"a","value":3}}]}`, []string{"statestore.db-wal$"}},
		{"DELETE", "/v1.0/state/statestore/a", "", []string{"statestore.db-wal$"}},
		{"POST", "/v1.0/state/project", `[{"key":"a","value":1}]`, []string{"project.db-wal$"}},
		{"POST", "/v1.0/state/project", `[{"key":"a","value":2}]`, []string{"project.db-wal$"}},
		{"POST", "/v1.0-alpha1/jobs/report", `{"dueTime":"24h"}`, []string{`jobs\.db$`}},
		{"DELETE", "/v1.0-alpha1/jobs/report", "", []string{`jobs\.db$`}},
		{"POST", search, "", []string{"searchstore.db-wal$"}},
		{"DELETE", search, "", []string{"searchstore.db-wal$"}},
		{"POST", vectors, `{"dimensions":2}`, []string{"vectorstore.db-wal$"}},
		{"DELETE", vectors, "", []string{"vectorstore.db-wal$"}},
		{"PUT", "/v1.0-alpha1/binarystore/binarystore/photo", "bytes", []string{`\.part$`, "/v1/[0-9a-f]{2}$"}},
		{"DELETE", "/v1.0-alpha1/binarystore/binarystore/photo", "", []string{"/v1/[0-9a-f]{2}$"}},
		{"POST", "/v1.0/bindings/files", `{"operation":"create","data":"one hat",` + file, []string{"/invoices/1$", "/invoices$", "/files$"}},
		{"POST", "/v1.0/bindings/files", `{"operation":"create","data":"two hats",` + file, []string{"/invoices/.dapr-draft-", "/invoices$"}},
		{"POST", "/v1.0/bindings/files", `{"operation":"delete",` + file, []string{"/invoices$"}},
	} {
		before := make(map[string]int)
		for _, path := range w.synced {
			before[path] = trace.Count(path)
		}
		response := s.Call(w.method, w.path, w.body)
		for _, path := range w.synced {
			assert.Greater(t, trace.Count(path), before[path], "%s %s %s syncs %s", w.method, w.path, w.body, path)
		}
		require.Less(t, response.Status, http.StatusMultipleChoices, "%s %s: %s", w.method, w.path, response.Body)
	}
}

// postWrite sends a request from any goroutine.
func postWrite(s *rig.Sidecar, path, body string) error {
	response, err := s.Try("POST", path, body)
	if err == nil && response.Status != http.StatusNoContent {
		err = fmt.Errorf("%s responds with %d: %s", path, response.Status, response.Body)
	}
	return err
}

func TestConcurrentWritesShareTheirSyncs(t *testing.T) {
	m, trace := onSlowDisk(t)
	s := m.Start("shop", rig.Given{Resources: componentsOfInit(t, t.TempDir())})
	for file, send := range map[string]func(name string) error{
		"statestore.db": func(name string) error {
			return postWrite(s, "/v1.0/state/statestore", `[{"key":"`+name+`","value":1}]`)
		},
		`jobs\.db$`: func(name string) error { return postWrite(s, "/v1.0-alpha1/jobs/"+name, `{"dueTime":"24h"}`) },
	} {
		const callers, each = 32, 10
		require.NoError(t, send("first"))
		before := trace.Count(file)
		var all errgroup.Group
		for caller := range callers {
			all.Go(func() (err error) {
				for i := 0; i < each && err == nil; i++ {
					err = send(fmt.Sprint(caller, "-", i))
				}
				return err
			})
		}
		require.NoError(t, all.Wait())
		require.Less(t, trace.Count(file)-before, callers*each/2, file)
	}
}

// All apps of a machine share one file, whose lock a commit holds while it syncs.
func TestALoneCallerOnASlowDiskIsServedBesideABusyApp(t *testing.T) {
	m, _ := onSlowDisk(t)
	given := rig.Given{Resources: componentsOfInit(t, t.TempDir())}
	busy, lone := m.Start("busy", given), m.Start("lone", given)
	var saves atomic.Int64
	save := func(s *rig.Sidecar) error {
		return postWrite(s, "/v1.0/state/statestore", fmt.Sprintf(`[{"key":"k","value":%d}]`, saves.Add(1)))
	}
	ctx, stop := context.WithCancel(t.Context())
	var load errgroup.Group
	defer func() {
		stop()
		require.NoError(t, load.Wait())
	}()
	for range 32 {
		load.Go(func() (err error) {
			for ctx.Err() == nil && err == nil {
				err = save(busy)
			}
			return err
		})
	}
	for range 30 {
		require.NoError(t, save(lone))
	}
}
