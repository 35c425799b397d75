// Package alerts tests the alert rules of both charts with promtool. It also compares the rules and the Grafana dashboards
// with the metrics of real processes, in a real Prometheus.
package alerts

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

const rulesFile = "../../embed/chart/alerts.yaml"

// The file selects the control plane with anyNamespace, which the chart replaces with the namespace of the release.
const (
	anyNamespace = `namespace=~".+"`
	ofChart      = `namespace="dapr-system"`
)

type rule struct {
	Alert, Expr string
	Annotations map[string]string
}

func readRules(t *testing.T) []rule {
	t.Helper()
	text, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	return parseRules(t, text)
}

func parseRules(t *testing.T, text []byte) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	require.NoError(t, yaml.Unmarshal(text, &file))
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	require.NotEmpty(t, all)
	return all
}

// series are values in promtool's notation, with one for each minute: "1x9" is ten times 1, and "_x9" is a gap.
type series map[string]string

const (
	system       = `{namespace="dapr-system"}`
	operator     = `dapr_control_plane_ready{namespace="dapr-system",control_plane="operator",pod="o`
	injector     = `dapr_control_plane_ready{namespace="dapr-system",control_plane="injector",pod="i`
	sentry       = `dapr_control_plane_ready{namespace="dapr-system",control_plane="sentry",pod="c`
	leader       = `dapr_operator_leader{namespace="dapr-system",pod="o`
	placement    = `dapr_placement_leader_status{namespace="dapr-system",pod="p`
	scheduler    = `dapr_scheduler_leader{namespace="dapr-system",pod="s`
	memory       = "dapr_scheduler_jobs_memory_bytes" + system
	used         = `dapr_scheduler_storage_used_bytes{namespace="dapr-system",pod="s0"}`
	room         = `dapr_scheduler_storage_room_bytes{namespace="dapr-system",pod="s0"}`
	tenant       = `dapr_scheduler_namespace_memory_bytes{namespace="dapr-system",job_namespace="shop"}`
	late         = `dapr_scheduler_jobs_late_seconds{namespace="dapr-system",job_namespace="shop",type="job",target="orders"}`
	backupDue    = "dapr_scheduler_backup_due_timestamp" + system
	expiry       = "dapr_sentry_chain_expiry_timestamp" + system
	renewals     = `dapr_runtime_mtls_workload_cert_rotated_fail_total{namespace="shop",app_id="orders",reason="sign"}`
	stalled      = `dapr_runtime_workflow_stalled_instances{namespace="shop",app_id="orders",workflow_name="ship",reason="code_mismatch"}`
	unverified   = `dapr_runtime_symptoms{namespace="shop",app_id="orders",kind="unverified"}`
	lost         = `dapr_runtime_symptoms{namespace="shop",app_id="orders",kind="reminders-lost"}`
	outage       = `dapr_runtime_actor_placement_outage_seconds{namespace="shop",app_id="orders"}`
	refusedCalls = `dapr_component_calls_refused_total{namespace="shop",app_id="orders",component="store"}`
	waitedTime   = `dapr_component_calls_waited_seconds_total{namespace="shop",app_id="orders",component="store"}`
	deadLetters  = `dapr_component_pubsub_dead_letter_count{namespace="shop",app_id="orders",component="events",topic="paid"}`
	// gone is a pod that ends after half an hour.
	gone = "0x29 stale"
)

// healthy is one hour in which nothing is wrong.
var healthy = series{
	operator + `0"}`: "1x60", injector + `0"}`: "1x60", sentry + `0"}`: "1x60", leader + `0"}`: "1x60",
	placement + `0"}`: "1x60", placement + `1"}`: "0x60", placement + `2"}`: "0x60",
	scheduler + `0"}`: "1x60", scheduler + `1"}`: "0x60", scheduler + `2"}`: "0x60",
	memory: "790x60", "dapr_scheduler_jobs_memory_limit_bytes" + system: "1000x60",
	tenant: "89x60", `dapr_scheduler_namespace_quota_bytes{namespace="dapr-system",job_namespace="shop"}`: "100x60",
	used: "3e9x60", room: "1e9x60", backupDue: "7200x60", expiry: "2700000x60", // 31 days
}

// A scenario has the series that differ from healthy, and the alerts that fire at the end of the hour with their summaries.
type scenario struct {
	name   string
	series series
	fires  map[string]string
}

