package sidecaroption

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

// Values are the options as daprd has parsed them. The table says what each one means.
type Values struct {
	AppSSL                    bool
	AppMaxConcurrency         int // below 1 there is no limit
	AppHealthCheck            bool
	AppHealthPath             string
	AppHealthIntervalSeconds  int
	AppHealthTimeoutMillis    int
	AppHealthThreshold        int
	LogAsJSON                 bool
	APILogging                bool
	EnableProfiling           bool
	AllowedOrigins            string
	MaxRequestMB              int
	MaxBodySize               int64 // bytes; -1 means no limit
	ReadBufferKB              int
	ReadBufferSize            int64         // bytes
	BlockShutdown             time.Duration // 0 means not at all
	DisableBuiltinSecretStore bool
	DisableInitEndpoints      []string
	BindingOptionsTimeout     time.Duration
	JWTAudiences              []string
	DisseminateTimeout        time.Duration
	WakeOnCall                bool
	WakeTimeout               time.Duration
}

// These are the flags whose Texts other programs than daprd read or change.
const (
	AppHealthCheck  = "enable-app-health-check"
	AppHealthPath   = "app-health-check-path"
	APILogging      = "enable-api-logging"
	EnableProfiling = "enable-profiling"
	BlockShutdown   = "dapr-block-shutdown-duration"
	WakeOnCall      = "wake-on-call"
)

// These defaults also replace a value that is out of range.
const (
	DefaultBindingOptionsTimeout = 3 * time.Second
	DefaultDisseminateTimeout    = 30 * time.Second
	// DefaultWakeTimeout is enough for a pod to start, and for the DNS of a cluster to forget that the app had none.
	DefaultWakeTimeout = time.Minute
)

