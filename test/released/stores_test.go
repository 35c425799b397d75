//go:build linux

package released

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// storesFixture has one app for each kind of store, with workflow instances and jobs that start workflows. The
// data of the two servers is in postgresDump and clusterDump.
const storesFixture = "stores.tar.gz"

const (
	postgresDump = "postgres.sql"
	clusterDump  = "cluster.json"
)

// The apps of storesFixture. Each but onSQLite has its resources in a directory with its name.
const (
	onSQLite   = "sqlite"
	onRedis    = "redis" // the embedded one
	onPostgres = "postgres"
	// onCluster has no index of instances. Its keys have hash tags, and its actor has an unfinished transaction.
	onCluster = "cluster"
)

// storeServers are the servers of storesFixture. The cluster has one node, which enforces hash slots as each does.
type storeServers struct {
	postgres string
	cluster  *redis.Client
}

// startStores starts empty servers, and writes the resources that name them.
func (m *machine) startStores() storeServers {
	s := storeServers{postgres: m.startPostgres(), cluster: redis.NewClient(&redis.Options{Addr: servers.RedisBehindProxy(m.t)})}
	m.t.Cleanup(func() { s.cluster.Close() })
	m.writeActorStore(onCluster, "state.redis", fmt.Sprintf("{name: redisType, value: cluster}, {name: redisHost, value: %q}", s.cluster.Options().Addr))
	return s
}

// startPostgres starts an empty server for the app onPostgres, and returns its URL.
func (m *machine) startPostgres() string {
	database := servers.Postgres(m.t)
	m.writeActorStore(onPostgres, "state.postgresql", fmt.Sprintf("{name: connectionString, value: %q}", database))
	return database
}

// writeActorStore writes the resources of an app. The settings are items of a YAML list.
func (m *machine) writeActorStore(appID, kind, settings string) {
	m.write(appID+"/all.yaml", fmt.Sprintf(`apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec: {type: %s, version: v1, metadata: [{name: actorStateStore, value: "true"}, %s]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.in-memory, version: v1}
`, kind, settings))
}

// runOnStores starts the apps of storesFixture.
func (m *machine) runOnStores(version string) (apps []*durableApp, stop func()) {
	return m.runEach([]string{onSQLite, onRedis, onPostgres, onCluster}, version, "retention.yaml", map[string]task.Workflow{"refund": refund})
}

// runEach starts apps with a Configuration file. Their workers have these workflows beside "order".
func (m *machine) runEach(ids []string, version, config string, workflows map[string]task.Workflow) (apps []*durableApp, stop func()) {
	for _, id := range ids {
		flags := []string{"--config", config}
		if id != onSQLite {
			flags = append(flags, "--resources-path", id)
		}
		a := m.runWithoutWorker(id, version, flags...)
		registry := a.orders()
		for name, workflow := range workflows {
			require.NoError(m.t, registry.AddWorkflowN(name, workflow))
		}
		a.work(registry)
		apps = append(apps, a)
	}
	return apps, func() {
		var stopping sync.WaitGroup
		for _, a := range apps {
			stopping.Go(a.stop)
		}
		stopping.Wait()
		m.stopService()
	}
}

// workflowJob returns a job that starts the workflow order with an input. The timing is fields of JSON.
func workflowJob(timing, input string) string {
	return fmt.Sprintf(`{%s,"data":{"dapr.io/startWorkflow":{"name":"order"},"input":%q}}`, timing, input)
}

func writeStores(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeRedisResources(onRedis)
	m.write("retention.yaml", m.read(".dapr/config.yaml")+fmt.Sprintf("  workflow: {stateRetentionPolicy: {terminated: %s}}\n", delay()))
	stores := m.startStores()
	apps, stop := m.runOnStores(before)
	for _, a := range apps {
		a.startInstances()
		if a.id == onCluster {
			a.interruptTransaction(stores.cluster)
		}
	}
	began := time.Now()
	for _, a := range apps {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/expired/terminate", "")
		a.call(http.MethodPost, "/v1.0/jobs/series", workflowJob(fmt.Sprintf(`"dueTime":"0s","schedule":"@every %s","repeats":2`, delay()), "event"))
		a.call(http.MethodPost, "/v1.0/jobs/report", workflowJob(fmt.Sprintf(`"dueTime":%q`, delay()), "nothing"))
		a.awaitList("status=TERMINATED", "expired")
		a.awaitList("status=RUNNING&name=order", "series", "activity", "event")
	}
	stop()
	require.Less(t, time.Since(began), delay(), "jobs may have fired: record on a machine that is less busy")

	m.dumpPostgres(stores.postgres, postgresDump, "_workflows_v1")
	m.dumpCluster(stores.cluster)
	for _, id := range []string{onPostgres, onCluster} { // these files name ports of this machine
		require.NoError(t, os.RemoveAll(m.path(id)))
	}
	m.pack(storesFixture)
}

