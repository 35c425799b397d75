package runner

import (
	"cmp"
	"math"
	"net"
	"runtime"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// sidecarArgs returns the sidecar's arguments. Tools that read the process list expect
// a space between flag and value.
func (o *RunOptions) sidecarArgs(p ports) []string {
	var args []string
	text := func(name, value string) {
		if value != "" {
			args = append(args, "--"+name, value)
		}
	}
	number := func(name string, value int) {
		if value > 0 {
			args = append(args, "--"+name, strconv.Itoa(value))
		}
	}
	flag := func(name string, value bool) {
		if value {
			args = append(args, "--"+name)
		}
	}
	text("config", spelling.QuotePath(o.Config))
	text("app-protocol", o.AppProtocol)
	text("dapr-listen-addresses", o.ListenAddresses)
	text("log-level", o.LogLevel)
	text("placement-host-address", withPort(o.PlacementHostAddress, localPort(runtime.GOOS, 50005, 6050)))
	for _, path := range o.ResourcesPaths {
		text("resources-path", spelling.QuotePath(path))
	}
	flag("app-ssl", o.AppSSL)
	args = append(args, o.Sidecar.Args()...)
	text("scheduler-host-address", withPort(o.SchedulerHostAddress, localPort(runtime.GOOS, 50006, 6060)))
	text("app-id", o.AppID)
	if o.AppChannelAddress != "127.0.0.1" {
		text("app-channel-address", o.AppChannelAddress)
	}
	number("app-port", o.AppPort)
	number("dapr-http-port", p.http)
	number("dapr-grpc-port", p.grpc)
	number("profile-port", p.profile)
	number("metrics-port", p.metrics)
	text("metrics-listen-address", o.peerHost())
	text("unix-domain-socket", o.UnixDomainSocket)
	number("dapr-internal-grpc-port", p.internal)
	text("dapr-internal-grpc-listen-address", o.peerHost())
	number("dapr-graceful-shutdown-seconds", int(math.Ceil(o.Grace.Seconds()))) // it also limits in-flight events when the sidecar is paused
	flag("log-as-json", o.LogAsJSON)
	flag("placement-host-address=", o.NoPlacement)
	flag("scheduler-host-address=", o.NoScheduler)
	return args
}

// localPort returns the default port of a service on a developer's machine. It differs
// on Windows, which reserves many ports around 50000.
func localPort(goos string, port, windowsPort int) int {
	if goos == "windows" {
		return windowsPort
	}
	return port
}

// withPort adds a port to each address in a comma-separated list that has none.
func withPort(addresses string, port int) string {
	var list []string
	for _, address := range spelling.List(addresses) {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(port))
		}
		list = append(list, address)
	}
	return strings.Join(list, ",")
}

// sidecarEnv returns the environment of the sidecar. The sidecar registers in the directory that
// this CLI reads. Other users cannot call it, unless the user sets DAPR_SAME_USER_ONLY to false.
func (o *RunOptions) sidecarEnv() []string {
	env := []string{"DAPR_SAME_USER_ONLY=true"}
	if len(o.Command) == 0 { // another tool runs the app, perhaps behind a proxy, as Aspire and Docker do
		env = append(env, "DAPR_APP_RESTART_CHECK=periodic")
	}
	if o.MetricsPort > 0 { // only a scraper needs a fixed port
		env = append(env, "DAPR_SHARED_METRICS=true")
	}
	if o.Layout.ForNamespace(o.namespace()).Project() != "" {
		env = append(env, "DAPR_ISOLATED_PROJECT=true")
	}
	env = append(env, o.Env...)
	return append(env, "DAPR_RUNTIME_PATH="+o.Layout.SidecarPath())
}

// networkHint names the settings that still keep other machines out, if the user has made one that is meant for them.
// Otherwise it returns "".
func (o *RunOptions) networkHint() string {
	listens := !freeport.IsLoopback(o.peerHost())
	if !listens && freeport.IsLoopback(cmp.Or(environ.Get(o.Env, "DAPR_HOST_IP"), "localhost")) {
		return ""
	}
	var missing []string
	if environ.Get(o.Env, "DAPR_SAME_USER_ONLY") == "" {
		missing = append(missing, "DAPR_SAME_USER_ONLY=false")
	}
	if !listens {
		missing = append(missing, o.option("dapr-listen-addresses")+" 0.0.0.0")
	}
	if len(missing) == 0 {
		return ""
	}
	return "Sidecars in other containers or on other machines cannot call this app. To let them, set " + strings.Join(missing, " and ")
}

// appEnv returns the app's environment.
func (o *RunOptions) appEnv(p ports) []string {
	env := append(WithoutPortURLs(o.Env),
		"APP_ID="+o.AppID,
		"APP_PROTOCOL="+o.AppProtocol,
	)
	if p.metrics > 0 {
		env = append(env, "DAPR_METRICS_PORT="+strconv.Itoa(p.metrics))
	}
	if o.databaseURL != "" {
		env = append(env, DatabaseVariable+"="+o.databaseURL)
	}
	if o.AppChannelAddress != "" {
		env = append(env, "APP_CHANNEL_ADDRESS="+o.AppChannelAddress)
	}
	if o.FreeAppPort || o.Isolation.AssignedPort {
		env = append(env, o.PortEnv()...)
	} else if o.AppPort > 0 {
		env = append(env, "APP_PORT="+strconv.Itoa(o.AppPort))
	}
	if p.http > 0 {
		env = append(env, "DAPR_HTTP_PORT="+strconv.Itoa(p.http))
	}
	if p.grpc > 0 {
		env = append(env, "DAPR_GRPC_PORT="+strconv.Itoa(p.grpc))
	}
	// Python buffers output that does not go to a terminal. Logs would appear late, and
	// be lost if the app is killed.
	if environ.Get(o.Env, "PYTHONUNBUFFERED") == "" {
		env = append(env, "PYTHONUNBUFFERED=1")
	}
	return env
}

// apiAddress returns the address of the sidecar's HTTP API.
func (o *RunOptions) apiAddress(p ports) (network, address string) {
	if o.UnixDomainSocket != "" {
		return "unix", sidecarapi.HTTPSocket(o.UnixDomainSocket, o.AppID)
	}
	if ip := net.ParseIP(o.listenHosts()[0]); ip != nil && !ip.IsUnspecified() {
		return "tcp", net.JoinHostPort(ip.String(), strconv.Itoa(p.http))
	}
	return "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(p.http))
}
