package inject

import (
	"fmt"
	"strings"
)

// Ports of the sidecar that cannot be changed.
const (
	httpPort   = 3500
	publicPort = 3501
)

// placementService is the only actors service that has its own flag.
const placementService = "placement"

// arguments builds a command line. A flag and its value are separate arguments, because
// other tools expect that.
type arguments []string

func (a *arguments) flag(name string) { *a = append(*a, name) }

func (a *arguments) value(name string, v any) { *a = append(*a, name, fmt.Sprint(v)) }

// text adds a flag unless its value is empty.
func (a *arguments) text(name, v string) {
	if v != "" {
		a.value(name, v)
	}
}

func (a *arguments) when(on bool, name string) {
	if on {
		a.flag(name)
	}
}

// args returns the sidecar's flags.
func (c *Config) args(s *Settings) []string {
	var a arguments
	a.value("--dapr-http-port", httpPort)
	a.value("--dapr-grpc-port", c.GRPCPort)
	a.value("--dapr-internal-grpc-port", c.InternalGRPCPort)
	a.value("--dapr-listen-addresses", c.ListenAddresses)
	a.value("--dapr-public-port", publicPort)
	a.value("--app-id", c.AppID)
	a.value("--app-protocol", c.AppProtocol)
	a.value("--log-level", c.LogLevel)
	a.value("--dapr-graceful-shutdown-seconds", c.GracefulShutdownSeconds)
	a.value("--mode", "kubernetes")
	a.value("--control-plane-address", s.service("dapr-api", 443))
	a.value("--sentry-address", s.sentryAddress())
	if c.AppPort > 0 {
		a.value("--app-port", c.AppPort)
	}
	if c.EnableMetrics {
		a.flag("--enable-metrics")
		a.value("--metrics-port", c.MetricsPort)
	} else {
		a.flag("--enable-metrics=false")
	}
	a.text("--config", c.Configuration)
	a.text("--app-channel-address", c.AppChannelAddress)
	c.actorArgs(&a, s)
	a.when(s.MTLS, "--enable-mtls")
	a.options(c.Options)
	if c.UnixDomainSocketPath != "" {
		a.value("--unix-domain-socket", socketDir)
	}
	a.text("--scheduler-host-address", c.schedulerAddress(s))
	return a
}

// actorArgs adds the addresses of the services for actors and reminders.
func (c *Config) actorArgs(a *arguments, s *Settings) {
	switch {
	case c.PlacementAddress != nil:
		a.text("--placement-host-address", *c.PlacementAddress)
	case s.ActorsService == "" || s.ActorsAddress == "":
	case s.ActorsService == placementService:
		a.value("--placement-host-address", s.address(s.ActorsAddress))
	default:
		a.value("--actors-service", s.ActorsService+":"+s.address(s.ActorsAddress))
	}
	if s.RemindersService != "" && s.RemindersAddress != "" {
		a.value("--reminders-service", s.RemindersService+":"+s.address(s.RemindersAddress))
	}
}

func (c *Config) schedulerAddress(s *Settings) string {
	switch {
	case c.SchedulerAddress != nil:
		return *c.SchedulerAddress
	case s.Scheduler:
		return s.service("dapr-scheduler-server-a", 443)
	}
	return ""
}

// host returns the full DNS name of a control plane service.
func (s *Settings) host(name string) string {
	return fmt.Sprintf("%s.%s.svc.%s", name, s.Namespace, s.ClusterDomain)
}

func (s *Settings) service(name string, port int) string {
	return fmt.Sprintf("%s:%d", s.host(name), port)
}

// address completes the NAME:PORT of a control plane service. It does not change other
// addresses.
func (s *Settings) address(a string) string {
	name, port, ok := strings.Cut(a, ":")
	if !ok || strings.ContainsAny(name, ".[") || strings.Contains(port, ":") || strings.Contains(a, ",") {
		return a
	}
	return s.host(name) + ":" + port
}

func (s *Settings) sentryAddress() string {
	if s.SentryAddress != "" {
		return s.SentryAddress
	}
	return s.service("dapr-sentry", 443)
}
