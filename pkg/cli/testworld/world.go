// Package testworld runs a command against apps that have a runtime folder, a local service and ports of their own.
// It is the work of "dapr test".
package testworld

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/pkg/system/pathflag"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// The variables of the command and of the apps.
const (
	// URLEnv is the address of the routes for tests, and TokenEnv their bearer token.
	URLEnv   = envPrefix + "URL"
	TokenEnv = envPrefix + "TOKEN"

	envPrefix = "DAPR_TEST_"
)

// outerVariables would lead an app or a sidecar out of the world.
var outerVariables = []string{
	"APP_PORT", "DAPR_HTTP_ENDPOINT", "DAPR_GRPC_ENDPOINT", "DAPR_HOST", "DAPR_RUNTIME_HOST", "DAPR_RUNTIME_PATH",
	"DAPR_PLACEMENT_HOST_ADDRESS", "DAPR_SCHEDULER_HOST_ADDRESS", "LOCAL_BROKER_URL", "LOCAL_BROKER_KEY",
	testapi.Env, URLEnv, TokenEnv,
}

// overrides is the Configuration that each sidecar reads after its own. It needs the port for traces and the registry.
const overrides = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: test}
spec:
  tracing:
    samplingRate: "1"
    zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}
    otel: {endpointAddress: ""}
  nameResolution:
    component: local
    version: v1
    configuration: {folder: %q, multicast: false}
