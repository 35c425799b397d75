package testworld

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// An environment cannot close every way out. This file finds those that stay open, so that the run can name them.

// The ports that the SDKs use without DAPR_HTTP_PORT and DAPR_GRPC_PORT, and that programs often have in their code.
const (
	usualHTTPPort = 3500
	usualGRPCPort = 50001
)

// exporterVariables make the apps themselves send telemetry.
var exporterVariables = []string{
	"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "OTEL_EXPORTER_OTLP_LOGS_ENDPOINT",
	"OTEL_EXPORTER_ZIPKIN_ENDPOINT",
}

// realParts describes what an app reaches outside the environment, beside components. Call it before the app is isolated.
func (r *resources) realParts(app *runner.RunOptions, o *Options) []string {
	var parts []string
	for _, one := range r.byApp[app.AppID] {
		head := one.Head()
		isServer := head.Kind == resource.KindHTTPEndpoint || head.Kind == resource.KindMCPServer
		if isServer && slices.Contains(o.Real, head.Name()) {
			parts = append(parts, fmt.Sprintf("%s (%s)", head.Name(), head.Kind))
		}
	}
	if o.isMocked(app.AppID) {
		return parts
	}
	onOtherHost := app.AppChannelAddress != "" && !freeport.IsLoopback(app.AppChannelAddress)
	startedByUser := len(app.Command) == 0 && app.AppID != o.AppID
	switch {
	case onOtherHost:
		parts = append(parts, fmt.Sprintf("%s (app at %s)", app.AppID, app.AppChannelAddress))
	case startedByUser && namesPort(app):
		parts = append(parts, fmt.Sprintf("%s (app on port %d)", app.AppID, app.AppPort))
	}
	for _, name := range exporterVariables {
		if environ.Get(app.Env, name) != "" {
			parts = append(parts, name+" (telemetry of the apps themselves)")
		}
	}
	return parts
}

// outerPort is a port that an app may know, but that is not part of the environment.
type outerPort struct {
	// description completes the sentence "the variable has the port N, which".
	description string
	ofSidecar   bool
}

// portWarnings returns a sentence for each sign that an app or a test calls a port outside the environment. Call it before
// the apps are isolated. running has the sidecars of the user's own runtime directory.
func portWarnings(apps []runner.RunOptions, running []instances.Instance, o *Options) []string {
	const advice = "must read DAPR_HTTP_PORT and DAPR_GRPC_PORT"
	var warnings []string
	usual := outerPort{description: "is the usual one of a sidecar", ofSidecar: true}
	ports := map[int]outerPort{usualHTTPPort: usual, usualGRPCPort: usual}
	warned := make(map[int]bool)

	checkFixedPort := func(appID, field string, port int) {
		if port <= 0 {
			return
		}
		ports[port] = outerPort{description: "the sidecar of " + appID + " has only outside tests", ofSidecar: true}
		warned[port] = true
		warnings = append(warnings, fmt.Sprintf(`the sidecar of %s does not get its %s %d in a test: code that uses this number reaches the real data of "dapr run", so it %s`,
			appID, field, port, advice))
	}
	for i := range apps {
		app := &apps[i]
		getsOtherPort := o.isMocked(app.AppID) || o.canChangePort(app)
		if app.AppPort > 0 && getsOtherPort {
			ports[app.AppPort] = outerPort{description: "the app " + app.AppID + " has only outside tests"}
		}
		checkFixedPort(app.AppID, "daprHTTPPort", app.HTTPPort)
		checkFixedPort(app.AppID, "daprGRPCPort", app.GRPCPort)
	}

	for _, s := range running {
		for _, port := range []int{s.HTTPPort, s.GRPCPort} {
			isUsual := port == usualHTTPPort || port == usualGRPCPort
			if isUsual && !warned[port] {
				warnings = append(warnings, fmt.Sprintf("a sidecar of %s runs outside the test on port %d: code that uses this number reaches its real data, so it %s", s.AppID, port, advice))
			}
			ports[port] = outerPort{description: "belongs to a sidecar of " + s.AppID + " outside the test", ofSidecar: true}
		}
	}
	delete(ports, 0) // A sidecar may lack one of its ports.

	for i := range apps {
		if !o.isMocked(apps[i].AppID) {
			warnings = append(warnings, variableWarnings(withoutOuter(apps[i].Env), ports)...)
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

var localAddress = regexp.MustCompile(`(?i)(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):(\d+)`)

// variableWarnings names the variables that have one of the ports. It shows no value, because a value may have a password.
func variableWarnings(env []string, ports map[int]outerPort) []string {
	var warnings []string
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		// The runner sets the sidecar's ports, and a later entry replaces an earlier one.
		overwritten := name == "DAPR_HTTP_PORT" || name == "DAPR_GRPC_PORT" || value != environ.Get(env, name)
		if overwritten {
			continue
		}
		var found []int
		number, _ := strconv.Atoi(value) // Other text gives a number that is not in ports.
		if ports[number].ofSidecar && strings.Contains(strings.ToUpper(name), "PORT") {
			found = append(found, number)
		}
		for _, match := range localAddress.FindAllStringSubmatch(value, -1) {
			port, _ := strconv.Atoi(match[1]) // A number that is too large is not in ports.
			found = append(found, port)
		}
		for _, port := range found {
			if p, ok := ports[port]; ok {
				warnings = append(warnings, fmt.Sprintf("the variable %s has the port %d, which %s: calls to it leave the test, so use DAPR_HTTP_PORT or DAPR_GRPC_PORT", name, port, p.description))
			}
		}
	}
	return warnings
}

// runningSidecars returns the running sidecars in a registry. It changes nothing there.
func runningSidecars(directory string) []instances.Instance {
	entries, _ := instances.Inspect(directory) // An error costs only a warning, so it must not fail the run.
	var running []instances.Instance
	for _, e := range entries {
		if e.Alive && e.Err == nil {
			running = append(running, e.Instance)
		}
	}
	return running
}
