package testworld

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/internal/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/pkg/system/pathflag"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// The variables of the command and of the apps.
const (
	// URLEnv is the address of the routes for tests, and TokenEnv their bearer token.
	URLEnv   = "DAPR_TEST_URL"
	TokenEnv = "DAPR_TEST_TOKEN"

	httpPrefix = "DAPR_TEST_HTTP_"
	grpcPrefix = "DAPR_TEST_GRPC_"
)

// envKeys lists the variables that components may read. If it is empty, they may read all.
const envKeys = "DAPR_ENV_KEYS"

// outerVariables would lead an app, a sidecar or a "dapr" in a test out of the world.
var outerVariables = []string{
	"APP_PORT", "DAPR_HTTP_ENDPOINT", "DAPR_GRPC_ENDPOINT", "DAPR_HOST", "DAPR_HOST_IP", "DAPR_RUNTIME_HOST", "DAPR_RUNTIME_PATH",
	"DAPR_PLACEMENT_HOST_ADDRESS", "DAPR_SCHEDULER_HOST_ADDRESS", "DAPR_KUBERNETES", "DAPR_UNIX_DOMAIN_SOCKET",
	"DAPR_GRPC_HOST", "DAPR_SIDECAR_IP", "DAPR_SCHEDULER_HOST_ADDRESS_DNS_A", localservice.FolderEnv, localservice.StarterEnv,
	"DAPR_CLIENT_HTTPENDPOINT", "DAPR_CLIENT_GRPCENDPOINT", "DAPR_CLIENT_HTTPPORT", "DAPR_CLIENT_GRPCPORT", // of Spring Boot
	local.BrokerURLEnv, local.BrokerKeyEnv, testapi.Env, URLEnv, TokenEnv,
}

// overrides is the Configuration that each sidecar reads after its own. It needs the port for traces and the registry.
const overrides = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: test}
spec:
  components: {deny: []}
  tracing:
    samplingRate: "1"
    zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}
    otel: {endpointAddress: ""}
  nameResolution:
    component: local
    version: v1
    configuration: {folder: %q, multicast: false}
`

const portAdvice = "If the app does not read its port from APP_PORT, use --fixed-app-ports"

func withoutOuter(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(entry), "=") // Windows ignores the case of names
		return slices.Contains(outerVariables, name) || strings.HasPrefix(name, httpPrefix) || strings.HasPrefix(name, grpcPrefix)
	})
}

// isolate puts the apps into the world, and starts their mocks. It returns warnings about the ports outside that
// they may still call. now is the clock of the world.
func (w *world) isolate(apps []runner.RunOptions, found *resources, o *Options, now func() time.Time) (warnings []string, err error) {
	if err := found.checkMocks(o.Mock, o.Real); err != nil {
		return nil, err
	}
	found.mocks = mocks.New(now, o.Warn)
	w.reserved = append(w.reserved, found.mocks, watchURLs(w.api, o.Warn))
	warnings = portWarnings(apps, runningSidecars(apps[0].Layout.Instances()), o)
	for i := range apps {
		app := &apps[i]
		found.otherReal = append(found.otherReal, found.realParts(app, o)...)
		mocked := slices.Contains(o.Mock, app.AppID)
		if mocked {
			app.AppPort, app.FreeAppPort = 0, false
		}
		app.DependsOn = maps.Clone(app.DependsOn)
		maps.DeleteFunc(app.DependsOn, func(id string, stage runner.Stage) bool {
			return stage == runner.Completed && slices.Contains(o.Mock, id)
		})
		err := errors.Join(w.move(app, o.FixedAppPorts), found.mockResources(app.AppID, o.Mock))
		if err == nil && mocked {
			err = found.mockApp(app)
		}
		if err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

// move puts an app into the world: nothing that it listens on or writes to is shared with another run.
func (w *world) move(app *runner.RunOptions, fixedAppPort bool) (err error) {
	app.Layout, app.LogFolder, app.AppLog, app.SidecarLog = w.layout, "", runner.ToBoth, runner.ToFile
	app.HTTPPort, app.GRPCPort, app.InternalGRPCPort, app.MetricsPort, app.ProfilePort = 0, 0, 0, 0, 0
	app.ListenAddresses, app.UnixDomainSocket, app.PlacementHostAddress, app.SchedulerHostAddress = "", "", "", ""
	app.Watch = nil
	app.Env = append(w.footprint.Mark(withoutOuter(app.Env)), "DAPR_RUNTIME_PATH="+w.folder)
	app.Isolation.Session = w.session
	app.Isolation.Env = append(withoutOuter(app.Isolation.Env), w.api.Env(), "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=")
	switch {
	case app.FreeAppPort, app.AppPort > 0 && !fixedAppPort && len(app.Command) > 0:
		if !app.FreeAppPort {
			app.Isolation.FormerPort, app.Isolation.PortAdvice = app.AppPort, portAdvice
		}
		app.FreeAppPort = false
		app.AppPort, err = w.reservePort()
	case app.AppPort > 0 && app.AppPortAnswers():
		err = fmt.Errorf("another program listens on port %d of the app %s, and would get its calls: stop it, or let the app take a free port from APP_PORT", app.AppPort, app.AppID)
	}
	return err
}

// connect leads the sidecars to the broker, the stores and the collector of traces that the local service will have.
func (w *world) connect(apps []runner.RunOptions, found *resources) error {
	port, err := w.addServer("traces")
	if err != nil {
		return err
	}
	config := filepath.Join(w.folder, "overrides.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, overrides, port, w.layout.Instances()), 0o600); err != nil {
		return err
	}
	if err := found.replace(func() (int, error) { return w.addServer("redis") }); err != nil {
		return err
	}
	for i := range apps {
		app := &apps[i]
		folder := filepath.Join(w.folder, "resources", strconv.Itoa(i)) // ids may differ only in case
		if err := writeResources(folder, found.byApp[app.AppID]); err != nil {
			return err
		}
		app.ResourcesPaths, app.Isolation.Args = []string{folder}, []string{"--config", pathflag.Quote(config)}
		app.Isolation.Env = append(app.Isolation.Env, local.BrokerURLEnv+"=nats://"+w.broker, local.BrokerKeyEnv+"="+w.brokerKey)
		if allowed := strings.Fields(process.Lookup(slices.Concat(app.Env, app.Isolation.Env), envKeys)); len(allowed) > 0 {
			app.Isolation.Env = append(app.Isolation.Env, envKeys+"="+strings.Join(append(allowed, local.BrokerURLEnv, local.BrokerKeyEnv), " "))
		}
	}
	if !w.keep {
		return nil
	}
	return writeResources(w.layout.Components(), found.forDashboard())
}
