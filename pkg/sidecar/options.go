package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/logoutput"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// Modes of a sidecar.
const (
	ModeStandalone = "standalone"
	ModeKubernetes = "kubernetes"
)

// LookupEnv reads one environment variable, as os.LookupEnv does.
type LookupEnv func(name string) (string, bool)

func (l LookupEnv) get(name string) string {
	v, _ := l(name)
	return v
}

// Options are the flags and environment variables of a sidecar. ParseOptions
// sets the defaults.
type Options struct {
	// Values are the options that package sidecaroption defines.
	sidecaroption.Values

	AppID string
	// Mode is ModeStandalone or ModeKubernetes.
	Mode string
	// Namespace is the namespace of the app; empty outside pods.
	Namespace string

	// AppPort is 0 when the app takes no calls.
	AppPort           int
	AppProtocol       string // http, https, h2c, grpc, grpcs
	AppChannelAddress string
	AppAPIToken       string

	HTTPPort        int
	GRPCPort        int
	ListenAddresses []string
	InternalPort    int // 0 picks a free one
	InternalAddress string
	// InProject says that Namespace is that of an isolated project, which no file can name. dapr run sets it.
	InProject bool
	// SharedMetrics exempts the metrics from SameUserOnly, because a scraper usually runs as a user of its own.
	SharedMetrics bool
	// SameUserOnly refuses the machine's other users, and the sidecars of other machines. dapr run
	// sets it, by the environment variable DAPR_SAME_USER_ONLY.
	SameUserOnly      bool
	PublicPort        int // 0 means no public server
	PublicAddress     string
	MetricsPort       int
	MetricsAddress    string
	EnableMetrics     bool
	ProfilePort       int
	UnixDomainSocket  string // directory; when set, the API listens there and not on ports
	APIToken          string
	DisableH2C        bool
	EnableAPILogging  *bool // nil: the Configuration decides
	ResourcesPaths    []string
	ConfigPaths       []string
	StrictComponents  bool
	GracefulShutdown  time.Duration
	AppHealthInterval time.Duration
	AppHealthTimeout  time.Duration
	// SecretRefresh is how often the secrets of open resources are read again. At 0 it depends on the
	// store, and below 0 they are never read again.
	SecretRefresh time.Duration
	// ComponentSockets is the directory with the sockets of pluggable components, from
	// DAPR_COMPONENTS_SOCKETS_FOLDER. Empty means /tmp/dapr-components-sockets.
	ComponentSockets string

	// RemotePort serves the HTTP API on every address, to callers that have RemoteToken in place of APIToken. So the app
	// can use the API on loopback without a token, while a container publishes it. 0 means no such port.
	RemotePort  int
	RemoteToken string

	// DisableDirect makes calls from and to other sidecars use only gRPC.
	DisableDirect bool

	// EnableMTLS secures calls between sidecars with certificates. It needs
	// SentryAddress and TrustAnchors.
	EnableMTLS    bool
	SentryAddress string
	// TrustAnchors are the PEM root certificates from DAPR_TRUST_ANCHORS.
	TrustAnchors string
	// ControlPlaneAddress is the address of the operator in Kubernetes.
	ControlPlaneAddress                            string
	ControlPlaneTrustDomain, ControlPlaneNamespace string

	// PlacementAddresses and SchedulerAddresses are the HOST:PORT of the replicas of these services.
	PlacementAddresses, SchedulerAddresses []string
	// SchedulerStreams is the number of streams on which each scheduler sends firings.
	SchedulerStreams int
	// LocalService is the directory of the local service, which has placement and the scheduler unless a flag
	// names them or turns them off. LocalStarter is where "dapr run" starts that service on request. It sets
	// both, by environment variables.
	LocalService, LocalStarter string

	// Network has no flag. It is nil except in a simulation.
	Network Network

	LogLevel slog.Level
	LogFile  string // empty for the standard output

	// PreStopSocket is where the sidecar waits for its preStop hook, or empty. The injector sets it, by an environment variable.
	PreStopSocket string

	// Wait, PreStop, Version and BuildInfo do one thing and end the process.
	Wait, PreStop, Version, BuildInfo bool

	// Warnings concern deprecated flags, and flags whose feature is not
	// available yet.
	Warnings []string

	logs logoutput.Flags
	// transfer makes a transfer sidecar.
	transfer bool
	// memoryLimit is how many bytes the sidecar may use, or 0 if that is unknown.
	memoryLimit int64
	// processors is nil unless the sidecar chooses its number of processors.
	processors *processorGovernor
	// workerPings is the interval of pings to workflow workers, or 0 for the default.
	workerPings time.Duration
	// takenPortFile, if not empty, is a file that exists while another program has the app's port.
	takenPortFile string
	// restartCheck says how restarts of the app are noticed.
	restartCheck     app.RestartCheck
	metricsPortGiven bool
	// graceIsDefault means that the user has not chosen GracefulShutdown.
	graceIsDefault bool
	// placementOff and schedulerOff mean that the flag was given without an address.
	placementOff, schedulerOff bool
}

