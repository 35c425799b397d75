package workflows

import (
	"database/sql"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// site is where the app shop runs with one of several SQLite stores.
type site struct {
	t *testing.T
	// services returns the settings that lead a sidecar to placement and the scheduler.
	services  func() rig.Given
	directory string
	appPort   int
	// firings counts the reminders and jobs that have reached the app.
	firings atomic.Int32
}

func newSite(t *testing.T, services func() rig.Given) *site {
	t.Helper()
	s := &site{t: t, services: services, directory: t.TempDir()}
	s.appPort = rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/dapr/config":
			w.Write([]byte(`{"entities":["Cart"]}`))
		case path == "/dapr/subscribe":
			w.Write([]byte("[]"))
		case strings.Contains(path, "/remind/"), strings.HasPrefix(path, "/job/"), path == "/tick":
			s.firings.Add(1)
		}
	}))
	return s
}

func laptop(t *testing.T, env ...string) *site {
	t.Helper()
	m := rig.NewMachine(t)
	return newSite(t, func() rig.Given {
		return rig.Given{Home: m.Home, Env: append([]string{localservice.FolderEnv + "=" + m.Folder}, env...)}
	})
}

func (s *site) database(store string) string { return filepath.Join(s.directory, store+".db") }

func (s *site) given(store string) rig.Given {
	g := s.services()
	g.AppPort = s.appPort
	g.Resources = rig.ActorStore("sqlite", "connectionString", s.database(store))
	return g
}

// start runs the app, whose workflow "parent" has a child that naps.
func (s *site) start(store string, env ...string) *app {
	g := s.given(store)
	g.Env = append(g.Env, env...)
	a := appOf(rig.StartSidecar(s.t, "shop", g))
	c := napper()
	c.workflows["parent"] = func(ctx *task.WorkflowContext) (any, error) {
		return "done", ctx.CallChildWorkflow("nap", task.WithChildWorkflowInstanceID("child"), task.WithChildWorkflowInput(napTime)).Await(nil)
	}
	a.work(c)
	return a
}

// leaveWork stops the app on the store "old" with a timer and a reminder that are due soon.
func (s *site) leaveWork() {
	a := s.start("old")
	a.run("parent", api.WithInstanceID("parent"))
	a.waitStatus("child", "RUNNING")
	a.WaitFor("/v1.0/healthz")
	a.Call("POST", "/v1.0/actors/Cart/1/reminders/later", `{"dueTime":"1h"}`).Is(s.t, 204, "")
	a.Call("POST", "/v1.0/actors/Cart/1/reminders/soon", `{"dueTime":"`+napTime.String()+`"}`).Is(s.t, 204, "")
	a.Stop()
}

type transferSidecar struct{ *rig.Sidecar }

// transfer starts a transfer sidecar with settings of the app that would break it, or make it call the app.
func (s *site) transfer(store string) transferSidecar {
	g := s.given(store)
	port := servers.FreePort(s.t)
	g.Args = append(g.Args, "--state-transfer", "--dapr-http-port", port, "--max-body-size", "10")
	g.Env = append(g.Env, "DAPR_API_TOKEN=token")
	g.Config = configuration("{api: {allowed: [{name: publish, version: v1, protocol: http}]}, httpPipeline: {handlers: [{name: up, type: middleware.http.uppercase}]}}")
	g.Resources += "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: tick}\n" +
		"spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: '@every 10ms'}]}\n"
	sidecar := rig.Launch(s.t, "shop", g)
	sidecar.Client, sidecar.URL = &http.Client{}, "http://127.0.0.1:"+port
	sidecar.WaitFor("/v1.0/healthz/outbound")
	return transferSidecar{sidecar}
}

func (s transferSidecar) post(operation, body string) rig.Answer {
	return s.Call("POST", "/v1.0-alpha1/transfer/"+operation, body, "dapr-api-token: token")
}

func (s transferSidecar) must(operation, body string) string {
	s.T.Helper()
	response := s.post(operation, body)
	require.Less(s.T, response.Status, 300, response.Body)
	return response.Body
}

// copyRows does what an import does with the rows.
func copyRows(t *testing.T, from, to, namespace string) {
	t.Helper()
	db, err := sql.Open("sqlite", to+"?_pragma=busy_timeout(30000)")
	require.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(t.Context(), "ATTACH ? AS source", from)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `INSERT INTO main.state (key, value, is_binary, etag)
		SELECT replace(key, '.default.', ?), value, is_binary, etag FROM source.state WHERE key NOT LIKE '%dapr.internal.store%'`, "."+namespace+".")
	require.NoError(t, err)
}

func (a *app) symptoms() string { return a.Call("GET", "/v1.0-alpha1/symptoms", "").Body }

