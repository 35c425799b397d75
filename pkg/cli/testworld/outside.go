package testworld

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// This file finds the ways out of a world that cannot be closed, so that the run can name them.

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

// realParts returns what an app reaches outside the world, beside components. The app is not moved yet.
func (r *resources) realParts(app *runner.RunOptions, o *Options) (all []string) {
	for _, one := range r.byApp[app.AppID] {
		head := one.Head()
		if head.Kind == resource.KindMCPServer || head.Kind == resource.KindHTTPEndpoint && !slices.Contains(o.Mock, head.Name()) {
			all = append(all, fmt.Sprintf("%s (%s)", head.Name(), head.Kind))
		}
	}
	switch {
	case slices.Contains(o.Mock, app.AppID):
		return all
	case app.AppChannelAddress != "" && !freeport.IsLoopback(app.AppChannelAddress):
		all = append(all, fmt.Sprintf("%s (app at %s)", app.AppID, app.AppChannelAddress))
	case len(app.Command) == 0 && app.AppPort > 0 && !app.FreeAppPort && app.AppID != o.AppID:
		all = append(all, fmt.Sprintf("%s (app on port %d)", app.AppID, app.AppPort))
	}
	for _, name := range exporterVariables {
		if process.Lookup(app.Env, name) != "" {
			all = append(all, name+" (telemetry of the apps themselves)")
		}
	}
	return all
}

// outerPort is a port that an app may know, but that is not part of the world.
type outerPort struct {
	// what continues "port N, which".
	what      string
	ofSidecar bool
}

// portWarnings returns a sentence for each sign that an app or a test calls a port outside the world. The apps are not
// moved yet. running has the sidecars of the user's own runtime folder.
func portWarnings(apps []runner.RunOptions, running []instances.Instance, o *Options) (warnings []string) {
	const advice = "must read DAPR_HTTP_PORT and DAPR_GRPC_PORT"
	usual := outerPort{"is the usual one of a sidecar", true}
	ports, named := map[int]outerPort{usualHTTPPort: usual, usualGRPCPort: usual}, make(map[int]bool)
	for i := range apps {
		app := &apps[i]
		if app.AppPort > 0 && (slices.Contains(o.Mock, app.AppID) || !o.FixedAppPorts && len(app.Command) > 0) {
			ports[app.AppPort] = outerPort{what: "the app " + app.AppID + " has only outside tests"}
		}
		for j, port := range []int{app.HTTPPort, app.GRPCPort} {
			if port > 0 {
				ports[port], named[port] = outerPort{"the sidecar of " + app.AppID + " has only outside tests", true}, true
				warnings = append(warnings, fmt.Sprintf(`the sidecar of %s does not get its %s %d in a test: code that uses this number reaches the real data of "dapr run", so it %s`,
					app.AppID, []string{"daprHTTPPort", "daprGRPCPort"}[j], port, advice))
			}
		}
	}
	for _, s := range running {
		for _, port := range []int{s.HTTPPort, s.GRPCPort} {
			if (port == usualHTTPPort || port == usualGRPCPort) && !named[port] {
				warnings = append(warnings, fmt.Sprintf("a sidecar of %s runs outside the test on port %d: code that uses this number reaches its real data, so it %s", s.AppID, port, advice))
			}
			ports[port] = outerPort{"belongs to a sidecar of " + s.AppID + " outside the test", true}
		}
	}
	delete(ports, 0)
	for i := range apps {
		if !slices.Contains(o.Mock, apps[i].AppID) {
			warnings = append(warnings, variableWarnings(withoutOuter(apps[i].Env), ports)...)
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

var localAddress = regexp.MustCompile(`(?i)(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):(\d+)`)

// variableWarnings names the variables that have one of the ports. It shows no value, which may have a password.
func variableWarnings(env []string, ports map[int]outerPort) (warnings []string) {
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		if name == "DAPR_HTTP_PORT" || name == "DAPR_GRPC_PORT" || value != process.Lookup(env, name) { // it is overwritten
			continue
		}
		var found []int
		if port, _ := strconv.Atoi(value); ports[port].ofSidecar && strings.Contains(strings.ToUpper(name), "PORT") {
			found = append(found, port)
		}
		for _, match := range localAddress.FindAllStringSubmatch(value, -1) {
			port, _ := strconv.Atoi(match[1]) // one that is too large is not in ports
			found = append(found, port)
		}
		for _, port := range found {
			if p, ok := ports[port]; ok {
				warnings = append(warnings, fmt.Sprintf("the variable %s has the port %d, which %s: calls to it leave the test, so use DAPR_HTTP_PORT or DAPR_GRPC_PORT", name, port, p.what))
			}
		}
	}
	return warnings
}

// runningSidecars returns those in a registry. It changes nothing there.
func runningSidecars(folder string) (all []instances.Instance) {
	entries, _ := instances.Inspect(folder) // they only lead to warnings
	for _, e := range entries {
		if e.Alive && e.Err == nil {
			all = append(all, e.Instance)
		}
	}
	return all
}

// invokedURLs returns the part of a report about the servers that apps have invoked by URL, if there are any.
func invokedURLs(w *testapi.World) []Section {
	var lines []string
	for _, call := range w.InvokedURLs() {
		lines = append(lines, call[1]+", by the app "+call[0])
	}
	if lines == nil {
		return nil
	}
	return []Section{{"Real servers that were called", lines}}
}

// urlWatch warns about each server that an app invokes by its URL, which no file names before the run.
type urlWatch struct {
	stop     context.CancelFunc
	watching sync.WaitGroup
}

func watchURLs(w *testapi.World, warn func(format string, args ...any)) *urlWatch {
	ctx, stop := context.WithCancel(context.Background())
	u := &urlWatch{stop: stop}
	u.watching.Go(func() {
		seen := make(map[[2]string]bool)
		for more := true; more; {
			more = backoff.Sleep(ctx, 250*time.Millisecond)
			for _, call := range w.InvokedURLs() {
				if !seen[call] {
					seen[call] = true
					warn("the app %s has called the real server %s: to mock it, declare an HTTPEndpoint and invoke that by its name", call[0], call[1])
				}
			}
		}
	})
	return u
}

// Close implements io.Closer. It prints the last warnings.
func (u *urlWatch) Close() error {
	u.stop()
	u.watching.Wait()
	return nil
}
