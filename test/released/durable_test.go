//go:build linux

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// durableFixture has the unfinished work of two apps, and an export of the jobs of the first.
const durableFixture = "durable.tar.gz"

// dueCalls are the jobs and reminders that have become due since the recording.
var dueCalls = []string{`job once {"order":7}`, `job repeated 2`, `job retried 3`, `reminder 1/once "tea"`}

// startScheduler starts a scheduler beside that of the local service.
func (m *machine) startScheduler(flags ...string) (port string, stop func()) {
	port, health := servers.FreePort(m.t), servers.FreePort(m.t)
	line := []string{
		"controlplane", "scheduler", "--listen-address", "127.0.0.1", "--port", port,
		"--healthz-listen-address", "127.0.0.1", "--healthz-port", health, "--enable-metrics=false", "--admin-port", "0",
	}
	return port, m.start("http://127.0.0.1:"+health+"/healthz", append(line, flags...)...)
}

// runBoth starts two apps. The app shop has its jobs in bbolt, its actors in SQLite and its events in NATS. The app
// depot has its jobs in etcd, and the rest in the embedded Redis.
//
// It calls beforeApp when an app's scheduler runs and its sidecar does not, so the scheduler has only what was stored.
func (m *machine) runBoth(version string, beforeApp func(appID string, scheduler *grpc.ClientConn)) (apps []*durableApp, stop func()) {
	port, stopScheduler := m.startScheduler("--etcd-client-port", "0",
		"--etcd-data-dir", "etcd", "--etcd-initial-cluster", "dapr-scheduler-server-0=http://127.0.0.1:"+servers.FreePort(m.t))
	beforeApp("depot", m.dialScheduler(port))
	depot := m.runDurable("depot", version, "--resources-path", "depot", "--scheduler-host-address", "127.0.0.1:"+port)
	beforeApp("shop", m.dialLocalScheduler()) // depot has started the local service
	apps = []*durableApp{m.runDurable("shop", version), depot}
	return apps, func() {
		for _, a := range apps {
			a.stop()
		}
		stopScheduler()
		m.stopService()
	}
}

// begin gives an app of the version before each kind of unfinished work.
func (a *durableApp) begin() {
	actor := "/v1.0/actors/" + a.id + "/1"
	a.call(http.MethodPut, actor+"/method/add", "")
	a.call(http.MethodPut, actor+"/state", `[{"operation":"upsert","request":{"key":"items","value":["tea"]}}]`)

	for _, id := range []string{"a", "b", "c"} {
		a.call(http.MethodPost, "/v1.0/publish/pubsub/orders?metadata.cloudevent.id="+id, fmt.Sprintf("%q", id))
	}
	eventually.True(a.t, func() bool { return len(a.deadLetters()) == 3 }, "the events become dead letters")
	a.mu.Lock()
	a.mended = true
	a.mu.Unlock()
	a.replay("c")

	a.call(http.MethodPut, actor+"/reminders/once", fmt.Sprintf(`{"dueTime":%q,"data":"tea"}`, delay()))
	a.call(http.MethodPut, actor+"/reminders/later", `{"dueTime":"2100-01-01T00:00:00Z","period":"R5/PT1H","data":"ü €"}`)
	for name, job := range map[string]string{
		"once":     `{"dueTime":"DELAY","data":{"order":7}}`,
		"repeated": `{"dueTime":"0s","schedule":"@every DELAY","repeats":2,"data":2}`,
		"retried":  `{"dueTime":"0s","failurePolicy":{"constant":{"interval":"DELAY"}},"data":3}`,
		"later":    `{"dueTime":"2100-01-01T00:00:00Z","schedule":"CRON_TZ=Europe/Berlin 0 30 3 * * *","repeats":9,"collapseMissed":true,"data":"ü €"}`,
	} {
		a.call(http.MethodPost, "/v1.0/jobs/"+name, strings.ReplaceAll(job, "DELAY", delay().String()))
	}
	running := map[string]string{"timer": "timer", "event": "event", "activity": "activity", "parent": "child", "suspended": "event"}
	for id, kind := range running {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID="+id, fmt.Sprintf("%q", kind))
	}
	a.call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=done", `"nothing"`)
	a.awaitInstance("done", "COMPLETED", `"before,"`)
	a.awaitInstance("child", "RUNNING", "")
	for id := range running {
		a.awaitInstance(id, "RUNNING", "")
	}
	a.call(http.MethodPost, "/v1.0/workflows/dapr/suspended/pause", "")
	a.awaitInstance("suspended", "SUSPENDED", "")
	a.raise("suspended", "early")
	a.await("activity slow", "job repeated 2", "job retried 3")
}

