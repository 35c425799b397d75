package inject

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Prefix begins the key of every annotation.
const Prefix = "dapr.io/"

// Annotation describes one annotation of a pod.
type Annotation struct {
	// Name is the key without Prefix. Legacy is an older name; Name wins if both are set.
	Name, Legacy string
	// Default is the value without the annotation. It is empty if the sidecar, the chart or
	// the cluster has the default.
	Default string
	// Flag or Env is how the sidecar receives the value, if it does.
	Flag, Env string
	// OneOf lists the valid values, if only a few are.
	OneOf []string
	// About describes the annotation in one line.
	About string
	// NeedsCluster says that Flag works only in a pod, because it needs a certificate, an autoscaler or a volume.
	NeedsCluster bool

	read   reader // nil: the annotation does not change the sidecar's container
	blank  bool   // an empty value has a meaning
	secret bool   // never log the value
}

// find returns the annotation's value and the key that is in use.
func (a *Annotation) find(annotations map[string]string) (key, value string, given bool) {
	key = Prefix + a.Name
	value, given = annotations[key]
	if old := Prefix + a.Legacy; value == "" && a.Legacy != "" && annotations[old] != "" {
		return old, annotations[old], true
	}
	return key, value, given
}

// Annotations lists all annotations in the order of the documentation.
func Annotations() []Annotation { return slices.Clone(table) }

// Lookup returns the annotation with a name, without the prefix.
func Lookup(name string) (a Annotation, known bool) {
	i := slices.IndexFunc(table, func(a Annotation) bool { return a.Name == name })
	if i < 0 {
		return a, false
	}
	return table[i], true
}

// Check returns an error that describes valid values if value is invalid.
func (a *Annotation) Check(value string) error {
	switch {
	case a.Name == "app-id":
		return CheckAppID(value)
	case len(a.OneOf) > 0 && !slices.Contains(a.OneOf, strings.ToLower(value)):
		return fmt.Errorf("must be one of %s", strings.Join(a.OneOf, ", "))
	case a.read == nil:
		return nil
	}
	return a.read(&Config{}, value)
}

