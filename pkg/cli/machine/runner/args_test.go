package runner

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

func TestTheSidecarsArguments(t *testing.T) {
	all := RunOptions{
		AppID: "shop", AppPort: 3000, AppProtocol: "https", AppChannelAddress: "10.0.0.1", AppSSL: true,
		ListenAddresses: "127.0.0.1", UnixDomainSocket: "/s",
		Config: "c.yaml", ResourcesPaths: []string{"a", "b"}, PlacementHostAddress: "p:1", SchedulerHostAddress: "s:1",
		LogLevel: "debug", LogAsJSON: true,
		Sidecar: sidecaroption.Texts{
			"app-max-concurrency": "2", "enable-app-health-check": "true", "app-health-check-path": "/up",
			"app-health-probe-interval": "1", "app-health-probe-timeout": "20", "app-health-threshold": "3",
			"enable-profiling": "true", "allowed-origins": "http://shop.test", "max-body-size": "4Mi", "read-buffer-size": "4Ki", "enable-api-logging": "true",
		},
	}
	tests := map[string]struct {
		options RunOptions
		ports   ports
		want    string
	}{
		"all, with a space between flag and value": {
			all,
			ports{http: 1, grpc: 2, internal: 3, metrics: 4, profile: 5},
			"--config c.yaml --app-protocol https --dapr-listen-addresses 127.0.0.1 --log-level debug " +
				"--placement-host-address p:1 --resources-path a --resources-path b --app-ssl " +
				"--app-max-concurrency 2 --enable-app-health-check --app-health-check-path /up " +
				"--app-health-probe-interval 1 --app-health-probe-timeout 20 --app-health-threshold 3 --enable-api-logging " +
				"--enable-profiling --allowed-origins http://shop.test --max-body-size 4Mi --read-buffer-size 4Ki " +
				"--scheduler-host-address s:1 --app-id shop --app-channel-address 10.0.0.1 --app-port 3000 --dapr-http-port 1 " +
				"--dapr-grpc-port 2 --profile-port 5 --metrics-port 4 --metrics-listen-address 127.0.0.1 --unix-domain-socket /s --dapr-internal-grpc-port 3 " +
				"--dapr-internal-grpc-listen-address 127.0.0.1 --log-as-json",
		},
		"what is not set is left out": {
			RunOptions{AppID: "shop", AppProtocol: "http", LogLevel: "info", AppChannelAddress: "127.0.0.1", Sidecar: sidecaroption.Texts{"app-max-concurrency": "-1"}},
			ports{http: 1, grpc: 2, internal: 3, metrics: 4},
			"--app-protocol http --log-level info --app-id shop --dapr-http-port 1 --dapr-grpc-port 2 --metrics-port 4 --dapr-internal-grpc-port 3",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.want, strings.Join(tt.options.sidecarArgs(tt.ports), " "))
		})
	}
}

func TestDefaultPortsOfServices(t *testing.T) {
	require.Equal(t, 50005, localPort("linux", 50005, 6050))
	require.Equal(t, 50005, localPort("darwin", 50005, 6050))
	require.Equal(t, 6050, localPort("windows", 50005, 6050))
	for given, want := range map[string]string{
		"":                    "",
		"localhost":           "localhost:7",
		"localhost:1":         "localhost:1",
		"a, b:1 ,":            "a:7,b:1",
		"[::1]":               "[::1]:7",
		"[::1]:1,192.168.0.1": "[::1]:1,192.168.0.1:7",
	} {
		require.Equal(t, want, withPort(given, 7), given)
	}
}