// lasting returns the responses about what stays as it is, by their paths.
func (a *durableApp) lasting() map[string]any {
	responses := make(map[string]any)
	for _, path := range []string{"/v1.0/jobs/later", "/v1.0/actors/" + a.id + "/1/reminders/later", instances + "/done/history"} {
		var response any
		a.get(path, &response)
		responses[path] = response
	}
	return responses
}

// writeRedisResources fills a directory with a store for actors and a broker, both in the embedded Redis.
func (m *machine) writeRedisResources(dir string) {
	for name, kind := range map[string]string{"statestore": "state", "pubsub": "pubsub"} {
		m.write(dir+"/"+name+".yaml", fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec:\n  type: %s.redis\n  version: v1\n"+
			"  metadata:\n  - {name: redisHost, value: \"localhost:%s\"}\n%s", name, kind, m.redisPort,
			map[string]string{"state": "  - {name: actorStateStore, value: \"true\"}\n"}[kind]))
	}
}

func writeDurable(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeRedisResources("depot")
	schedulers := make(map[string]*grpc.ClientConn)
	apps, stop := m.runBoth(before, func(appID string, scheduler *grpc.ClientConn) { schedulers[appID] = scheduler })
	began, responses := time.Now(), make(map[string]any)
	for _, a := range apps {
		a.begin()
		responses[a.id] = a.lasting()
	}
	m.writeNotes(schedulers)
	m.output("dapr", "scheduler", "export", "--output-file", "jobs.backup")
	stop()
	require.Less(t, time.Since(began), delay(), "timers may have fired: record on a machine that is less busy")
	require.Contains(t, m.read(".dapr/data/statestore.db"), "shop||shop||1||__dapr_owner")
	text, err := json.MarshalIndent(responses, "", " ")
	require.NoError(t, err)
	m.write("noted.json", string(text))
	m.pack(durableFixture)
}

func TestUnfinishedWorkGoesOn(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeDurable(t)
	}
	eachFixture(t, durableFixture, func(m *machine) {
		var responses map[string]map[string]any
		require.NoError(m.t, json.Unmarshal([]byte(m.read("noted.json")), &responses))
		for _, check := range []func(*durableApp) []string{checkFirstStart, checkSecondStart} {
			apps, stop := m.runBoth(after, m.checkNotes)
			want := make(map[*durableApp][]string)
			for _, a := range apps {
				assert.Subset(m.t, jsonValues("", a.lasting()), jsonValues("", responses[a.id]), a.id)
				want[a] = check(a)
			}
			stop()
			for a, calls := range want {
				assert.ElementsMatch(m.t, calls, a.calls(), a.id)
			}
		}

		other := newMachine(m.t)
		other.initialise()
		other.output("dapr", "scheduler", "import", "--input-file", m.path("jobs.backup"))
		shop := other.runDurable("shop", after)
		shop.await(dueCalls...)
		var later any
		shop.get("/v1.0/jobs/later", &later)
		assert.Subset(m.t, jsonValues("", later), jsonValues("", responses["shop"]["/v1.0/jobs/later"]))
	})
}

// checkFirstStart returns all calls that the app must get, as checkSecondStart does.
func checkFirstStart(a *durableApp) []string {
	// These go on without a request. An activity that had ended does not run again, so its result is "before".
	a.await(dueCalls...)
	a.awaitInstance("timer", "COMPLETED", `"before,timer"`)
	a.awaitInstance("activity", "COMPLETED", `"before,after"`)
	eventually.True(a.t, func() bool {
		var jobs struct{ Jobs []any }
		a.get("/v1.0/jobs", &jobs)
		return len(jobs.Jobs) == 1 && a.try(http.MethodGet, "/v1.0/actors/"+a.id+"/1/reminders/once", "").status == http.StatusNotFound
	}, "the jobs and the reminder of %s end", a.id)

	a.raise("event", "raised")
	a.awaitInstance("event", "COMPLETED", `"before,raised"`)
	a.awaitInstance("suspended", "SUSPENDED", "")
	a.changeItems(`["tea"]`, `["tea","jam"]`)
	assert.Equal(a.t, []string{"a of " + a.id, "b of " + a.id}, a.deadLetters())
	a.replay("a")
	return append(slices.Clone(dueCalls), "activity slow", `event "a"`)
}