// table returns all options. A new one needs only Flag, Value, In and Help.
func (v *Values) table() []Option {
	return []Option{{
		Flag: "app-ssl", Value: toggle(&v.AppSSL), In: Pod | Compose | Annotate, After: "app-protocol",
		Help:    "deprecated: use --app-protocol https or grpcs",
		PodHelp: "the app speaks TLS (deprecated: app-protocol https or grpcs)",
	}, {
		Flag: "app-max-concurrency", Value: number(&v.AppMaxConcurrency, -1), In: Everywhere, RunDefault: "-1",
		Help:    "maximum number of concurrent calls to the app; -1 means no limit",
		PodHelp: "the maximum number of concurrent calls to the app; -1: no limit",
	}, {
		Flag: AppHealthCheck, Value: toggle(&v.AppHealthCheck), In: Everywhere &^ Annotate, After: "api-token-secret",
		Help:    "check the health of the app, and send it no calls while it is unhealthy",
		PodHelp: "probe the app, and stop calls while it is unhealthy",
	}, {
		Flag: AppHealthPath, Value: text(&v.AppHealthPath, "/healthz"), In: Everywhere &^ Annotate, Needs: AppHealthCheck,
		Help:    "path of the health check, for HTTP apps",
		PodHelp: "the path of the probe, for HTTP apps",
		RunHelp: "path of the health check of HTTP apps",
	}, {
		Flag: "app-health-probe-interval", Value: count(&v.AppHealthIntervalSeconds, defaults.AppHealthIntervalSeconds), In: Everywhere &^ Annotate, Needs: AppHealthCheck,
		Help:    "seconds between health checks",
		PodHelp: "seconds between probes of the app",
	}, {
		Flag: "app-health-probe-timeout", Value: count(&v.AppHealthTimeoutMillis, defaults.AppHealthTimeoutMillis), In: Everywhere &^ Annotate, Needs: AppHealthCheck,
		Help:    "milliseconds that a health check may take; must be less than the interval",
		PodHelp: "milliseconds that a probe of the app may take",
		RunHelp: "timeout of a health check in milliseconds",
	}, {
		Flag: "app-health-threshold", Value: count(&v.AppHealthThreshold, defaults.AppHealthThreshold), In: Everywhere &^ Annotate, Needs: AppHealthCheck,
		Help:    "number of health checks in a row that must fail before the app is unhealthy",
		PodHelp: "failed probes in a row that make the app unhealthy",
		RunHelp: "failed health checks in a row until the app is unhealthy",
	}, {
		Flag: "log-as-json", Value: toggle(&v.LogAsJSON), In: Pod | Compose | Annotate, After: "log-level",
		Help:    "write logs as JSON",
		PodHelp: "log as JSON",
	}, {
		Flag: APILogging, Value: toggle(&v.APILogging), In: Everywhere, Overrides: true,
		Help:    "log every API call; the default comes from the Configuration",
		PodHelp: "log every API call; without the annotation the Configuration decides",
		RunHelp: "log every call to the sidecar's APIs",
	}, {
		Flag: EnableProfiling, Value: toggle(&v.EnableProfiling), In: Everywhere &^ Annotate,
		Help:    "serve profiles for pprof on the profiling port",
		PodHelp: "serve Go profiles",
		RunHelp: "serve profiles (pprof) of the sidecar",
	}, {
		Flag: "allowed-origins", Value: text(&v.AllowedOrigins, ""), In: Run,
		Help:    "origins whose web pages may call the API (CORS), separated by commas; * means all",
		RunHelp: "websites that may call the sidecar from a browser, separated by commas, such as http://localhost:8080",
	}, {
		Flag: "dapr-http-max-request-size", Value: number(&v.MaxRequestMB, defaults.MaxBodySize>>20), In: Pod | Compose, After: "sidecar-listen-addresses",
		Help:    "deprecated: use --max-body-size (this flag is in MB)",
		PodHelp: "the largest request body, in MB (deprecated: max-body-size)",
	}, {
		Flag: "max-body-size", Value: size(&v.MaxBodySize, defaults.MaxBodySize), In: Everywhere &^ Annotate, RunDefault: defaults.MaxBodySizeText(),
		Help:    "largest request body, such as 4Mi",
		PodHelp: "the largest request body, such as 16Mi",
		RunHelp: "maximum size of a request body",
	}, {
		Flag: "dapr-http-read-buffer-size", Value: number(&v.ReadBufferKB, 4), In: Pod | Compose,
		Help:    "deprecated: use --read-buffer-size (this flag is in KB)",
		PodHelp: "the largest request header, in KB (deprecated: read-buffer-size)",
	}, {
		Flag: "read-buffer-size", Value: size(&v.ReadBufferSize, 4<<10), In: Everywhere &^ Annotate, RunDefault: "4Ki",
		Help:    "largest request header, such as 4Ki",
		PodHelp: "the largest request header, such as 8Ki",
		RunHelp: "maximum size of the request headers",
	}, {
		Flag: BlockShutdown, Value: duration(&v.BlockShutdown, 0), In: Pod | Compose, After: "graceful-shutdown-seconds",
		Help:    "continue to serve for this time after a signal, or until the app is unhealthy",
		PodHelp: "after the signal to stop, serve for this time or until the app is unhealthy",
	}, {
		Flag: "disable-builtin-k8s-secret-store", Value: toggle(&v.DisableBuiltinSecretStore), In: Pod | Compose | Annotate,
		Help:    "do not add the secret store named kubernetes",
		PodHelp: "do not create the secret store `kubernetes`",
	}, {
		Flag: "disable-init-endpoints", Value: list(&v.DisableInitEndpoints), In: Pod | Compose,
		Help:    "endpoints of the app that the sidecar does not call at startup: subscribe, config",
		PodHelp: "endpoints that the sidecar does not call at the start: `config`, `subscribe`",
	}, {
		Flag: "app-binding-options-timeout", Value: duration(&v.BindingOptionsTimeout, DefaultBindingOptionsTimeout), In: Pod | Compose,
		Help: "how long the app may take to report which bindings it handles",
	}, {
		Flag: "sentry-request-jwt-audiences", Value: list(&v.JWTAudiences), In: Pod,
		Help:    "audiences of the JWTs that the certificate authority issues",
		PodHelp: "request JWTs for these audiences, separated by commas",
	}, {
		Flag: "actors-disseminate-timeout", Value: duration(&v.DisseminateTimeout, DefaultDisseminateTimeout), In: Pod | Compose, After: "placement-host-address",
		Help:    "how long placement may take to move actors",
		PodHelp: "how long new placement tables may take to reach all sidecars",
	}, {
		Flag: WakeOnCall, Value: toggle(&v.WakeOnCall), In: Pod, After: "scheduler-host-address",
		Help:    "invocations and actor calls wake this app when it is scaled to zero",
		PodHelp: "invocations and actor calls wake this app when it is scaled to zero; the app must have run once with this annotation",
	}, {
		Flag: "wake-timeout", Value: duration(&v.WakeTimeout, DefaultWakeTimeout), In: Pod | Compose,
		Help:    "how long a call waits for an app that is scaled to zero to wake; with 0, the call fails without waking the app",
		PodHelp: "how long a call from this app waits for an app that is scaled to zero to wake; with 0, the call fails without waking the app",
	}}
}
