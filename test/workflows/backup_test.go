package workflows

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// project is an environment with a control plane of its own. It shares PostgreSQL, Redis and the object store.
type project struct {
	t                        *testing.T
	cluster                  *rig.Cluster
	namespace                string
	postgres, redis, archive string
	// handled counts the events, the jobs and the reminders that the app has accepted.
	handled atomic.Int32
}

func (p *project) given() rig.Given {
	if p.cluster == nil {
		p.cluster = rig.NewCluster(p.t, 1)
		p.cluster.SchedulerLeader()
	}
	g := p.cluster.Join(new(rig.Node))
	g.Env = append(g.Env, "NAMESPACE="+p.namespace)
	return g
}

// start runs the app. Without a prefix for its tables, it has the names of the bundled servers, and fails all its work.
func (p *project) start(prefix string) *app {
	consumer := "shop"
	if prefix != "" {
		consumer = "{namespace}"
	}
	g := p.given()
	g.Program = "daprd-all"
	g.AppPort = rig.ServeApp(p.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isWork := strings.Contains(r.URL.Path, "/remind/") || strings.HasPrefix(r.URL.Path, "/job/") || r.URL.Path == "/placed"
		switch {
		case r.URL.Path == "/dapr/config":
			w.Write([]byte(`{"entities":["Cart"]}`))
		case r.URL.Path == "/dapr/subscribe":
			w.Write([]byte(`[{"pubsubname":"events","topic":"placed","route":"/placed"},{"pubsubname":"events","topic":"bad","route":"/bad","deadLetterTopic":"dead"}]`))
		case r.URL.Path == "/bad":
			w.Write([]byte(`{"status":"DROP"}`))
		case isWork && prefix == "":
			w.WriteHeader(http.StatusServiceUnavailable)
		case isWork:
			p.handled.Add(1)
		}
	}))
	g.Resources = fmt.Sprintf(`apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.postgresql, version: v2, metadata: [{name: connectionString, value: %[1]q}, {name: tablePrefix, value: %[2]sdapr_store_}, {name: actorStateStore, value: "true"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: texts}
spec: {type: search.postgresql, version: v1, metadata: [{name: connectionString, value: %[1]q}, {name: tablePrefix, value: %[2]sdapr_search_}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: %[3]q}, {name: consumerID, value: %[4]q}]}
`, p.postgres, prefix, p.redis, consumer)
	a := appOf(rig.StartSidecar(p.t, "shop", g))
	c := napper()
	c.workflows["parent"] = func(ctx *task.WorkflowContext) (any, error) {
		return "done", ctx.CallChildWorkflow("nap", task.WithChildWorkflowInstanceID("child"), task.WithChildWorkflowInput(3*napTime)).Await(nil)
	}
	a.work(c)
	a.WaitFor("/v1.0/healthz")
	return a
}

// pod starts the sidecar of a backup's pod, and returns a function that runs "controlplane backup" beside it.
func (p *project) pod() (*rig.Sidecar, func(in []byte, args ...string) []byte) {
	g := p.given()
	port := servers.FreePort(p.t)
	g.Args = append(g.Args, "--state-transfer", "--dapr-http-port", port)
	g.Env = append(g.Env, "DAPR_API_TOKEN=token")
	g.Resources = fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: archive}\n"+
		"spec: {type: binarystore.localstorage, version: v1, metadata: [{name: rootPath, value: %q}]}\n", p.archive)
	sidecar := rig.Launch(p.t, backupapi.AppID, g)
	work := p.t.TempDir()
	require.NoError(p.t, os.WriteFile(filepath.Join(work, "values.yaml"), []byte("{}"), 0o600))
	env := []string{
		"PATH=" + filepath.Dir(servers.PostgresProgram(p.t, "pg_dump")), "DAPR_HTTP_PORT=" + port, "DAPR_API_TOKEN=token", "NAMESPACE=" + p.namespace,
		"BACKUP_PROJECT=shop", "BACKUP_APPS=shop", "BACKUP_VALUES=" + filepath.Join(work, "values.yaml"), "BACKUP_WORK_DIR=" + work,
		"BACKUP_DIR=" + p.t.TempDir(), "BACKUP_KEEP=1", "BACKUP_STORE=archive", "BACKUP_POSTGRES=" + p.postgres, "BACKUP_REDIS=" + p.redis,
	}
	installed, err := exec.Command(rig.Program(p.t, "controlplane"), "backup", backupapi.Install, work).CombinedOutput()
	require.NoError(p.t, err, "%s", installed)
	return sidecar, func(in []byte, args ...string) []byte {
		var complaint bytes.Buffer
		cmd := exec.CommandContext(p.t.Context(), filepath.Join(work, "controlplane"), append([]string{"backup"}, args...)...)
		cmd.Env = env
		cmd.Stdin = bytes.NewReader(in)
		cmd.Stderr = &complaint
		out, err := cmd.Output()
		require.NoError(p.t, err, "%s\n%s", &complaint, sidecar.Log())
		return out
	}
}