// messageLimit is MaxBodySize for a single message, in bytes. Without a limit
// it is the largest possible size.
func (o *Options) messageLimit() int {
	if o.MaxBodySize < 0 {
		return math.MaxInt32
	}
	return int(min(o.MaxBodySize, math.MaxInt32))
}

// sockets says where pluggable components are.
func (o *Options) sockets() *resource.Sockets {
	return &resource.Sockets{
		Folder: cmp.Or(o.ComponentSockets, "/tmp/dapr-components-sockets"), Chosen: o.ComponentSockets != "", MaxMessage: o.messageLimit(),
	}
}

// notAvailableEnv lists environment variables of Dapr whose feature is not available yet. They
// are accepted with a warning.
var notAvailableEnv = []string{"SENTRY_LOCAL_IDENTITY", "DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK"}

// UsageError means an invalid command line. The exit code is 2.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

// port is a flag for a TCP port. Dapr's tools also write no port as an empty
// value, 0 or -1.
type port int

func (p *port) String() string { return strconv.Itoa(int(*p)) }
func (*port) Type() string     { return "port" }

func (p *port) Set(s string) error {
	if s == "" {
		s = "0"
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < -1 || n > 65535 {
		return errors.New("must be a port number from 1 to 65535")
	}
	*p = port(max(n, 0))
	return nil
}

// ParseOptions reads the command line and the environment. An error names the
// flag, its value and the fix.
func ParseOptions(args []string, env LookupEnv) (*Options, error) {
	o := &Options{
		Namespace:        env.get("NAMESPACE"),
		APIToken:         env.get("DAPR_API_TOKEN"),
		AppAPIToken:      env.get("APP_API_TOKEN"),
		RemoteToken:      env.get("DAPR_REMOTE_API_TOKEN"),
		DisableH2C:       truthy(env.get("DAPR_HTTP_DISABLE_H2C")),
		ComponentSockets: env.get("DAPR_COMPONENTS_SOCKETS_FOLDER"),
		SameUserOnly:     truthy(env.get("DAPR_SAME_USER_ONLY")),
		SharedMetrics:    truthy(env.get("DAPR_SHARED_METRICS")),
		InProject:        truthy(env.get("DAPR_ISOLATED_PROJECT")),

		TrustAnchors: env.get("DAPR_TRUST_ANCHORS"),
	}
	httpPort, grpcPort, profilePort, metricsPort := port(3500), port(50001), port(7777), port(9090)
	var appPort, internalPort, publicPort, remotePort port
	var componentsPath, logLevel, listenAddresses string
	var graceSeconds int
	var strict bool

	f := pflag.NewFlagSet("daprd", pflag.ContinueOnError)
	f.Usage = func() {} // Main prints it
	f.SortFlags = true
	o.Define(f)
	f.StringVar(&o.AppID, "app-id", "", "ID of the app (required)")
	f.StringVar(&o.Mode, "mode", ModeStandalone, "standalone or kubernetes")
	f.Var(&appPort, "app-port", "port that the app listens on; without one, the app receives no calls")
	f.StringVar(&o.AppProtocol, "app-protocol", "http", "protocol of the app: grpc, grpcs, http, https, h2c")
	f.StringVar(&o.AppChannelAddress, "app-channel-address", "127.0.0.1", "address that the app listens on")
	f.Var(&httpPort, "dapr-http-port", "port of the HTTP API")
	f.Var(&grpcPort, "dapr-grpc-port", "port of the gRPC API")
	f.Var(&internalPort, "dapr-internal-grpc-port", "port for calls from other sidecars; the default is a free port")
	f.StringVar(&o.InternalAddress, "dapr-internal-grpc-listen-address", "", "address for calls from other sidecars; the default is every address")
	f.BoolVar(&o.DisableDirect, "disable-direct-connections", truthy(env.get("DAPR_DISABLE_DIRECT_CONNECTIONS")), "use only gRPC for calls from and to other sidecars")
	f.Var(&publicPort, "dapr-public-port", "port for health checks and metadata without authentication; off by default")
	f.StringVar(&o.PublicAddress, "dapr-public-listen-address", "", "address of the public port; the default is every address")
	f.Var(&remotePort, "dapr-remote-http-port", "second port of the HTTP API, on every address, which requires the token in DAPR_REMOTE_API_TOKEN; off by default")
	f.StringVar(&listenAddresses, "dapr-listen-addresses", "", "addresses of the HTTP and gRPC APIs, separated by commas; the default is every address")
	f.Var(&profilePort, "profile-port", "port of the profiling server")
	f.StringVar(&o.UnixDomainSocket, "unix-domain-socket", "", "directory for unix domain sockets, which replace the ports of the HTTP and gRPC APIs")
	spelling.PathsVar(f, &o.ResourcesPaths, "resources-path", "directory with YAML files of resources; can be repeated")
	f.StringVar(&componentsPath, "components-path", "", "deprecated: use --resources-path")
	spelling.PathsVar(f, &o.ConfigPaths, "config", "Configuration file; can be repeated, and later files override earlier ones")
	f.BoolVar(&strict, "strict-components", false, "exit if a component cannot be opened at startup, instead of retrying (default in Kubernetes)")
	f.IntVar(&graceSeconds, "dapr-graceful-shutdown-seconds", 5, "seconds that running calls may take to finish at shutdown")
	f.StringVar(&logLevel, "log-level", "info", "debug, info, warn, error or fatal")
	o.logs.Define(f)
	f.BoolVar(&o.EnableMetrics, "enable-metrics", true, "serve Prometheus metrics")
	f.Var(&metricsPort, "metrics-port", "port of the metrics server")
	f.StringVar(&o.MetricsAddress, "metrics-listen-address", "0.0.0.0", "address of the metrics server")
	f.BoolVar(&o.Wait, "wait", false, "wait until the sidecar on the HTTP port is ready for calls, then exit")
	f.BoolVar(&o.PreStop, podapi.PreStopFlag, false, "tell the sidecar in this container that its pod is terminating, then exit; for the preStop hook that the injector adds")
	f.BoolVar(&o.transfer, stateapi.ModeFlag, false, "run nothing of the app, and only serve dapr state export and import, which set this flag")
	f.BoolVar(&o.Version, "version", false, "print the version")
	f.BoolVar(&o.BuildInfo, "build-info", false, "print version and commit")

	f.BoolVar(&o.EnableMTLS, "enable-mtls", false, "secure calls between sidecars with certificates (mTLS)")
	f.StringVar(&o.SentryAddress, "sentry-address", "", "address of the certificate authority")
	f.StringVar(&o.ControlPlaneAddress, "control-plane-address", "", "address of the operator in Kubernetes")
	f.StringVar(&o.ControlPlaneTrustDomain, "control-plane-trust-domain", envOr(env, "DAPR_CONTROLPLANE_TRUST_DOMAIN", "localhost"), "trust domain of the control plane")
	f.StringVar(&o.ControlPlaneNamespace, "control-plane-namespace", envOr(env, "DAPR_CONTROLPLANE_NAMESPACE", "default"), "namespace of the control plane")

	f.DurationVar(&o.SecretRefresh, secretRefreshFlag, 0, "how often the secrets of components are read again; 0s means never; the default depends on the secret store")
	f.Duration("hot-reload-reconcile-interval", 0, "no effect: the sidecar compares all resources after each change, and whenever it connects to the operator")

	services := o.addServiceFlags(f)

	ignored, err := spelling.ParseFlags(f, args)
	if err != nil {
		if errors.Is(err, pflag.ErrHelp) {
			return nil, &helpRequest{usage: f.FlagUsages()}
		}
		return nil, usageError(f, err)
	}
	o.Warnings = append(o.Warnings, ignored...)
	given := f.Changed

	o.AppPort, o.HTTPPort, o.GRPCPort = int(appPort), int(httpPort), int(grpcPort)
	o.InternalPort, o.PublicPort = int(internalPort), int(publicPort)
	o.RemotePort = int(remotePort)
	o.ProfilePort, o.MetricsPort, o.metricsPortGiven = int(profilePort), int(metricsPort), given("metrics-port")
	o.InternalAddress = strings.Trim(o.InternalAddress, "[]")
	o.MetricsAddress = strings.Trim(o.MetricsAddress, "[]")
	if o.BindingOptionsTimeout <= 0 {
		o.BindingOptionsTimeout = sidecaroption.DefaultBindingOptionsTimeout
	}
	o.GracefulShutdown = time.Duration(graceSeconds) * time.Second
	o.graceIsDefault = graceSeconds < 0 || !given("dapr-graceful-shutdown-seconds")
	if graceSeconds < 0 {
		o.GracefulShutdown = 5 * time.Second
	}
	o.AppHealthInterval = time.Duration(cmp.Or(o.AppHealthIntervalSeconds, defaults.AppHealthIntervalSeconds)) * time.Second
	o.AppHealthThreshold = cmp.Or(o.AppHealthThreshold, defaults.AppHealthThreshold)
	o.AppHealthTimeout = time.Duration(cmp.Or(o.AppHealthTimeoutMillis, defaults.AppHealthTimeoutMillis)) * time.Millisecond
	for _, host := range spelling.List(listenAddresses) {
		o.ListenAddresses = append(o.ListenAddresses, strings.Trim(host, "[]"))
	}
	if given(sidecaroption.APILogging) {
		o.EnableAPILogging = &o.APILogging
	}
	o.StrictComponents = strict
	if !given("strict-components") {
		o.StrictComponents = o.Mode == ModeKubernetes
	}
	o.deprecated(given, componentsPath)
	o.readServices(services, given, env)
	o.readWorkerPings(env)
	if err := o.readRestartCheck(env); err != nil {
		return nil, err
	}
	o.LogFile = o.logs.File
	o.Warnings = append(o.Warnings, o.logs.Warnings()...)
	if o.AppHealthCheck && o.AppPort == 0 {
		o.AppHealthCheck = false
		o.Warnings = append(o.Warnings, "flag --enable-app-health-check has no effect without --app-port, the port of the app to check")
	}
	if o.RemotePort != 0 && o.RemoteToken == "" {
		o.RemotePort = 0
		o.Warnings = append(o.Warnings, "flag --dapr-remote-http-port has no effect without DAPR_REMOTE_API_TOKEN, the token that callers of this port need")
	}
	for _, name := range notAvailableEnv {
		if env.get(name) != "" {
			o.Warnings = append(o.Warnings, fmt.Sprintf("environment variable %s has no effect: the feature is not available yet", name))
		}
	}

	if err := o.readSecretRefresh(f, env); err != nil {
		return nil, err
	}
	if o.LogLevel, err = telemetry.ParseLevel(logLevel); err != nil {
		return nil, &UsageError{"--log-level: " + err.Error()}
	}
	o.takenPortFile = env.get("DAPR_APP_PORT_TAKEN_FILE")
	o.PreStopSocket = env.get(podapi.PreStopVariable)
	if o.Version || o.BuildInfo || o.Wait || o.PreStop {
		return o, nil
	}
	if o.transfer {
		if err := o.limitToTransfer(); err != nil {
			return nil, err
		}
	}
	return o, o.validate()
}

const secretRefreshFlag = "secret-refresh-interval"

// readSecretRefresh completes SecretRefresh. Its variable is for "dapr run" and for pods, which do not pass the flag.
func (o *Options) readSecretRefresh(f *pflag.FlagSet, env LookupEnv) error {
	const variable = "DAPR_SECRET_REFRESH_INTERVAL"
	if text := env.get(variable); text != "" && !f.Changed(secretRefreshFlag) {
		if err := f.Set(secretRefreshFlag, spelling.GoDuration(text)); err != nil {
			return &UsageError{fmt.Sprintf("environment variable %s: %q is not a duration such as 30s or 1h", variable, text)}
		}
	}
	if f.Changed(secretRefreshFlag) && o.SecretRefresh == 0 {
		o.SecretRefresh = -1
	}
	return nil
}

// readRestartCheck sets restartCheck. By default, the app of a pod is not probed, because it restarts with the same image.
func (o *Options) readRestartCheck(env LookupEnv) (err error) {
	const variable = "DAPR_APP_RESTART_CHECK"
	usual := app.CheckPort
	if o.Mode == ModeKubernetes {
		usual = app.CheckCalls
	}
	if o.restartCheck, err = app.ParseRestartCheck(envOr(env, variable, string(usual))); err != nil {
		return &UsageError{fmt.Sprintf("environment variable %s: %v", variable, err)}
	}
	return nil
}

// readWorkerPings only warns of a wrong value, because released versions have started with any.
func (o *Options) readWorkerPings(env LookupEnv) {
	const variable = "DAPR_WORKFLOW_HEALTH_PING_INTERVAL"
	text := env.get(variable)
	if interval, err := time.ParseDuration(text); err == nil && interval >= time.Millisecond {
		o.workerPings = interval
	} else if text != "" {
		o.Warnings = append(o.Warnings, fmt.Sprintf("environment variable %s=%q has no effect: use a duration of at least 1ms, such as 30s", variable, text))
	}
}

func (o *Options) deprecated(given func(string) bool, componentsPath string) {
	warn := func(old, instead string) {
		o.Warnings = append(o.Warnings, fmt.Sprintf("flag --%s is deprecated: use %s", old, instead))
	}
	if given("components-path") {
		warn("components-path", "--resources-path")
		if len(o.ResourcesPaths) == 0 && componentsPath != "" {
			o.ResourcesPaths = []string{componentsPath}
		}
	}
	if given("app-ssl") {
		warn("app-ssl", "--app-protocol https or grpcs")
		if o.AppSSL && (o.AppProtocol == "http" || o.AppProtocol == "grpc") {
			o.AppProtocol += "s"
		}
	}
	if given("dapr-http-max-request-size") {
		warn("dapr-http-max-request-size", "--max-body-size")
		if !given("max-body-size") {
			o.MaxBodySize = int64(o.MaxRequestMB) << 20
		}
	}
	if given("dapr-http-read-buffer-size") {
		warn("dapr-http-read-buffer-size", "--read-buffer-size")
		if !given("read-buffer-size") {
			o.ReadBufferSize = int64(o.ReadBufferKB) << 10
		}
	}
}

// validate returns an error for the first invalid flag.
func (o *Options) validate() error {
	fail := func(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }
	if o.AppID == "" {
		return fail("--app-id is missing: give the app an id, such as --app-id orders")
	}
	if err := security.CheckAppID(o.AppID); err != nil {
		return fail("--app-id %q %v", o.AppID, err)
	}
	if o.Mode != ModeStandalone && o.Mode != ModeKubernetes {
		return fail("--mode %q is not known: use standalone or kubernetes", o.Mode)
	}
	protocols := []string{"grpc", "grpcs", "http", "https", "h2c"}
	o.AppProtocol = strings.ToLower(o.AppProtocol)
	if !slices.Contains(protocols, o.AppProtocol) {
		return fail("--app-protocol %q is not known: use %s", o.AppProtocol, strings.Join(protocols, ", "))
	}
	if o.MaxBodySize == 0 {
		return fail("--max-body-size 0 would refuse every body: use a size such as 4Mi, or -1 for no limit")
	}
	if o.ReadBufferSize <= 0 {
		return fail("--read-buffer-size %d must be above zero, such as 4Ki", o.ReadBufferSize)
	}
	switch {
	case o.Mode == ModeKubernetes && o.ControlPlaneAddress == "":
		return fail("--mode kubernetes needs --control-plane-address: the address of the operator, such as dapr-api.dapr-system.svc.cluster.local:443")
	case o.needsIdentity() && o.SentryAddress == "":
		return fail("%s needs --sentry-address: the address of the certificate authority, such as localhost:50001", o.identityFlag())
	case o.needsIdentity() && o.TrustAnchors == "":
		return fail("%s needs the environment variable DAPR_TRUST_ANCHORS: the PEM root certificates to trust", o.identityFlag())
	}
	if err := o.validateHealth(fail); err != nil || o.UnixDomainSocket != "" {
		return err
	}
	return o.validatePorts(fail)
}

// needsIdentity reports whether the sidecar needs a certificate: for other sidecars or for the
// operator.
func (o *Options) needsIdentity() bool { return o.EnableMTLS || o.Mode == ModeKubernetes }

// identityFlag returns the flag that makes a certificate necessary.
func (o *Options) identityFlag() string {
	if o.EnableMTLS {
		return "--enable-mtls"
	}
	return "--mode kubernetes"
}

func (o *Options) validateHealth(fail func(string, ...any) error) error {
	if o.AppHealthCheck {
		switch {
		case o.AppHealthInterval <= 0:
			return fail("--app-health-probe-interval %d must be at least 1 second", int(o.AppHealthInterval/time.Second))
		case o.AppHealthTimeout <= 0 || o.AppHealthTimeout >= o.AppHealthInterval:
			return fail("--app-health-probe-timeout %d ms must be above zero and below the interval of %d ms", o.AppHealthTimeout.Milliseconds(), o.AppHealthInterval.Milliseconds())
		case o.AppHealthThreshold < 1:
			return fail("--app-health-threshold %d must be at least 1", o.AppHealthThreshold)
		}
	}
	return nil
}

// validatePorts returns an error if two flags have the same port.
func (o *Options) validatePorts(fail func(string, ...any) error) error {
	ports := map[int]string{}
	for _, p := range []struct {
		flag string
		port int
	}{
		{"app-port", o.AppPort}, {"dapr-http-port", o.HTTPPort}, {"dapr-grpc-port", o.GRPCPort},
		{"dapr-internal-grpc-port", o.InternalPort}, {"dapr-public-port", o.PublicPort}, {"dapr-remote-http-port", o.RemotePort},
	} {
		if p.port == 0 {
			continue
		}
		if other, taken := ports[p.port]; taken {
			return fail("--%s and --%s are both %d: give each its own port", other, p.flag, p.port)
		}
		ports[p.port] = p.flag
	}
	return nil
}

func usageError(f *pflag.FlagSet, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		var names []string
		f.VisitAll(func(fl *pflag.Flag) { names = append(names, fl.Name) })
		name, given := unknown.GetSpecifiedName(), "--"+unknown.GetSpecifiedName()
		if short := unknown.GetSpecifiedShortnames(); short != "" {
			name, given = short, "-"+short
		}
		if n := nearest.Name(name, names); n != "" {
			return &UsageError{fmt.Sprintf("unknown flag %s; did you mean --%s?", given, n)}
		}
		return &UsageError{fmt.Sprintf("unknown flag %s; run daprd --help for the flags", given)}
	}
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return &UsageError{err.Error()}
	}
	return &UsageError{fmt.Sprintf("--%s %q: %v", invalid.GetFlag().Name, invalid.GetValue(), errors.Unwrap(invalid))}
}

type helpRequest struct{ usage string }

func (*helpRequest) Error() string { return "help requested" }

func envOr(env LookupEnv, name, otherwise string) string {
	if v := env.get(name); v != "" {
		return v
	}
	return otherwise
}

func truthy(s string) bool {
	switch strings.ToLower(s) {
	case "1", "true", "t", "yes", "y", "on":
		return true
	}
	return false
}