// eachService gives the first pod of the operator, the injector and sentry the same readiness.
func eachService(values string) series {
	return series{operator + `0"}`: values, injector + `0"}`: values, sentry + `0"}`: values}
}

var allDown = map[string]string{"DaprOperatorDown": "The operator is down", "DaprInjectorDown": "The injector is down", "DaprSentryDown": "Sentry is down"}

// topics have no series and no alerts in common.
var topics = [][]scenario{{
	{"services restart", eachService("1x56 stale 0 0 0"), nil},
	{"one of two replicas is not ready", series{operator + `1"}`: "0x60", injector + `1"}`: "0x60", sentry + `1"}`: "0x60"}, nil},
	{"services are not ready", eachService("1x50 0x9"), allDown},
	{"services have never had a pod", eachService("_"), allDown},
	{"services are in a crash loop", eachService("1x50 stale 0 stale 0 stale 0 stale 0 stale 0"), allDown},
	{"only the injector is gone", series{injector + `0"}`: "1x50 stale"}, map[string]string{"DaprInjectorDown": "The injector is down"}},
	{"only another installation has a sentry", series{sentry + `0"}`: "_", `dapr_control_plane_ready{namespace="other",control_plane="sentry"}`: "1x60"},
		map[string]string{"DaprSentryDown": "Sentry is down"}},
}, {
	{"an operator stands by", series{leader + `1"}`: "0x60"}, nil},
	{"the API server is slow for minutes", series{leader + `0"}`: "1x55 0x4"}, nil},
	{"no operator gets the lease", series{leader + `0"}`: "1x40 0x19"}, map[string]string{"DaprOperatorHasNoLeader": "No replica of the operator holds"}},
}, {
	{"one replica of each service", series{placement + `1"}`: "_", placement + `2"}`: "_", scheduler + `1"}`: "_", scheduler + `2"}`: "_"}, nil},
	{"elections", series{placement + `0"}`: "1x58 0 0", scheduler + `0"}`: "1x58 0 0"}, nil},
	{"replicas restart", series{placement + `1"}`: "0x50 stale", scheduler + `1"}`: "0x50 stale"}, nil},
	{"replicas stay down", series{placement + `1"}`: gone, scheduler + `1"}`: gone}, map[string]string{
		"DaprPlacementReplicaDown": "A replica of placement is down", "DaprSchedulerReplicaDown": "A replica of the scheduler is down",
	}},
	{"two schedulers on PostgreSQL", series{scheduler + `2"}`: "_", "dapr_scheduler_expected_replicas" + system: "2x60"}, nil},
	{"one of two schedulers stays down", series{scheduler + `1"}`: gone, scheduler + `2"}`: "_", "dapr_scheduler_expected_replicas" + system: "2x60"},
		map[string]string{"DaprSchedulerReplicaDown": "A replica of the scheduler is down"}},
	{"placement's leader is alone", series{placement + `0"}`: "1x50 0x9", placement + `1"}`: gone, placement + `2"}`: gone},
		map[string]string{"DaprPlacementQuorumLost": "Placement has no leader"}},
	{"placement is gone", series{placement + `0"}`: "1x50 stale", placement + `1"}`: gone, placement + `2"}`: gone},
		map[string]string{"DaprPlacementQuorumLost": "Placement has no leader"}},
	{"only another installation has a leading scheduler", series{scheduler + `0"}`: "1x50 0x9", `dapr_scheduler_leader{namespace="other"}`: "1x60"},
		map[string]string{"DaprSchedulerQuorumLost": "The scheduler has no leader"}},
	{"the scheduler is gone", series{scheduler + `0"}`: "1x50 stale", scheduler + `1"}`: gone, scheduler + `2"}`: gone},
		map[string]string{"DaprSchedulerQuorumLost": "The scheduler has no leader"}},
}, {
	{"jobs fill the memory", series{memory: "850x60"}, map[string]string{"DaprSchedulerMemoryFillingUp": "take 85% of"}},
	{"jobs fill a volume", series{room: "536870912x60"}, map[string]string{"DaprSchedulerStorageFillingUp": "after s0 has stored 512MiB more"}},
	{"other files fill a volume", series{used: "1e5x60", room: "1048576x60"}, map[string]string{"DaprSchedulerStorageFillingUp": "1MiB more"}},
	{"a namespace nears its quota", series{tenant: "95x60"}, map[string]string{"DaprNamespaceFillingUp": "of shop take 95% of"}},
	{"a compaction makes room", series{room: "1e9x54 1e6x5"}, nil},
}, {
	{"an app restarts", series{late: "_x56 0+60x4"}, nil},
	{"an app is gone", series{late: "0+60x60"}, map[string]string{"DaprJobsLate": "of shop/orders is 1h 0m 0s late"}},
}, {
	{"a backup takes long", series{backupDue: "1800x60"}, nil},
	{"backups fail", series{backupDue: "300x60"}, map[string]string{"DaprSchedulerBackupOverdue": "backup fails"}},
	{"the backup does not start", series{backupDue: "_"}, map[string]string{"DaprSchedulerBackupOverdue": "backup fails"}},
}, {
	{"sentry has no certificate yet", series{expiry: "0x60"}, nil},
	{"20 days are left", series{expiry: "1731600x60"}, map[string]string{"DaprCertificateExpiresSoon": "expires in 20d 0h"}},
	{"6 days are left", series{expiry: "522000x60"}, map[string]string{"DaprCertificateExpiresSoon": "in 6d", "DaprCertificateExpiresThisWeek": "in 6d"}},
}, {
	{"a renewal is repeated", series{renewals: "_x48 1 7 7x10"}, nil},
	{"renewals fail", series{renewals: "_x30 1+6x30"}, map[string]string{"DaprCertificateRenewalFailing": "Sidecars of shop/orders"}},
}, {
	{"placement restarts", series{outage: "0x57 10+60x2"}, nil},
	{"a sidecar stays without placement", series{outage: "0x49 10+60x10"}, map[string]string{"DaprSidecarWithoutPlacement": "shop/orders"}},
}, {
	{"workflows stall during a rollout", series{stalled: "_x55 2x5"}, nil},
	{"workflows stay stalled", series{stalled: "_x30 2x30"}, map[string]string{"DaprWorkflowsStalled": "ship of shop/orders has 2 stalled instances (code_mismatch)"}},
	{"a root is lost", series{unverified: "0x30 1x30", lost: "0x60"}, map[string]string{"DaprWorkflowsUnverified": "shop/orders refuses workflows"}},
	{"reminders are lost", series{unverified: "0x60", lost: "0x30 1x30"}, map[string]string{"DaprRemindersLost": "of shop/orders may be missing"}},
}, {
	{"the first dead letter", series{deadLetters: "_x55 1x5"}, map[string]string{"DaprDeadLetters": "shop/orders has given up events of the topic paid in events"}},
	{"a further dead letter", series{deadLetters: "1x55 2x4"}, map[string]string{"DaprDeadLetters": "paid"}},
	{"old dead letters", series{deadLetters: "_x10 1x20 2x29"}, nil},
	{"old dead letters after an outage of Prometheus", series{deadLetters: "2x29 _x25 2x5"}, nil},
}, {
	{"a short burst", series{refusedCalls: "0x56 900x3", waitedTime: "0+6x60"}, nil},
	{"requests keep being refused", series{refusedCalls: "0x30 0+10x29"}, map[string]string{"DaprComponentSaturated": "store of shop/orders"}},
	{"calls keep waiting", series{refusedCalls: "0x60", waitedTime: "0+600x60"}, map[string]string{"DaprComponentSaturated": "store of shop/orders"}},
}}

