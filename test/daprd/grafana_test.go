package daprd

import (
	"net/http"
	"regexp"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// waitSeries waits until each pattern matches the beginning of a line of the metrics.
func (s *sidecar) waitSeries(patterns ...string) {
	s.T.Helper()
	for _, pattern := range patterns {
		line := regexp.MustCompile("(?m)^" + pattern)
		eventually.True(s.T, func() bool { return line.MatchString(s.metrics()) }, "a series matches %s", pattern)
	}
}

// The names and labels are those in the queries of Dapr's Grafana dashboard for sidecars. Prometheus adds the
// labels namespace and service. The panels for actors are tested in test/actors.
func TestTheSeriesOfDaprsSidecarDashboard(t *testing.T) {
	t.Parallel()
	args, env := newAuthority(t, "{workloadCertTTL: 8s, allowedClockSkew: 1m}")
	home := t.TempDir()
	rpc := start(t, "rpc", rig.Given{Home: home, Env: env, Args: append([]string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}, args...)})
	web := start(t, "web", rig.Given{
		Home: home, Env: env, Args: append([]string{"--app-port", httpApp(t, echo)}, args...),
		Resources: store("mem") + component("typo", "state.rediss") + component("vault", "secretstores.local.file", "secretsFile="+home+"/none.json") + "  ignoreErrors: true\n",
	})
	rpc.WaitFor("/v1.0/healthz")
	web.WaitFor("/v1.0/healthz")
	require.Equal(t, http.StatusOK, web.Call(http.MethodPost, "/v1.0/invoke/rpc/method/hello", "hi").Status)
	require.Equal(t, http.StatusConflict, web.Call(http.MethodPost, "/v1.0/invoke/rpc/method/fail", "").Status)
	require.Equal(t, http.StatusOK, rpc.Call(http.MethodGet, "/v1.0/invoke/web/method/hello", "").Status)
	_, err := web.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.NoError(t, err)

	const invoked = `\{app_id="web",method="POST",path="/v1.0/invoke/rpc/method/hello",status="200"`
	const called = `\{app_id="web",method="GET",path="/hello",status="200"`
	const served = `\{app_id="web",grpc_server_method="[^"]*\.Dapr/GetState",grpc_server_status="OK"`
	web.waitSeries(
		`process_start_time_seconds `, `process_virtual_memory_bytes `, `go_goroutines `, `go_memstats_alloc_bytes `,
		`dapr_http_server_latency_bucket`+invoked+`,le="\+Inf"\} 1$`, `dapr_http_server_response_count`+invoked+`\} 1$`,
		`dapr_http_client_roundtrip_latency_bucket`+called+`,le="\+Inf"\} 1$`, `dapr_http_client_completed_count`+called+`\} 1$`,
		`dapr_grpc_io_server_server_latency_bucket`+served+`,le="\+Inf"\} 1$`, `dapr_grpc_io_server_completed_rpcs`+served+`\} 1$`,
		`dapr_runtime_component_loaded\{app_id="web"\} 1$`,
		`dapr_runtime_component_init_total\{app_id="web",component="state.in-memory"\} 1$`,
		`dapr_runtime_component_init_fail_total\{app_id="web",component="state.rediss",componentName="typo",reason="creation"\} 1$`,
		`dapr_runtime_component_init_fail_total\{app_id="web",component="secretstores.local.file",componentName="vault",reason="init"\} [1-9]`,
	)
	const onInvoke = `\{app_id="rpc",grpc_client_method="[^"]*\.AppCallback/OnInvoke"`
	rpc.waitSeries(
		`dapr_grpc_io_client_roundtrip_latency_bucket`+onInvoke+`,grpc_client_status="OK",le="\+Inf"\} 1$`,
		`dapr_grpc_io_client_completed_rpcs`+onInvoke+`,grpc_client_status="OK"\} 1$`,
		`dapr_grpc_io_client_completed_rpcs`+onInvoke+`,grpc_client_status="AlreadyExists"\} 1$`,
		`dapr_grpc_io_client_sent_bytes_per_rpc_sum`+onInvoke+`\} [1-9]`, `dapr_grpc_io_client_received_bytes_per_rpc_sum`+onInvoke+`\} [1-9]`,
		`dapr_runtime_mtls_init_total\{app_id="rpc"\} 1$`, `dapr_runtime_mtls_workload_cert_rotated_total\{app_id="rpc"\} [1-9]`,
	)
}

func TestMetricRules(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("eu-1") + store("eu-2"), Config: configuration(`  metric:
    rules:
    - name: dapr_http_server_request_count
      labels: [{name: path, regex: {"/eu": "/eu-.+", "never": "("}}]
    - name: dapr_component_state_count
      labels: [{name: component, regex: {"${1}": "^(\\w+)-\\d$"}}]
`)})
	s.WaitLog(`spec.metric.rules[0].labels[0].regex: the pattern for`)
	s.Call(http.MethodGet, "/v1.0/state/eu-1/k", "")
	s.Call(http.MethodGet, "/v1.0/state/eu-2/k", "")
	s.waitSeries(
		`dapr_http_server_request_count\{.*path="/v1.0/state/eu",.* 2$`, `dapr_http_server_latency_count\{.*path="/v1.0/state/eu-1",.* 1$`,
		`dapr_component_state_count\{.*component="eu",.* 2$`, `dapr_component_state_latencies_count\{.*component="eu-2",.* 1$`,
	)

	replaceFile(t, s.ConfigFile, configuration("  metrics: {rules: [{name: dapr_http_server_latency, labels: [{name: path, regex: {N: '\\d$'}}]}]}\n"))
	s.reload()
	s.waitSeries(`dapr_component_state_count\{.*component="eu-2",.* 1$`)
	s.Call(http.MethodGet, "/v1.0/state/eu-1/k", "")
	s.waitSeries(`dapr_http_server_request_count\{.*path="/v1.0/state/eu-1",.* 1$`, `dapr_http_server_latency_count\{.*path="/v1.0/state/eu-N",.* 1$`)
}

func TestHealthChecksOfTheAppAreCounted(t *testing.T) {
	t.Parallel()
	web := start(t, "web", rig.Given{Args: []string{"--enable-app-health-check", "--app-port", httpApp(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	})}})
	rpc := start(t, "rpc", rig.Given{Args: []string{"--enable-app-health-check", "--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}})
	for _, name := range []string{"completed_count", "roundtrip_latency_count"} {
		web.waitSeries(`dapr_http_healthprobes_` + name + `\{app_id="web",status="204"\} [1-9]`)
		rpc.waitSeries(`dapr_grpc_io_healthprobes_` + name + `\{app_id="rpc",grpc_client_status="OK"\} [1-9]`)
	}
	require.NotContains(t, rpc.metrics(), "/HealthCheck")
}
