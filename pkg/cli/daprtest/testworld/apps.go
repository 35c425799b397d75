package testworld

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// envKeys lists the variables that components may read. If it is empty, they may read all.
const envKeys = "DAPR_ENV_KEYS"

// overrides is the Configuration that each sidecar reads after its own. Its arguments are the port for traces and
// the directory of the registry of sidecars.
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

// FrameworkAdvice says why a Spring Boot or ASP.NET Core app may not listen on the port that it gets.
const FrameworkAdvice = "Spring Boot gets the port in SERVER_PORT: remove server.port from the command line, and any other value of that variable. " +
	"ASP.NET Core gets the port in DOTNET_URLS: remove any address from --urls, appsettings.json and the code, " +
	"and use --no-launch-profile for an app with a Startup class"

const portAdvice = "If the app does not read its port from APP_PORT, use --fixed-app-ports, with its port as appPort. " + FrameworkAdvice

// startApps starts the test API and the apps, and waits until they are ready.
func (e *environment) startApps(ctx context.Context, clock *testclock.Clock) error {
	tooLate := fmt.Errorf("not ready after %s (--start-timeout)", e.opts.StartTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, e.opts.StartTimeout, tooLate)
	defer cancel()

	apps := slices.Clone(e.opts.Apps) // All environments of the run share the originals.
	res, err := loadResources(ctx, apps, e.opts.Real, e.opts.Warn)
	if err != nil {
		return err
	}
	if e.opts.Drive != nil {
		if err := res.seal(e.opts.Real); err != nil {
			return err
		}
		res.addBinaryStores(e.opts.AppID, e.opts.BinaryStores)
	}
	warnings, err := e.isolate(apps, res, clock.Now)
	if err != nil {
		return err
	}
	e.opts.Info("%s", res.summary())
	if e.isFirst { // A further environment would repeat the same warnings.
		for _, text := range res.replacedDefaults {
			e.opts.Info("%s", text)
		}
		for _, text := range warnings {
			e.opts.Warn("%s", text)
		}
	}
	if err := e.configureSidecars(apps, res); err != nil {
		return err
	}

	e.api, err = e.startAPI(clock, res)
	if err != nil {
		return err
	}
	for i := range apps {
		apps[i].Env = append(apps[i].Env, e.api.variables()...)
	}

	if err := e.launchApps(ctx, apps); err != nil {
		return err
	}
	err = e.apps.Await(ctx)
	if errors.Is(err, runner.ErrNotListening) && !e.opts.FixedAppPorts {
		return fmt.Errorf("%w. %s", err, portAdvice)
	}
	return err
}

// launchApps starts the processes of the apps, and waits for the local service. To save time, the sidecars' programs load
// while the local service starts, and are held back until it serves.
func (e *environment) launchApps(ctx context.Context, apps []runner.RunOptions) error {
	release, err := e.testMode.HoldSidecars()
	if err != nil {
		return err
	}
	e.apps, err = runner.StartGroup(ctx, apps, e.opts.Warn)
	if err == nil {
		close(e.launched)
		err = e.awaitService(ctx)
	}
	releaseErr := release()
	return errors.Join(err, releaseErr)
}

// isolate changes the apps so that they run in the environment, and starts their mocks. It returns warnings about the
// ports outside that they may still call. now returns the virtual time.
func (e *environment) isolate(apps []runner.RunOptions, res *resources, now func() time.Time) (warnings []string, err error) {
	if err := res.checkMocks(e.opts.Mock, e.opts.Real); err != nil {
		return nil, err
	}
	if err := e.allowURLs(res); err != nil {
		return nil, err
	}
	res.mocks = mocks.New(now, e.opts.Warn)
	e.mocks = res.mocks
	if e.run.recording != nil {
		e.tape = e.run.recording.Session(e.name)
	}
	watch := watchURLs(e.testMode, e.opts.Warn)
	e.closers = append(e.closers, res.mocks, watch)

	outerSidecars := runningSidecars(apps[0].Layout.Instances())
	warnings = portWarnings(apps, outerSidecars, e.opts)
	for i := range apps {
		if err := e.isolateApp(&apps[i], res); err != nil {
			return nil, err
		}
	}
	return warnings, res.mocks.Start(e.opts.responses)
}

// isolateApp changes an app so that it shares nothing that it listens on or writes to with another environment.
func (e *environment) isolateApp(app *runner.RunOptions, res *resources) error {
	res.otherReal = append(res.otherReal, res.realParts(app, e.opts)...)
	onlyForCommand := app.Isolation.RunFile == "" && len(e.opts.Apps) > 1
	if onlyForCommand {
		res.dropUnscopedTargets(app.AppID)
	}
	mocked := e.opts.isMocked(app.AppID)
	if mocked {
		app.AppPort = 0
		app.FreeAppPort = false
		app.Database = ""
	}
	if app.Database != "" && environ.Get(app.Env, runner.DatabaseVariable) != "" {
		res.otherReal = append(res.otherReal, runner.DatabaseVariable+" of "+app.AppID+" (database)")
	}
	// A mock never completes, so an app that waited for that would never start.
	app.DependsOn = maps.Clone(app.DependsOn)
	maps.DeleteFunc(app.DependsOn, func(id string, stage runner.Stage) bool {
		return stage == runner.Completed && e.opts.isMocked(id)
	})
	e.overrideRunOptions(app)
	res.chooseAuthority(app)
	portErr := e.assignAppPort(app)
	mockErr := e.mockResources(app, res)
	if err := errors.Join(portErr, mockErr); err != nil {
		return err
	}
	if mocked {
		return res.mockApp(app)
	}
	return nil
}