`

// world is the folder and the local service of a test run.
type world struct {
	// folder contains the runtime folder.
	folder  string
	layout  layout.Layout
	keep    bool
	session *process.Session
	api     *testapi.World

	supervisor *process.Supervisor // of the local service
	service    localservice.Service
}

// create makes the folder. Unless it is kept, the watchdog removes it if this process is killed. Call close.
func create(o *Options) (_ *world, err error) {
	w := &world{keep: o.Keep}
	if w.session, err = process.NewSession(o.Apps[0].Watchdog, o.Env); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.close(context.Background()))
		}
	}()
	if w.folder, err = os.MkdirTemp("", "dapr-test-"); err != nil {
		return nil, fmt.Errorf("create the folder of the test run: %w", err)
	}
	if w.folder, err = filepath.Abs(w.folder); err != nil {
		return nil, err
	}
	w.layout = layout.Layout{Root: filepath.Join(w.folder, layout.FolderName)}
	footprint := process.NewFootprint(w.layout.Instances(), 0, nil)
	if !w.keep {
		footprint.Temporary = w.folder
	}
	if w.supervisor, err = process.NewSupervisor(footprint, w.session); err != nil {
		return nil, err
	}
	w.api, err = testapi.Create(filepath.Join(w.folder, "control"))
	return w, err
}

// startService starts the local service, which stays in use until ctx ends.
func (w *world) startService(ctx context.Context, daprd string, env []string) error {
	folder := w.layout.LocalService()
	cmd := exec.Command(filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane)), "local", "--folder", folder)
	cmd.Env, cmd.Dir = append(w.environment(env), w.api.Env()), w.folder
	log := logFile(filepath.Join(w.folder, "service.log"))
	p, err := process.Launch(w.supervisor, process.AppPart, cmd, log, nil)
	if err != nil {
		return fmt.Errorf(`start the local service ("dapr init" installs it): %w`, err)
	}
	for {
		if w.service, err = localservice.Read(folder); err == nil && w.service.API != "" {
			if _, err = w.service.Use(ctx); err == nil {
				return nil
			}
		}
		select {
		case <-time.After(2 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: the local service has not started", context.Cause(ctx))
		case <-p.Done:
			p.Drain()
			text, _ := os.ReadFile(string(log)) // it only explains the end
			text = bytes.TrimSpace(text)
			return fmt.Errorf("the local service has ended (%s): %s", p.State, text[bytes.LastIndexByte(text, '\n')+1:])
		}
	}
}

// logFile appends to the file with this path, and does not keep it open.
type logFile string

func (l logFile) Write(p []byte) (int, error) {
	f, err := os.OpenFile(string(l), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := f.Write(p)
	return n, errors.Join(err, f.Close())
}

// standIn starts a server of the local service, "redis" or "traces", on a free port.
func (w *world) standIn(ctx context.Context, kind string) (port int, err error) {
	for range 20 { // another program may take the port first
		l, err := freeport.Listen("127.0.0.1", 0, "")
		if err != nil {
			return 0, err
		}
		port = freeport.Port(l)
		var answer localservice.Server
		if err := errors.Join(l.Close(), w.service.Call(ctx, http.MethodPut, "/"+kind+"/"+strconv.Itoa(port), &answer)); err != nil {
			return 0, fmt.Errorf("start the server for %s: %w", kind, err)
		}
		if answer.Started {
			return port, nil
		}
	}
	return 0, fmt.Errorf("start the server for %s: other programs keep taking the free ports", kind)
}

// environment returns env for a process of the world.
func (w *world) environment(env []string) []string {
	env = slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(outerVariables, name) || strings.HasPrefix(name, envPrefix+"HTTP_") || strings.HasPrefix(name, envPrefix+"GRPC_")
	})
	return append(env, "DAPR_RUNTIME_PATH="+w.folder)
}

// isolation returns what all sidecars of the world get.
func (w *world) isolation(ctx context.Context) (runner.Isolation, error) {
	port, err := w.standIn(ctx, "traces")
	if err != nil {
		return runner.Isolation{}, err
	}
	config := filepath.Join(w.folder, "overrides.yaml")
	return runner.Isolation{
		Session: w.session, Args: []string{"--config", pathflag.Quote(config)},
		Env: []string{w.api.Env(), "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="},
	}, os.WriteFile(config, fmt.Appendf(nil, overrides, port, w.layout.Instances()), 0o600)
}

// move puts an app into the world: nothing that it listens on or writes to is shared with another run.
func (w *world) move(app *runner.RunOptions, fixedAppPort bool) error {
	app.Layout, app.LogFolder, app.AppLog, app.SidecarLog = w.layout, "", runner.ToBoth, runner.ToFile
	app.HTTPPort, app.GRPCPort, app.InternalGRPCPort, app.MetricsPort, app.ProfilePort = 0, 0, 0, 0, 0
	app.ListenAddresses, app.UnixDomainSocket, app.PlacementHostAddress, app.SchedulerHostAddress = "", "", "", ""
	app.Watch = nil
	app.Env = w.environment(app.Env)
	switch {
	case app.AppPort <= 0:
	case !fixedAppPort && len(app.Command) > 0:
		app.AppPort, app.FreeAppPort = 0, true
	case freeport.Answers("127.0.0.1:" + strconv.Itoa(app.AppPort)):
		return fmt.Errorf("another program listens on port %d of the app %s, and would get its calls: stop it, or let the app take a free port from APP_PORT", app.AppPort, app.AppID)
	}
	return nil
}

// close ends the local service, and removes the folder unless it is kept.
func (w *world) close(ctx context.Context) error {
	var errs []error
	if w.api != nil {
		w.api.Close()
	}
	if w.supervisor != nil {
		grace, skip := context.WithCancel(ctx)
		defer skip()
		if !w.keep {
			skip() // nobody needs what it would save
		}
		errs = append(errs, w.supervisor.End(grace))
		// A run starts it again if it has crashed. The killed one may hold its lock for another moment.
		if s, err := localservice.Read(w.layout.LocalService()); err == nil && s.PID != w.service.PID && w.service.API != "" {
			errs = append(errs, local.Stop(context.WithoutCancel(ctx), w.layout))
		}
	}
	if !w.keep {
		errs = append(errs, os.RemoveAll(w.folder))
	}
	if w.supervisor != nil {
		errs = append(errs, w.supervisor.Close())
	}
	return errors.Join(append(errs, w.session.Close())...)
}