func checkSecondStart(a *durableApp) []string {
	a.raise("child", "raised")
	a.awaitInstance("parent", "COMPLETED", `"before,before,raised"`)
	a.call(http.MethodPost, "/v1.0/workflows/dapr/suspended/resume", "")
	a.awaitInstance("suspended", "COMPLETED", `"before,early"`)
	var list struct{ Instances []any }
	a.get(instances+"?status=COMPLETED", &list)
	assert.Len(a.t, list.Instances, 7)
	a.changeItems(`["tea","jam"]`, `[]`)
	assert.Equal(a.t, []string{"b of " + a.id}, a.deadLetters())
	a.replay("b")
	return []string{`event "b"`}
}

// changeItems reads and writes the state of the actor, whose owner key an earlier activation has.
func (a *durableApp) changeItems(from, to string) {
	actor := "/v1.0/actors/" + a.id + "/1"
	a.call(http.MethodPut, actor+"/method/list", "")
	assert.JSONEq(a.t, from, a.call(http.MethodGet, actor+"/state/items", "").body)
	a.call(http.MethodPut, actor+"/state", `[{"operation":"upsert","request":{"key":"items","value":`+to+`}}]`)
}

// jsonValues lists the values in decoded JSON, each after its path. A later version may respond with more fields.
func jsonValues(path string, value any) (all []string) {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			all = append(all, jsonValues(path+"."+name, field)...)
		}
	case []any:
		for i, item := range v {
			all = append(all, jsonValues(fmt.Sprint(path, ".", i), item)...)
		}
	default:
		return []string{fmt.Sprint(path, " ", v)}
	}
	return all
}

// durableOutput is output for jobs, actors, workflows and dead letters.
func durableOutput(m *machine) (all []string) {
	m.initialise()
	a := m.runDurable("shop", before)
	a.begin()
	a.raise("child", "raised")
	a.awaitInstance("parent", "COMPLETED", `"before,before,raised"`)
	eventually.True(m.t, func() bool {
		return strings.Contains(m.output("dapr", "scheduler", "get", "app/shop/repeated", "--output", "json"), "lastTrigger")
	}, "the scheduler counts the first firing")
	paths := []string{
		"/v1.0/jobs/later", "/v1.0/actors/shop/1/reminders/later", "/v1.0/workflows/dapr/done", "/v1.0-alpha1/actors", "/v1.0-alpha1/topics",
		instances, instances + "/parent", instances + "/parent/history",
	}
	commands := []string{
		"scheduler get app/shop/later", "scheduler list --filter app", "actor list", "actor state shop 1", "actor reminders shop", "workflow list",
		"workflow history parent", "workflow explain event", "topics", "topics peek orders --dead-letters", "topics replay orders",
	}
	a.call(http.MethodPut, "/v1.0/actors/shop/1/timers/later", `{"dueTime":"1h","period":"1h","ttl":"9h","callback":"add","data":"tea"}`)
	paths = append(paths, "/v1.0/actors/shop/1/timers/later", "/v1.0/actors/shop/1/timers", "/v1.0/actors/shop/1/reminders")
	commands = append([]string{"topics purge orders a --dead-letters --yes"}, commands...) // the replay leaves none
	commands = append(commands, "jobs get app/shop/later", "actor invoke shop 1 total", "actor deactivate shop 1",
		"state set k 1 --ttl 1h", "state get k", "state list k", "state delete k", "invoke --app-id shop --method dapr/config --verb GET")
	for _, path := range paths {
		all = append(all, m.fieldsOf("GET "+path, a.call(http.MethodGet, path, "").body)...)
	}
	for _, command := range commands {
		all = append(all, m.fieldsOf("dapr "+command, m.output(strings.Fields("dapr "+command+" --output json")...))...)
	}
	return all
}