func TestABackupMovesAProjectsOpenWorkToAnotherNamespace(t *testing.T) {
	tier.Second(t, "needs PostgreSQL and Redis, and waits for timers")
	const index = "/v1.0-alpha1/search/texts/indexes/notes"
	live := &project{t: t, namespace: "live", postgres: servers.Postgres(t), redis: servers.Redis(t), archive: t.TempDir()}
	a := live.start("")
	a.run("parent", api.WithInstanceID("parent"))
	a.waitStatus("child", "RUNNING")
	a.Call("POST", "/v1.0/state/store", `[{"key":"stock","value":12}]`).Is(t, 204, "")
	a.Call("POST", "/v1.0/actors/Cart/1/reminders/soon", `{"dueTime":"1s"}`).Is(t, 204, "")
	a.Call("POST", "/v1.0/jobs/report", `{"dueTime":"1s"}`).Is(t, 204, "")
	a.Call("POST", "/v1.0/publish/events/placed", `"waiting"`).Is(t, 204, "")
	a.Call("POST", "/v1.0/publish/events/bad", `"poison"`).Is(t, 204, "")
	require.Less(t, a.Call("POST", index, "").Status, 300)
	addNote := func(a *app, id string) {
		content := base64.StdEncoding.EncodeToString([]byte(`{"text": "apples"}`))
		added := a.Call("POST", index+"/documents", fmt.Sprintf(`{"documents": [{"id": %q, "content": %q}]}`, id, content))
		require.Equal(t, 200, added.Status, added.Body)
	}
	addNote(a, "red")
	deadLetters := func(a *app) string {
		return a.Call("GET", topicapi.Path+"/events/events?topic=bad&of="+topicapi.DeadLetters, "").Body
	}
	a.Await("the dead letter", func() bool { return strings.Contains(deadLetters(a), "poison") })

	for _, name := range []string{"20300106T030000Z-nightly.backup", "20300107T030000Z-nightly.backup"} {
		sidecar, agent := live.pod()
		agent(nil, backupapi.Save, name)
		require.Zero(t, sidecar.Wait(), "the pod completes")
	}
	a.Stop()

	// This pod has a new volume, as after the namespace was deleted.
	_, agent := live.pod()
	var stored []backupapi.Stored
	require.NoError(t, json.Unmarshal(agent(nil, backupapi.List), &stored))
	require.Len(t, stored, 1)
	require.True(t, stored[0].InStore && !stored[0].OnVolume)
	file := agent(nil, backupapi.Print, "20300107T030000Z-nightly.backup")

	drill := &project{t: t, namespace: "drill", postgres: live.postgres, redis: live.redis, archive: live.archive}
	target, err := json.Marshal(backupapi.Target{
		SharesPostgres: true, SharesRedis: true,
		Tables:  []backupapi.Tables{{From: "dapr_store_state", To: "n1_dapr_store_state", IsState: true}, {From: "dapr_search_", To: "n1_dapr_search_"}},
		Brokers: []backupapi.Broker{{To: "drill", Consumers: map[string]string{"shop": "drill.shop"}}},
	})
	require.NoError(t, err)
	_, agent = drill.pod()
	for range 2 {
		steps := string(agent(file, backupapi.Restore, string(target)))
		require.True(t, strings.HasSuffix(steps, backupapi.Restored+"\n"), steps)
		require.NotContains(t, steps, backupapi.WarningPrefix)
	}

	a = drill.start("n1_")
	a.Call("GET", "/v1.0/state/store/stock", "").Is(t, 200, "12")
	require.Equal(t, `COMPLETED "done"`, a.result("parent"))
	a.Await("the event, the job and the reminder", func() bool { return drill.handled.Load() == 3 })
	require.Contains(t, deadLetters(a), "poison")
	addNote(a, "green")
	found := a.Call("POST", index+"/query", `{"query": {"text": "apples"}}`).Body
	require.Contains(t, found, `"red"`)
	require.Contains(t, found, `"green"`)
	require.NotContains(t, a.Log(), "dapr state import", "the sidecar misses neither its scheduler nor its store")
}