// overrideRunOptions replaces the directories, addresses and variables that the user has chosen for "dapr run".
func (e *environment) overrideRunOptions(app *runner.RunOptions) {
	app.Layout = e.layout
	app.LogFolder = ""
	app.AppLog = runner.ToBoth
	app.SidecarLog = runner.ToFile
	app.DatabaseDir = filepath.Join(e.directory, "postgres")
	app.Watch = nil
	app.Steps = slices.Clone(app.Steps)
	for i := range app.Steps {
		app.Steps[i].Watch = nil
	}

	app.HTTPPort = 0
	app.GRPCPort = 0
	app.InternalGRPCPort = 0
	app.MetricsPort = 0
	app.ProfilePort = 0
	app.ListenAddresses = ""
	app.UnixDomainSocket = ""
	app.PlacementHostAddress = ""
	app.SchedulerHostAddress = ""

	app.Env = e.footprint.Mark(withoutOuter(app.Env))
	app.Env = append(app.Env, "DAPR_RUNTIME_PATH="+e.directory)
	app.Isolation.Session = e.run.session
	app.Isolation.Env = append(withoutOuter(app.Isolation.Env), e.testMode.Env(), "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=")
}

// chooseAuthority decides whether a sidecar keeps the user's own sentry, which real components may need for a cloud.
// A signature needs a certificate that is valid at the virtual time, and only the environment's authority issues those.
func (r *resources) chooseAuthority(app *runner.RunOptions) {
	const anchors = "DAPR_TRUST_ANCHORS"
	if r.signsHistories {
		app.Isolation.Env = append(app.Isolation.Env, anchors+"=", "DAPR_CONTROLPLANE_TRUST_DOMAIN=localhost", "DAPR_CONTROLPLANE_NAMESPACE=default")
	} else if app.Config != "" && sidecarVariable(app, anchors) != "" {
		r.otherReal = append(r.otherReal, anchors+" (certificate authority)")
	}
}

// assignAppPort gives an app a port of the environment. If the app must keep its port, it checks that the port is free.
func (e *environment) assignAppPort(app *runner.RunOptions) (err error) {
	switch {
	case app.FreeAppPort:
		app.FreeAppPort = false
		app.Isolation.AssignedPort = true
		app.AppPort, err = e.reservePort()
	case app.AppPort > 0 && e.opts.canChangePort(app):
		app.Isolation.AssignedPort = true
		app.Isolation.FormerPort = app.AppPort
		app.Isolation.PortAdvice = portAdvice
		app.AppPort, err = e.reservePort()
	case app.AppPort > 0:
		taken := app.AppPortAnswers()
		if taken {
			err = fmt.Errorf("another program listens on port %d of the app %s, and would get its calls: stop it, or let the app take a free port from APP_PORT", app.AppPort, app.AppID)
		}
	}
	return err
}

// configureSidecars writes the Configuration and the resources that point the sidecars at the broker, the stores and the
// collector of traces. The local service starts these servers later.
func (e *environment) configureSidecars(apps []runner.RunOptions, res *resources) error {
	tracesPort, err := e.addServer("traces")
	if err != nil {
		return err
	}
	config := filepath.Join(e.directory, "overrides.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, overrides, tracesPort, e.layout.Instances()), 0o600); err != nil {
		return err
	}
	newRedis := func() (int, error) { return e.addServer("redis") }
	if err := res.replace(e.directory, newRedis); err != nil {
		return err
	}
	for i := range apps {
		app := &apps[i]
		// The app id cannot name the directory, because two ids may differ only in case.
		directory := filepath.Join(e.directory, "resources", strconv.Itoa(i))
		if err := writeResources(directory, res.byApp[app.AppID]); err != nil {
			return err
		}
		app.ResourcesPaths = []string{directory}
		app.Isolation.Args = []string{"--config", spelling.QuotePath(config)}
		e.addBrokerVariables(app)
	}
	if !e.opts.Keep {
		return nil
	}
	return writeResources(e.layout.Components(), res.forDashboard(apps))
}

// addBrokerVariables gives a sidecar the address and the key of the broker, and lets its components read them.
func (e *environment) addBrokerVariables(app *runner.RunOptions) {
	app.Isolation.Env = append(app.Isolation.Env, localbroker.URLVariable+"=nats://"+e.broker, localbroker.KeyVariable+"="+e.brokerKey)
	allowed := strings.Fields(sidecarVariable(app, envKeys))
	if len(allowed) == 0 {
		return
	}
	allowed = append(allowed, localbroker.URLVariable, localbroker.KeyVariable)
	app.Isolation.Env = append(app.Isolation.Env, envKeys+"="+strings.Join(allowed, " "))
}

// sidecarVariable returns the value that a variable has for the sidecar of an app, or "".
func sidecarVariable(app *runner.RunOptions, name string) string {
	return environ.Get(slices.Concat(app.Env, app.Isolation.Env), name)
}

// namespaceOf returns the namespace of an app's sidecar, or "".
func namespaceOf(app *runner.RunOptions) string { return sidecarVariable(app, "NAMESPACE") }

// sourceOf returns what finds and calls the sidecars in the namespace of an app.
func (e *environment) sourceOf(app *runner.RunOptions) source.Source {
	return source.Source{Layout: e.layout, Namespace: cmp.Or(namespaceOf(app), "default"), Token: environ.Get(app.Env, "DAPR_API_TOKEN")}
}