// combined returns scenarios that each have one of every topic, because promtool needs much CPU time for a scenario.
func combined() []scenario {
	var all []scenario
	for _, topic := range topics {
		for i, s := range topic {
			if i == len(all) {
				all = append(all, scenario{series: maps.Clone(healthy), fires: make(map[string]string)})
			}
			all[i].name += s.name + "; "
			maps.Copy(all[i].series, s.series)
			maps.Copy(all[i].fires, s.fires)
		}
	}
	return append(all, scenario{name: "nothing is wrong", series: healthy})
}

// promtool is testRules for the control plane's rules. matcher replaces anyNamespace.
func promtool(t *testing.T, matcher string, tests []any) (output string, _ error) {
	t.Helper()
	text, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	return testRules(t, strings.ReplaceAll(string(text), anyNamespace, matcher), tests)
}

// testRules runs promtool's tests on a rule file. The error says that one has failed.
func testRules(t *testing.T, rules string, tests []any) (output string, _ error) {
	t.Helper()
	_, err := exec.LookPath("promtool")
	require.NoError(t, err, "promtool is not installed: run make deps")
	path := filepath.Join(t.TempDir(), "rules.yaml")
	require.NoError(t, os.WriteFile(path, []byte(rules), 0o600))
	text, err := yaml.Marshal(map[string]any{"rule_files": []string{path}, "tests": tests})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "tests.yaml")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput()
	return string(out), err
}