// startInstances starts instances one by one, so that their order is known.
func (a *durableApp) startInstances() {
	start := func(name, id, input, status, output string) {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/"+name+"/start?instanceID="+id, fmt.Sprintf("%q", input))
		a.awaitInstance(id, status, output)
	}
	start("order", "event", "event", "RUNNING", "")
	start("order", "done", "nothing", "COMPLETED", `"before,"`)
	start("refund", "refund", "", "RUNNING", "")
	start("order", "activity", "activity", "RUNNING", "")
	start("order", "suspended", "event", "RUNNING", "")
	start("order", "expired", "event", "RUNNING", "")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/suspended/pause", "")
	a.awaitInstance("suspended", "SUSPENDED", "")
	a.await("activity slow")
}

const clusterActor = "/v1.0/actors/" + onCluster + "/1"

// interruptTransaction leaves the journal of a committed transaction, because Redis refuses one of its keys.
func (a *durableApp) interruptTransaction(cluster *redis.Client) {
	a.call(http.MethodPut, clusterActor+"/method/add", "")
	a.call(http.MethodPut, clusterActor+"/state", `[{"operation":"upsert","request":{"key":"items","value":["tea"]}},
		{"operation":"upsert","request":{"key":"total~","value":1}},{"operation":"upsert","request":{"key":"coupon~","value":"ten"}}]`)
	require.NoError(a.t, cluster.Do(a.t.Context(), "acl", "setuser", "default", "resetkeys", "~*[^~]").Err())
	a.call(http.MethodPut, clusterActor+"/state", `[{"operation":"upsert","request":{"key":"items","value":["tea","jam"]}},
		{"operation":"upsert","request":{"key":"total~","value":{"sum":"2 €"}}},{"operation":"delete","request":{"key":"coupon~"}}]`)
}

func TestInstancesOpenInEachStore(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeStores(t)
	}
	eachFixture(t, storesFixture, func(m *machine) {
		stores := m.startStores()
		m.restorePostgres(stores.postgres, postgresDump)
		m.restoreCluster(stores.cluster)
		for _, check := range []func(*durableApp){checkReleasedInstances, checkChangedInstances} {
			apps, stop := m.runOnStores(after)
			for _, a := range apps {
				check(a)
				if a.id == onCluster {
					checkTransaction(a)
				}
			}
			stop()
		}
		assert.Empty(m.t, stores.cluster.Keys(m.t.Context(), "*__dapr_journal*").Val())
	})
}

// checkReleasedInstances checks the lists of what the released programs have stored, and then changes these instances.
func checkReleasedInstances(a *durableApp) {
	// Without a request, the open work is recovered, the retention ends, and both jobs fire. The firing of series is
	// skipped, because its first instance still runs.
	a.awaitInstance("activity", "COMPLETED", `"before,after"`)
	eventually.True(a.t, func() bool {
		var jobs struct{ Jobs []any }
		a.get("/v1.0/jobs", &jobs)
		return len(jobs.Jobs) == 0
	}, "the jobs of %s end", a.id)
	a.awaitList("status=COMPLETED", "report", "activity", "done")
	a.awaitList("", "report", "series", "suspended", "activity", "refund", "done", "event")
	a.awaitList("name=refund", "refund")
	a.awaitList("name=order&status=RUNNING&status=SUSPENDED", "series", "suspended", "event")
	all := a.list("")
	assert.Equal(a.t, map[string]int{"COMPLETED": 3, "RUNNING": 3, "SUSPENDED": 1}, all.Counts, a.id)
	report, series, suspended := all.Instances[0], all.Instances[1], all.Instances[2]
	a.awaitInstance(report.InstanceID, "COMPLETED", `"after,"`)
	a.awaitList("name=order&createdBefore="+url.QueryEscape(suspended.Created.Add(-time.Microsecond).Format(time.RFC3339Nano)), "activity", "done", "event")

	a.raise(series.InstanceID, "raised")
	a.awaitInstance(series.InstanceID, "COMPLETED", `"before,raised"`)
	a.call(http.MethodPost, "/v1.0/workflows/dapr/done/purge", "")
}