// table has all annotations: those that the injector interprets, which are declared here, and those that it only passes
// on. The documentation is generated from it, and a test compares it with the sidecar's flags.
var table = withOptions([]Annotation{
	{
		Name: "enabled", Default: "false",
		About: "add the sidecar to the pod",
		read:  into(truth, func(c *Config) *bool { return &c.Enabled }),
	},
	{
		Name: "enable-native-sidecar",
		About: "run the sidecar as a native sidecar (a restartable init container): it starts before the app and ends after it, and Jobs can complete; " +
			"without the annotation the chart decides, except that a long-running pod whose service mesh proxy is an ordinary container gets an ordinary sidecar",
		read: into(maybe(truth), func(c *Config) **bool { return &c.EnableNativeSidecar }),
	},

	// The app.
	{
		Name: "app-id", Legacy: "id", Flag: "--app-id",
		About: "the ID by which other apps call the app",
		read:  into(text, func(c *Config) *string { return &c.AppID }),
	},
	{
		Name: "app-port", Legacy: "port", Default: "0", Flag: "--app-port",
		About: "the port the app listens on; 0: the app receives no calls",
		read:  into(number(0, 65535), func(c *Config) *int32 { return &c.AppPort }),
	},
	{
		Name: "app-protocol", Legacy: "protocol", Default: "http", Flag: "--app-protocol",
		OneOf: []string{"http", "https", "h2c", "grpc", "grpcs"},
		About: "the protocol the app speaks",
		read:  into(trimmed, func(c *Config) *string { return &c.AppProtocol }),
	},
	{
		Name: "app-channel-address", Flag: "--app-channel-address",
		About: "the address the app listens on, if it is not 127.0.0.1",
		read:  into(trimmed, func(c *Config) *string { return &c.AppChannelAddress }),
	},
	{
		Name: "app-token-secret", Env: "APP_API_TOKEN",
		About: "name of a Secret; its key `token` is sent to the app with every call",
		read:  into(trimmed, func(c *Config) *string { return &c.AppTokenSecret }),
	},
	{
		Name: "api-token-secret", Env: "DAPR_API_TOKEN",
		About: "name of a Secret; the app must send its key `token` with every call",
		read:  into(trimmed, func(c *Config) *string { return &c.APITokenSecret }),
	},

	// The sidecar.
	{
		Name: "config", Flag: "--config",
		About: "the Configuration the sidecar uses",
		read:  into(trimmed, func(c *Config) *string { return &c.Configuration }),
	},
	{
		Name: "log-level", Default: "info", Flag: "--log-level",
		OneOf: []string{"debug", "info", "warn", "warning", "error", "fatal"},
		About: "the lowest level of log lines",
		read:  into(trimmed, func(c *Config) *string { return &c.LogLevel }),
	},
	{
		Name: "enable-metrics", Default: "true", Flag: "--enable-metrics",
		About: "serve Prometheus metrics",
		read:  into(truth, func(c *Config) *bool { return &c.EnableMetrics }),
	},
	{
		Name: "metrics-port", Default: "9090", Flag: "--metrics-port",
		About: "the port of the metrics server",
		read:  into(port, func(c *Config) *int32 { return &c.MetricsPort }),
	},
	{
		Name: "enable-debug", Default: "false",
		About: "run the sidecar in the debugger /dlv; the image must contain it",
		read:  into(truth, func(c *Config) *bool { return &c.EnableDebug }),
	},
	{
		Name: "debug-port", Default: "40000",
		About: "the port of the debugger",
		read:  into(port, func(c *Config) *int32 { return &c.DebugPort }),
	},
	{
		Name: "grpc-port", Default: "50001", Flag: "--dapr-grpc-port",
		About: "the port of the gRPC API",
		read:  into(port, func(c *Config) *int32 { return &c.GRPCPort }),
	},
	{
		Name: "internal-grpc-port", Default: "50002", Flag: "--dapr-internal-grpc-port",
		About: "the port for other sidecars",
		read:  into(port, func(c *Config) *int32 { return &c.InternalGRPCPort }),
	},
	{
		Name: "sidecar-listen-addresses", Default: "[::1],127.0.0.1", Flag: "--dapr-listen-addresses",
		About: "the addresses of the APIs, separated by commas",
		read:  into(trimmed, func(c *Config) *string { return &c.ListenAddresses }),
	},
	{
		Name:  "http-stream-request-body",
		About: "no effect: request bodies are always streamed",
	},
	{
		Name: "graceful-shutdown-seconds", Default: "-1", Flag: "--dapr-graceful-shutdown-seconds",
		About: "how many seconds a graceful shutdown may take; -1: the sidecar's default",
		read:  into(anyInt, func(c *Config) *int32 { return &c.GracefulShutdownSeconds }),
	},
	{
		Name: "placement-host-address", Flag: "--placement-host-address", blank: true,
		About: "the address of placement; empty: no actors; without the annotation: the control plane's placement",
		read:  into(maybe(trimmed), func(c *Config) **string { return &c.PlacementAddress }),
	},
	{
		Name:  "actors-placement-startup-timeout",
		About: "no effect: the sidecar connects to placement at once, and never waits for the scheduler to offer it",
	},
	{
		Name: "scheduler-host-address", Flag: "--scheduler-host-address", blank: true,
		About: "the address of the scheduler; empty: no scheduler; without the annotation: the control plane's scheduler",
		read:  into(maybe(trimmed), func(c *Config) **string { return &c.SchedulerAddress }),
	},
	{
		Name: "unix-domain-socket-path", Flag: "--unix-domain-socket", NeedsCluster: true,
		About: "a directory in the app's containers; the APIs listen on unix sockets there instead of ports",
		read:  into(dir, func(c *Config) *string { return &c.UnixDomainSocketPath }),
	},

	// The sidecar's container.
	{
		Name:  "sidecar-image",
		About: "the sidecar's image; the default is the control plane's image, which is for Linux, so a Windows pod without this annotation gets no sidecar",
		read:  into(trimmed, func(c *Config) *string { return &c.Image }),
	},
	{
		Name: "env", secret: true,
		About: "environment variables of the sidecar: NAME=VALUE,NAME=VALUE; values may contain commas",
		read:  into(variables, func(c *Config) *[]corev1.EnvVar { return &c.Env }),
	},
	{
		Name:  "env-from-secret",
		About: "environment variables of the sidecar from Secrets: NAME=SECRET:KEY,NAME=SECRET",
		read:  into(secretVariables, func(c *Config) *[]corev1.EnvVar { return &c.EnvFromSecret }),
	},
	{
		Name:  "volume-mounts",
		About: "volumes of the pod to mount read-only into the sidecar: VOLUME:/PATH,VOLUME:/PATH",
		read:  into(mounts(true), func(c *Config) *[]corev1.VolumeMount { return &c.VolumeMounts }),
	},
	{
		Name:  "volume-mounts-rw",
		About: "volumes of the pod to mount writable into the sidecar: VOLUME:/PATH,VOLUME:/PATH",
		read:  into(mounts(false), func(c *Config) *[]corev1.VolumeMount { return &c.VolumeMountsRW }),
	},
	{
		Name:  "sidecar-seccomp-profile-type",
		About: "RuntimeDefault or Unconfined; the default is the pod's profile, or RuntimeDefault if only the pod's containers have a profile",
		read:  into(seccomp, func(c *Config) *corev1.SeccompProfileType { return &c.SeccompProfile }),
	},
	{
		Name:  "sidecar-cpu-request",
		About: "the sidecar's CPU request, such as 100m; the default comes from the sidecar's limit, else the namespace's LimitRange, else the chart's 10m",
		read:  into(maybe(amount), func(c *Config) **resource.Quantity { return &c.CPURequest }),
	},
	{
		Name:  "sidecar-cpu-limit",
		About: "the sidecar's CPU limit",
		read:  into(maybe(amount), func(c *Config) **resource.Quantity { return &c.CPULimit }),
	},
	{
		Name:  "sidecar-memory-request",
		About: "the sidecar's memory request, such as 128Mi; the default comes from the sidecar's limit, else the namespace's LimitRange, else the chart's 64Mi",
		read:  into(maybe(amount), func(c *Config) **resource.Quantity { return &c.MemoryRequest }),
	},
	{
		Name:  "sidecar-memory-limit",
		About: "the sidecar's memory limit",
		read:  into(maybe(amount), func(c *Config) **resource.Quantity { return &c.MemoryLimit }),
	},
	{
		Name: "sidecar-liveness-probe-delay-seconds", Default: "180",
		About: "seconds before the first liveness probe",
		read:  into(natural, func(c *Config) *int32 { return &c.LivenessProbe.Delay }),
	},
	{
		Name: "sidecar-liveness-probe-timeout-seconds", Default: "3",
		About: "seconds a liveness probe may take",
		read:  into(positive, func(c *Config) *int32 { return &c.LivenessProbe.Timeout }),
	},
	{
		Name: "sidecar-liveness-probe-period-seconds", Default: "10",
		About: "seconds between liveness probes",
		read:  into(positive, func(c *Config) *int32 { return &c.LivenessProbe.Period }),
	},
	{
		Name: "sidecar-liveness-probe-threshold", Default: "5",
		About: "failed liveness probes in a row that restart the sidecar",
		read:  into(positive, func(c *Config) *int32 { return &c.LivenessProbe.Threshold }),
	},
	{
		Name: "sidecar-readiness-probe-delay-seconds", Default: "1",
		About: "seconds before the first readiness probe",
		read:  into(natural, func(c *Config) *int32 { return &c.ReadinessProbe.Delay }),
	},
	{
		Name: "sidecar-readiness-probe-timeout-seconds", Default: "1",
		About: "seconds a readiness probe may take",
		read:  into(positive, func(c *Config) *int32 { return &c.ReadinessProbe.Timeout }),
	},
	{
		Name: "sidecar-readiness-probe-period-seconds", Default: "1",
		About: "seconds between readiness probes",
		read:  into(positive, func(c *Config) *int32 { return &c.ReadinessProbe.Period }),
	},
	{
		Name: "sidecar-readiness-probe-threshold", Default: "5",
		About: "failed readiness probes in a row that make the pod not ready",
		read:  into(positive, func(c *Config) *int32 { return &c.ReadinessProbe.Threshold }),
	},

	// Pluggable components, which run in their own containers.
	{
		Name:  "pluggable-components",
		About: "the containers of the pod that serve components over unix sockets, separated by commas",
		read:  into(list, func(c *Config) *[]string { return &c.PluggableComponents }),
	},
	{
		Name: "pluggable-components-sockets-folder", Default: "/tmp/dapr-components-sockets", Env: "DAPR_COMPONENTS_SOCKETS_FOLDER",
		About: "the directory of these sockets",
		read:  into(dir, func(c *Config) *string { return &c.ComponentsSocketsFolder }),
	},
	{
		Name: "inject-pluggable-components", Default: "false",
		About: "add the containers that the app's Components declare in their component-container annotation",
		read:  into(truth, func(c *Config) *bool { return &c.InjectPluggableComponents }),
	},
	{
		Name:  "component-container",
		About: "on a Component: the container that serves it, as JSON",
	},

	// Annotations that the operator and sentry read.
	{
		Name:  "sidecar-svc-annotations",
		About: "annotations for the app's Service: KEY=VALUE,KEY=VALUE",
	},
	{
		Name:  "control-plane",
		About: "on pods of the control plane: the name of the service",
	},
})