// input returns the scenario as a test for promtool, without expectations.
func (s scenario) input() map[string]any {
	var input []any
	for name, values := range s.series {
		input = append(input, map[string]string{"series": name, "values": values})
	}
	return map[string]any{"name": s.name, "interval": "1m", "input_series": input}
}

func TestAlertsFire(t *testing.T) {
	t.Parallel()
	var tests []any
	var fired []string
	for _, s := range combined() {
		samples := []any{}
		for alert := range s.fires {
			samples = append(samples, map[string]any{"labels": `{alertname="` + alert + `"}`, "value": 1})
			fired = append(fired, alert)
		}
		test := s.input()
		// Alertmanager routes by these labels. The comment names the scenario in promtool's errors.
		expr := `count by (alertname) (ALERTS{alertstate="firing", namespace!="", severity=~"warning|critical"}) # ` + s.name
		test["promql_expr_test"] = []any{map[string]any{"expr": expr, "eval_time": "1h", "exp_samples": samples}}
		tests = append(tests, test)
	}
	out, err := promtool(t, ofChart, tests)
	require.NoError(t, err, out)

	page, err := os.ReadFile("../../docs/reference/troubleshooting.md")
	require.NoError(t, err)
	for _, r := range readRules(t) {
		require.Contains(t, fired, r.Alert, "no scenario makes it fire")
		require.Contains(t, string(page), "`"+r.Alert+"`")
	}
}

// The file as it is finds a control plane in any namespace, and names that namespace also when its pods are gone.
func TestAlertsNeedNoNamespace(t *testing.T) {
	t.Parallel()
	down := []string{"DaprOperatorDown", "DaprInjectorDown", "DaprSentryDown", "DaprPlacementQuorumLost", "DaprSchedulerQuorumLost", "DaprSchedulerBackupOverdue"}
	var tests []any
	for _, c := range []struct {
		values, labels string
		fires          []string
	}{
		{"", "", nil},
		{"1x5 stale", `,namespace="ops"`, down},
		{"1x5" + strings.Repeat(" stale 0", 27), `,namespace="ops"`, down},
		{"_", "", down},
	} {
		s := scenario{name: c.values, series: series{}}
		for name, values := range healthy {
			if c.values != "" && name != expiry {
				values = c.values
			}
			s.series[strings.ReplaceAll(name, "dapr-system", "ops")] = values
		}
		samples := []any{}
		for _, alert := range c.fires {
			samples = append(samples, map[string]any{"labels": `{alertname="` + alert + `"` + c.labels + `}`, "value": 1})
		}
		test := s.input()
		expr := `count by (alertname, namespace) (ALERTS{alertstate="firing"}) # ` + s.name
		test["promql_expr_test"] = []any{map[string]any{"expr": expr, "eval_time": "1h", "exp_samples": samples}}
		tests = append(tests, test)
	}
	out, err := promtool(t, anyNamespace, tests)
	require.NoError(t, err, out)
}

// promtool can only compare all annotations with expected ones. So this test expects no alert, and reads the complaint.
func TestAlertsSayWhatIsWrong(t *testing.T) {
	t.Parallel()
	var tests []any
	for _, s := range combined() {
		var none []any
		for _, alert := range slices.Sorted(maps.Keys(s.fires)) {
			none = append(none, map[string]any{"alertname": alert, "eval_time": "1h"})
		}
		if len(none) > 0 {
			test := s.input()
			test["alert_rule_test"] = none
			tests = append(tests, test)
		}
	}
	out, err := promtool(t, ofChart, tests)
	require.Error(t, err, out)
	require.NotContains(t, out, "error expanding template")
	require.NotContains(t, out, "-n  ", "a command lacks its namespace")
	for _, s := range combined() {
		for alert, summary := range s.fires {
			require.Contains(t, out, summary, "%s: %s", s.name, alert)
		}
	}
}