func (a *app) waitSymptom(kind string) {
	a.T.Helper()
	a.Await("the symptom "+kind, func() bool { return strings.Contains(a.symptoms(), `"kind":"`+kind+`"`) })
}

func TestNothingRunsUntilAnImportIntoAnotherNamespaceIsFinished(t *testing.T) {
	tier.Second(t, "waits for timers")
	t.Parallel()
	source, target := laptop(t), laptop(t, "NAMESPACE=production")
	source.leaveWork()
	entries := source.transfer("old").must("entries/read", "{}")

	importer := target.transfer("new")
	_, listed := rig.Registered(t, importer.Home, importer.Cmd.Process.Pid)
	require.False(t, listed)
	require.Equal(t, 401, importer.Call("POST", "/v1.0-alpha1/transfer/import/begin", "").Status)
	importer.must("import/begin", "")
	importer.must("entries/write", entries)
	require.Contains(t, importer.post("entries/read", "{}").Body, "is not finished")

	a := target.start("new")
	a.waitSymptom("importing")
	require.Equal(t, 404, a.Call("POST", "/v1.0-alpha1/transfer/import/finish", "").Status)
	a.Call("POST", "/v1.0-alpha1/jobs/now", `{"dueTime":"0s"}`).Is(t, 204, "")
	time.Sleep(napTime) // everything becomes due while the store has no rows
	for _, path := range []string{"/v1.0/workflows/dapr/parent", "/v1.0/state/store/key", "/v1.0/actors/Cart/1/method/add"} {
		require.Contains(t, a.Call("GET", path, "").Body, "is not finished", path)
	}
	require.Contains(t, a.Call("GET", "/v1.0/healthz", "").Body, "does not receive events")
	require.Zero(t, target.firings.Load())
	require.NotContains(t, importer.must("entries/compare", entries), "missing")

	copyRows(t, source.database("old"), target.database("new"), "production")
	require.NotContains(t, importer.must("import/status", ""), "finished")
	importer.must("import/finish", "{}")
	require.Contains(t, importer.must("import/status", ""), "finished")
	a.waitStatus("parent", "COMPLETED")
	a.Await("the job and the reminder fire", func() bool { return source.firings.Load()+target.firings.Load() == 2 })
	a.Await("the symptom ends", func() bool { return !strings.Contains(a.symptoms(), "is not finished") })
}

func TestAnImportAfterASwitchOfTheStoreResumesItsWorkflows(t *testing.T) {
	tier.Second(t, "waits for timers")
	t.Parallel()
	for _, scheduler := range []string{"local", "cluster"} {
		t.Run(scheduler, func(t *testing.T) {
			t.Parallel()
			var s *site
			if scheduler == "local" {
				s = laptop(t)
			} else {
				c := rig.NewCluster(t, 1)
				c.SchedulerLeader()
				s = newSite(t, func() rig.Given { return c.Join(new(rig.Node)) })
				s.transfer("old").must("import/finish", "{}") // gives the store the ID that it would get in a pod
			}
			s.leaveWork()
			fired := s.firings.Load()

			a := s.start("new")
			a.waitSymptom("store-switched")
			a.WaitLog("dapr state export --app-id shop")
			require.Equal(t, `COMPLETED "rested"`, a.result(a.run("nap", api.WithInput(napTime))), "its timer is due after those of the old store")
			if scheduler == "local" {
				require.Equal(t, fired, s.firings.Load())
			} else {
				a.WaitLog("fire against this store")
				a.Await("the reminder fires", func() bool { return s.firings.Load() == 1 })
			}
			a.Stop()

			importer := s.transfer("new")
			importer.must("import/begin", "")
			copyRows(t, s.database("old"), s.database("new"), "default")
			require.NotContains(t, importer.must("entries/write", s.transfer("old").must("entries/read", "{}")), "differing")
			importer.must("import/finish", "{}")
			a = s.start("new")
			require.Equal(t, `COMPLETED "done"`, a.result("parent"))
			a.Await("the reminder fires once", func() bool { return s.firings.Load() == 1 })
			require.NotContains(t, a.Log(), "dapr state export")

			// A reload switches the store too.
			require.NoError(t, os.WriteFile(filepath.Join(a.ResourcesFolder, "resources.yaml"), []byte(s.given("empty").Resources), 0o600))
			a.waitSymptom("store-switched")
			accept := regexp.MustCompile(`DAPR_ACCEPT_ACTOR_STORE=\w{8}`).FindString(a.symptoms())
			a.Call("POST", "/v1.0/actors/Cart/2/reminders/soon", `{"dueTime":"1s"}`).Is(t, 204, "")
			a.Stop()
			a = s.start("empty", accept)
			a.Await("the reminder of the accepted store fires", func() bool { return s.firings.Load() == 2 })
			require.NotContains(t, a.Log(), "dapr state export")
		})
	}
}
