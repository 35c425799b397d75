package alerts

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// projectRules returns the rule file of the project store in the namespace shop, as its ConfigMap has it.
func projectRules(t *testing.T) (text string, byName map[string]rule) {
	t.Helper()
	chart, err := projectchart.Load()
	require.NoError(t, err)
	rendered, err := chart.Template(t.Context(), helm.Target{Release: "store", Namespace: "shop"}, helm.Values{})
	require.NoError(t, err)
	objects, err := kubernetes.DecodeObjects([]byte(rendered.Manifest))
	require.NoError(t, err)
	for _, o := range objects {
		if o.GetName() == "store-alerts" {
			text = helm.Values(o.Object).Text("data", "rules.yaml")
		}
	}
	byName = make(map[string]rule)
	for _, r := range parseRules(t, []byte(text)) {
		byName[r.Alert] = r
	}
	return text, byName
}

const (
	databaseUp = `dapr_component_server_up{namespace="shop",component="state",server="postgres",pod="a"}`
	brokerUp   = `dapr_component_server_up{namespace="shop",component="events",server="redis",pod="a"}`
	noTable    = `dapr_component_server_table_missing{namespace="shop",component="state",server="postgres"}`
	noTopic    = `dapr_component_server_table_missing{namespace="shop",component="events",server="redis"}`
	brokerUse  = `dapr_component_server_memory_used_ratio{namespace="shop",component="events",server="redis"}`
	backlogAge = `dapr_component_pubsub_backlog_age_seconds{namespace="shop",app_id="orders",component="events",topic="paid"}`
	readyPods  = `kube_statefulset_status_replicas_ready{namespace="shop",statefulset="store-postgres"}`
	volumeUsed = `kubelet_volume_stats_used_bytes{namespace="shop",persistentvolumeclaim="data-store-postgres-0"}`
	volumeFree = `kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data-store-postgres-0"}`
	claimInfo  = `kube_persistentvolumeclaim_info{namespace="shop",persistentvolumeclaim="data-store-redis-0",volumename="`
	ofBackup   = `{namespace="shop",cronjob="store-backup"}`
	scheduled  = "kube_cronjob_status_last_schedule_time" + ofBackup
	succeeded  = "kube_cronjob_status_last_successful_time" + ofBackup
	nextRun    = "kube_cronjob_next_schedule_time" + ofBackup
)

// healthyProject is three hours in which nothing is wrong.
var healthyProject = series{
	databaseUp: "1x180", brokerUp: "1x180", noTable: "0x180", noTopic: "0x180", brokerUse: "0.84x180", backlogAge: "600x180", readyPods: "1x180",
	volumeUsed: "84x180", volumeFree: "16x180", claimInfo + `a"}`: "1x180", scheduled: "60x180", succeeded: "120x180", nextRun: "86400x180",
}

func TestProjectAlertsFire(t *testing.T) {
	t.Parallel()
	text, rules := projectRules(t)
	elsewhere := series{}
	broken := series{
		databaseUp: "1x177 0x2", brokerUp: "1x177 0x2", noTable: "0x177 1x2", noTopic: "0x177 1x2", brokerUse: "0.86x180", backlogAge: "1000x180", readyPods: "1x160 0x19",
		volumeUsed: "86x180", volumeFree: "14x180", claimInfo + `a"}`: "1x90 stale", claimInfo + `b"}`: "_x100 1x80", succeeded: "30x180",
		stalled: "2x180", deadLetters: "_x175 1x5",
	}
	for name, values := range broken {
		elsewhere[strings.Replace(name, `"shop"`, `"staging"`, 1)] = values
	}
	var all []string
	for name := range rules {
		all = append(all, name)
	}
	overdue := []string{"DaprProjectBackupOverdue"}
	var tests []any
	for _, c := range []struct {
		name   string
		series series
		fires  []string
	}{
		{"only another namespace is broken", elsewhere, nil},
		{"a new project starts", series{
			databaseUp: "_x178 1x1", readyPods: "_x175 0x2 1x1", claimInfo + `"}`: "_x175 1x2 stale", claimInfo + `a"}`: "_x178 1x1", scheduled: "_", succeeded: "_",
		}, nil},
		{"servers restart, and a backup runs", series{databaseUp: "1x179 0", readyPods: "1x177 0x2", scheduled: "60x120 7200x59"}, nil},
		{"everything is broken", broken, all},
		{"no backup has ever succeeded", series{succeeded: "_"}, overdue},
		{"backups are suspended", series{nextRun: "_", "kube_cronjob_spec_suspend" + ofBackup: "1x180"}, overdue},
		{"backups do not begin", series{nextRun: "600x180"}, overdue},
	} {
		s := scenario{name: c.name, series: maps.Clone(healthyProject)}
		maps.Copy(s.series, c.series)
		samples := []any{}
		for _, alert := range c.fires {
			samples = append(samples, map[string]any{"labels": `{alertname="` + alert + `"}`, "value": 1})
		}
		test := s.input()
		expr := `count by (alertname) (ALERTS{alertstate="firing", namespace="shop", project="store", severity=~"warning|critical"}`
		test["promql_expr_test"] = []any{map[string]any{"expr": expr + ` or ALERTS{namespace!="shop"}) # ` + c.name, "eval_time": "3h", "exp_samples": samples}}
		tests = append(tests, test)
	}
	out, err := testRules(t, text, tests)
	require.NoError(t, err, out)

	reference, err := os.ReadFile("../../docs/reference/environments.md")
	require.NoError(t, err)
	for name := range rules {
		require.Contains(t, string(reference), "`"+name+"`")
	}
}