func TestTheAppsVariables(t *testing.T) {
	tests := map[string]struct {
		options RunOptions
		ports   ports
		want    []string
	}{
		"ports": {
			RunOptions{AppID: "shop", AppPort: 3000, AppProtocol: "http", AppChannelAddress: "127.0.0.1", Env: []string{"A=1"}},
			ports{http: 1, grpc: 2, metrics: 4},
			[]string{
				"A=1", "APP_ID=shop", "APP_PROTOCOL=http", "DAPR_METRICS_PORT=4", "APP_CHANNEL_ADDRESS=127.0.0.1",
				"APP_PORT=3000", "DAPR_HTTP_PORT=1", "DAPR_GRPC_PORT=2", "PYTHONUNBUFFERED=1",
			},
		},
		"sockets, no app port, Python told otherwise": {
			RunOptions{AppID: "shop", AppProtocol: "grpc", UnixDomainSocket: "/s", Env: []string{"PYTHONUNBUFFERED=0"}},
			ports{metrics: 4},
			[]string{"PYTHONUNBUFFERED=0", "APP_ID=shop", "APP_PROTOCOL=grpc", "DAPR_METRICS_PORT=4"},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.want, tt.options.appEnv(tt.ports))
		})
	}
}

func TestAddressOfAPI(t *testing.T) {
	for addresses, want := range map[string]string{
		"":                    "127.0.0.1:7",
		"0.0.0.0":             "127.0.0.1:7",
		"localhost":           "127.0.0.1:7",
		"[::1],127.0.0.1":     "[::1]:7",
		"192.168.0.1,0.0.0.0": "192.168.0.1:7",
	} {
		network, address := (&RunOptions{ListenAddresses: addresses}).apiAddress(ports{http: 7})
		require.Equal(t, "tcp", network)
		require.Equal(t, want, address, addresses)
	}
	network, address := (&RunOptions{UnixDomainSocket: "dir", AppID: "x"}).apiAddress(ports{})
	require.Equal(t, "unix", network)
	require.Equal(t, sidecarapi.HTTPSocket("dir", "x"), address)
}

func TestRandomAppIDsAreFree(t *testing.T) {
	taken := make(map[string]bool)
	for range 3000 { // more than two words make
		id := randomAppID(func(id string) bool { return taken[id] })
		require.False(t, taken[id])
		require.Regexp(t, `^[a-z]+(-[a-z]+)+$`, id)
		taken[id] = true
	}
}

func TestSidecarEnv(t *testing.T) {
	o := RunOptions{Command: []string{"node"}, Env: []string{"DAPR_SAME_USER_ONLY=false"}, Layout: layout.Layout{Root: filepath.Join("home", ".dapr")}}
	// The last value of a variable counts.
	require.Equal(t, []string{"DAPR_SAME_USER_ONLY=true", "DAPR_SAME_USER_ONLY=false", "DAPR_RUNTIME_PATH=home"}, o.sidecarEnv())
	o.MetricsPort = 9090
	require.Contains(t, o.sidecarEnv(), "DAPR_SHARED_METRICS=true")

	o.Command = nil
	require.Contains(t, o.sidecarEnv(), "DAPR_APP_RESTART_CHECK=periodic")
}

func TestNetworkHintNamesWhatIsMissing(t *testing.T) {
	for _, tt := range []struct{ addresses, env, want string }{
		{"127.0.0.1,[::1]", "", ""},
		{"127.0.0.1", "DAPR_HOST_IP=127.0.0.1", ""},
		{"0.0.0.0", "DAPR_SAME_USER_ONLY=false", ""},
		{"0.0.0.0", "DAPR_SAME_USER_ONLY=true", ""},
		{"0.0.0.0", "", "DAPR_SAME_USER_ONLY=false"},
		{"127.0.0.1", "DAPR_HOST_IP=192.0.2.1", "DAPR_SAME_USER_ONLY=false and --dapr-listen-addresses 0.0.0.0"},
	} {
		o := RunOptions{ListenAddresses: tt.addresses, Env: []string{tt.env}}
		_, settings, _ := strings.Cut(o.networkHint(), "set ")
		require.Equal(t, tt.want, settings, tt)
	}
}

func TestARunOwnsOnlyAnAppThatItHasStarted(t *testing.T) {
	var o RunOptions
	o.AppPort = 80
	require.Empty(t, o.appOwner())
	o.Command = []string{"app"}
	require.NotEmpty(t, o.appOwner())
	o.Env = []string{portCheckVariable + "=false"}
	require.Empty(t, o.appOwner())
	o.Env, o.InternalGRPCPort = nil, 6000
	require.Empty(t, o.appOwner())
}
