package daprd

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// flags lists every flag of Dapr with a value that is not its default. Ports
// are replaced by free ones.
var flags = []struct {
	name, value string
	// deprecated is the flag to use instead.
	deprecated string
}{
	{name: "mode", value: "standalone"},
	{name: "app-id", value: "given"},
	{name: "app-port", value: "PORT"},
	{name: "app-protocol", value: "h2c"},
	{name: "app-channel-address", value: "localhost"},
	{name: "app-max-concurrency", value: "7"},
	{name: "app-ssl", value: "true", deprecated: "--app-protocol https or grpcs"},
	{name: "dapr-http-port", value: "PORT"},
	{name: "dapr-grpc-port", value: "PORT"},
	{name: "dapr-internal-grpc-port", value: "PORT"},
	{name: "dapr-internal-grpc-listen-address", value: "127.0.0.1"},
	{name: "dapr-public-port", value: "PORT"},
	{name: "dapr-public-listen-address", value: "127.0.0.1"},
	{name: "dapr-listen-addresses", value: "127.0.0.1"},
	{name: "profile-port", value: "PORT"},
	{name: "enable-profiling", value: "true"},
	{name: "unix-domain-socket", value: "FOLDER"},
	{name: "resources-path", value: "FOLDER"},
	{name: "components-path", value: "FOLDER", deprecated: "--resources-path"},
	{name: "config", value: "CONFIG"},
	{name: "control-plane-address", value: "localhost:1"},
	{name: "sentry-address", value: "localhost:1"},
	{name: "control-plane-trust-domain", value: "example.org"},
	{name: "control-plane-namespace", value: "system"},
	{name: "sentry-request-jwt-audiences", value: "x,y"},
	{name: "enable-mtls", value: "false"}, // true requires a control plane
	{name: "allowed-origins", value: "*"},
	{name: "placement-host-address", value: "localhost:1"},
	{name: "scheduler-host-address", value: "localhost:1"},
	{name: "scheduler-job-streams", value: "5"},
	{name: "actors-disseminate-timeout", value: "20s"},
	{name: "actors-placement-startup-timeout", value: "45s"},
	{name: "hot-reload-reconcile-interval", value: "1s"},
	{name: "wake-on-call", value: "true"},
	{name: "wake-timeout", value: "20s"},
	{name: "actors-service", value: "placement:localhost:1"},
	{name: "reminders-service", value: "scheduler:localhost:1"},
	{name: "max-body-size", value: "8Mi"},
	{name: "dapr-http-max-request-size", value: "8", deprecated: "--max-body-size"},
	{name: "read-buffer-size", value: "8Ki"},
	{name: "dapr-http-read-buffer-size", value: "8", deprecated: "--read-buffer-size"},
	{name: "dapr-graceful-shutdown-seconds", value: "3"},
	{name: "dapr-block-shutdown-duration", value: "10ms"},
	{name: "enable-api-logging", value: "true"},
	{name: "disable-builtin-k8s-secret-store", value: "true"},
	{name: "enable-app-health-check", value: "true"},
	{name: "app-health-check-path", value: "/health"},
	{name: "app-health-probe-interval", value: "4"},
	{name: "app-health-probe-timeout", value: "400"},
	{name: "app-health-threshold", value: "2"},
	{name: "disable-init-endpoints", value: "config,subscribe"},
	{name: "app-binding-options-timeout", value: "4s"},
	{name: "log-level", value: "debug"},
	{name: "log-as-json", value: "false"},
	{name: "log-file", value: ""}, // the test reads the standard output
	{name: "log-outputs", value: "stdout"},
	{name: "log-file-max-size", value: ""},
	{name: "log-file-max-backups", value: "0"},
	{name: "log-file-max-age", value: "0"},
	{name: "log-file-compression", value: "none"},
	{name: "log-timestamp-format", value: "15:04:05.000"},
	{name: "enable-metrics", value: "true"},
	{name: "metrics-port", value: "PORT"},
	{name: "metrics-listen-address", value: "127.0.0.1"},
}

func TestAllFlagsTogether(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	var args []string
	warnings := []string{"jobs and reminders wait, because the scheduler (localhost:1) is not available"}
	for _, f := range flags {
		if f.name == "unix-domain-socket" {
			continue // it replaces the ports
		}
		value := f.value
		switch value {
		case "PORT":
			value = servers.FreePort(t)
		case "FOLDER":
			value = t.TempDir()
		case "CONFIG":
			continue // added below
		}
		args = append(args, "--"+f.name+"="+value)
		if f.deprecated != "" {
			warnings = append(warnings, fmt.Sprintf("flag --%s is deprecated: use %s", f.name, f.deprecated))
		}
	}
	s := begin(t, "given", rig.Given{Home: home, Config: configuration("  features: []\n"), Args: args})
	s.WaitFor("/v1.0/healthz/outbound")

	for _, w := range warnings {
		s.WaitLogOnce(w)
	}
	others := slices.DeleteFunc(s.Lines("level=warning"), func(line string) bool { return strings.Contains(line, "placement") })
	require.Len(t, others, len(warnings), "no other warnings")
	a := s.Call(http.MethodGet, "/v1.0/metadata", "")
	require.Contains(t, a.Body, `"protocol":"h2c"`, "--app-ssl leaves h2c as it is")
	require.Contains(t, a.Body, `"channelAddress":"localhost"`)
	require.Contains(t, a.Body, `"maxConcurrency":7`)
	require.Contains(t, a.Body, `"healthCheckPath":"/health"`)
	require.Contains(t, a.Body, `"healthProbeInterval":"4s"`)
	require.Contains(t, a.Body, `"healthProbeTimeout":"400ms"`)
	require.Contains(t, a.Body, `"healthThreshold":2`)
}

// The help lists exactly these flags.
func TestHelpListsEveryFlag(t *testing.T) {
	t.Parallel()
	code, help := finished(t, "", []string{"--help"}, nil)
	require.Zero(t, code)
	require.True(t, strings.HasPrefix(help, "daprd is the sidecar of one app.\n"), help)
	known := map[string]bool{"help": true, "wait": true, "version": true, "build-info": true}
	for _, f := range flags {
		known[f.name] = true
	}
	known["strict-components"], known["disable-direct-connections"] = true, true // only this implementation has them
	known["secret-refresh-interval"], known["pre-stop"], known["state-transfer"] = true, true, true
	known["dapr-remote-http-port"] = true
	for _, o := range sidecaroption.In(sidecaroption.Everywhere) {
		known[o.Flag] = true
	}
	for line := range strings.Lines(help) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "--"); ok {
			name, _, _ = strings.Cut(name, " ")
			name = strings.TrimSuffix(name, "[=true|false]")
			require.True(t, known[name], "--%s is in the help only", name)
			delete(known, name)
		}
	}
	delete(known, "help")
	require.Empty(t, known, "not in the help")
}

func TestVariablesWithoutEffect(t *testing.T) {
	t.Parallel()
	names := []string{"DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "SENTRY_LOCAL_IDENTITY"}
	var env []string
	for _, n := range names {
		env = append(env, n+"=value-of-it")
	}
	s := start(t, "a", rig.Given{Env: env})
	for _, n := range names {
		s.WaitLogOnce("environment variable " + n)
	}
	require.NotContains(t, s.Log(), "value-of-it")
}