// An exported chart needs its own copy of these rules. Other copies must not drift apart either.
func TestProjectAlertsAgreeWithTheirOriginals(t *testing.T) {
	t.Parallel()
	_, rules := projectRules(t)
	for _, original := range readRules(t) {
		if own, isCopied := rules[strings.Replace(original.Alert, "Dapr", "DaprProject", 1)]; isCopied {
			require.Equal(t, original.Expr, strings.ReplaceAll(own.Expr, `{namespace="shop"}`, ""))
			require.Equal(t, original.Annotations, own.Annotations)
		}
	}
	for _, name := range []string{"DaprProjectBrokerFillingUp", "DaprProjectVolumeFillingUp"} {
		require.Contains(t, rules[name].Expr, fmt.Sprint("> ", health.NearlyFull))
	}
}

const storeResources = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: state}
spec: {type: state.postgresql, version: v2, metadata: [{name: connectionString, value: %q}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: %q}]}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: paid}
spec: {pubsubname: events, topic: paid, routes: {default: /fail}}
`

// The sidecar gets no request but one publish, so only its own questions can show what happens to the servers.
func TestAnIdleSidecarShowsItsServers(t *testing.T) {
	tier.Second(t, "starts PostgreSQL, Redis and Prometheus")
	t.Parallel()
	_, rules := projectRules(t)
	database := servers.Postgres(t)
	address, err := url.Parse(database)
	require.NoError(t, err)
	toDatabase := servers.NewCable(t, address.Host)
	address.Host = toDatabase.Address
	broker := servers.Redis(t)
	toBroker := servers.NewCable(t, broker)
	s := rig.StartSidecar(t, "orders", rig.Given{
		AppPort: rig.ServeApp(t, http.HandlerFunc(serveOrders)), Resources: fmt.Sprintf(storeResources, address, toBroker.Address),
		Program: "daprd-all", Env: []string{"NAMESPACE=shop", symptom.AskServersVariable + "=true"},
	})
	p := startPrometheus(t, []target{{"shop", "orders-0", fmt.Sprint("127.0.0.1:", s.MetricsPort)}})
	await := func(expr string, want int) {
		t.Helper()
		eventually.NoError(t, patience, func() error {
			samples, err := p.query(expr)
			if err == nil && len(samples) != want {
				err = fmt.Errorf("%s returns %v", expr, samples)
			}
			return err
		})
	}
	down := rules["DaprProjectDatabaseDown"].Expr
	brokerDown := rules["DaprProjectBrokerDown"].Expr
	empty := rules["DaprProjectDatabaseEmpty"].Expr
	full := rules["DaprProjectBrokerFillingUp"].Expr
	await("dapr_component_server_up == 1", 2)
	await("dapr_component_pubsub_backlog_age_seconds == 0", 1)
	await(strings.Join([]string{down, brokerDown, empty, full}, " or "), 0)
	require.NoError(t, post(s, "/v1.0/publish/events/paid", "1"))
	await(strings.Replace(rules["DaprProjectBacklogOld"].Expr, "> 900", "> 0", 1), 1)

	toDatabase.Pull()
	toBroker.Pull()
	await(down, 1)
	await(brokerDown, 1)
	await("up == 1", 1)
	var report symptom.ServerReport
	require.NoError(t, json.Unmarshal([]byte(s.Call(http.MethodGet, symptom.Path+"?"+symptom.ServersQuery, "").Body), &report))
	require.Len(t, report.Servers, 2)
	for _, server := range report.Servers {
		require.NotEmpty(t, server.Down, server.Component)
	}

	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), "DROP TABLE state CASCADE")
	require.NoError(t, err)
	client := redis.NewClient(&redis.Options{Addr: broker})
	defer client.Close()
	require.NoError(t, client.ConfigSet(t.Context(), "maxmemory", "1").Err())
	toDatabase.Plug()
	toBroker.Plug()
	await(empty, 1)
	await(down, 0)
	await(full, 1)
	await(brokerDown, 0)

	flushed := rules["DaprProjectBrokerEmpty"].Expr
	require.NoError(t, client.ConfigSet(t.Context(), "maxmemory", "0").Err())
	await(full, 0)
	await(flushed, 0)
	require.NoError(t, client.FlushAll(t.Context()).Err())
	await(flushed, 1)
}