// checkChangedInstances checks that the changes have replaced the released entries and counts.
func checkChangedInstances(a *durableApp) {
	a.raise("event", "raised")
	a.awaitInstance("event", "COMPLETED", `"before,raised"`)
	a.awaitList("status=COMPLETED", "report", "series", "activity", "event")
	a.awaitList("status=RUNNING", "refund")
	assert.Equal(a.t, map[string]int{"COMPLETED": 4, "SUSPENDED": 1}, a.list("name=order").Counts, a.id)
}

// checkTransaction checks that the actor has all changes of interruptTransaction.
func checkTransaction(a *durableApp) {
	a.call(http.MethodPut, clusterActor+"/method/list", "")
	for key, value := range map[string]string{"items": `["tea","jam"]`, "total~": `{"sum":"2 €"}`, "coupon~": ""} {
		assert.Equal(a.t, value, a.call(http.MethodGet, clusterActor+"/state/"+key, "").body, key)
	}
}

type instancePage struct {
	Instances []struct {
		InstanceID string
		Created    time.Time
	}
	Total  int
	Counts map[string]int
	Token  string
}

func (a *durableApp) list(query string) (page instancePage) {
	a.get(instances+"?"+query, &page)
	return page
}

// firingTime follows the name of a job in the id of an instance that it has started.
var firingTime = regexp.MustCompile(`-\d{8}T[\d.]+Z$`)

// awaitList waits until the pages of a query have these ids, in this order and without firingTime.
func (a *durableApp) awaitList(query string, want ...string) {
	a.t.Helper()
	eventually.NoError(a.t, eventually.Limit, func() error {
		var ids []string
		page := a.list(query + "&limit=3")
		total := page.Total
		for {
			for _, instance := range page.Instances {
				ids = append(ids, firingTime.ReplaceAllString(instance.InstanceID, ""))
			}
			if page.Token == "" {
				break
			}
			page = a.list(query + "&limit=3&token=" + url.QueryEscape(page.Token))
		}
		if !slices.Equal(ids, want) || total != len(want) {
			return fmt.Errorf("for %q, %s lists %q with the total %d, want %q", query, a.id, ids, total, want)
		}
		return nil
	})
}

// redisHashes has the fields of hashes, by their keys. Unlike Redis's own dump, it opens in each version of the server.
type redisHashes map[string]map[string][]byte

func (m *machine) dumpCluster(cluster *redis.Client) {
	ctx := m.t.Context()
	require.NoError(m.t, cluster.Do(ctx, "acl", "setuser", "default", "allkeys").Err())
	keys, err := cluster.Keys(ctx, "*").Result()
	require.NoError(m.t, err)
	hashes := make(redisHashes)
	for _, key := range keys {
		fields, err := cluster.HGetAll(ctx, key).Result()
		require.NoError(m.t, err, key)
		hashes[key] = make(map[string][]byte)
		for name, value := range fields {
			hashes[key][name] = []byte(value)
		}
	}
	names := strings.Join(slices.Sorted(maps.Keys(hashes)), "\n")
	for _, part := range []string{"||__dapr_journal{", "||coupon~\n", "||history-000000{"} {
		require.Contains(m.t, names, part)
	}
	text, err := json.MarshalIndent(hashes, "", " ")
	require.NoError(m.t, err)
	m.write(clusterDump, string(text))
}

func (m *machine) restoreCluster(cluster *redis.Client) {
	var hashes redisHashes
	require.NoError(m.t, json.Unmarshal([]byte(m.read(clusterDump)), &hashes))
	for key, fields := range hashes {
		for name, value := range fields {
			require.NoError(m.t, cluster.HSet(m.t.Context(), key, name, value).Err())
		}
	}
}
