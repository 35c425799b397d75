package mapping

import (
	"cmp"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// addApp adds an entry of the run file. A repeated app ID adds a replica.
func (p *Project) addApp(id string, mapped projectchart.App) {
	if first, isReplica := p.Values.Apps[id]; isReplica {
		mapped.Replicas = first.Replicas
		if !reflect.DeepEqual(first, mapped) {
			p.refuse(`the entries of the app %s differ, but its pods are all alike: give them the same command, variables and settings, and use "appPort: 0"`, id)
		}
		mapped.Replicas = new(*cmp.Or(first.Replicas, new(1)) + 1)
	}
	p.Values.Apps[id] = mapped
}

func (p *Project) mapApp(app runfile.App, configuration string) (mapped projectchart.App) {
	mapped.Env = p.mapVariables(app)
	mapped.Annotations = annotationsOf(app, configuration)
	mapped.Database = projectchart.Database(app.Database)
	p.mapPort(app, &mapped)
	p.checkLifetime(app)
	p.nameAddressesOf(app)
	if app.CreateService {
		mapped.Service = "LoadBalancer"
		if mapped.Port == 0 && p.givenTo(app).Port == 0 {
			p.refuse("the app %s has createService, but no appPort: write the port on which it listens", app.AppID)
		}
	}
	p.mapImage(app, &mapped)
	p.avoidSidecarPorts(app, &mapped)
	if p.givenTo(app).Command == nil {
		p.mapArguments(app, mapped.Command)
	}
	return mapped
}

func (p *Project) mapImage(app runfile.App, mapped *projectchart.App) {
	if app.Image != "" {
		// As in "dapr run -k", the image has its own command, and that of the run file is for this machine.
		mapped.Image = app.Image
		mapped.ImagePullPolicy = app.PullPolicy
	} else {
		p.addBuild(app, mapped)
	}
}

func annotationsOf(app runfile.App, configuration string) projectchart.Texts {
	// The chart sets the app's port, and the other two only avoid conflicts on one machine.
	app.AppPort = 0
	app.MetricsPort = 0
	app.UnixDomainSocket = ""
	annotations := make(projectchart.Texts)
	for name, value := range app.Annotations(configuration) {
		annotations[name], _ = value.(string) // all are text
	}
	return annotations
}

// These are the ports of a deployed sidecar.
const (
	sidecarHTTP     = 3500
	sidecarPublic   = 3501
	sidecarGRPC     = 50001
	sidecarInternal = 50002
	sidecarMetrics  = 9090
)

// mapPort lets the app and its sidecar, which share their ports, agree on that of the app.
func (p *Project) mapPort(app runfile.App, mapped *projectchart.App) {
	hasTLS := app.AppSSL || app.AppProtocol == "https" || app.AppProtocol == "grpcs"
	mapped.Port = app.AppPort
	switch {
	case app.FreeAppPort:
		mapped.Port = projectchart.AppPort
		mapped.AssignedPort = cmp.Or(app.AppProtocol, "http") == "http" && !hasTLS
	case app.AppPort != 0 && isDotnet(app) && !p.choosesURLs(app):
		// On this machine, the port comes from launchSettings.json, which only "dotnet run" reads.
		mapped.AssignedPort = true
		if hasTLS && p.givenTo(app).Annotations["dapr.io/app-protocol"] == "" {
			p.dropTLS(app, mapped)
		}
	}
}

// avoidSidecarPorts moves the sidecar's metrics away from the app's port, and refuses its other ports.
func (p *Project) avoidSidecarPorts(app runfile.App, mapped *projectchart.App) {
	switch port := cmp.Or(p.givenTo(app).Port, mapped.Port); port {
	case sidecarMetrics:
		mapped.Annotations["dapr.io/metrics-port"] = strconv.Itoa(sidecarMetrics + 1)
	case sidecarHTTP, sidecarPublic, sidecarGRPC, sidecarInternal:
		p.refuse("the app %s listens on %d, which is a port of its deployed sidecar: change appPort, or give it another in APP_PORT with --set apps.%[1]s.port=%[3]d",
			app.AppID, port, projectchart.AppPort)
	}
}

// dropTLS lets the sidecar call a .NET app without the development certificate, which its image lacks.
func (p *Project) dropTLS(app runfile.App, mapped *projectchart.App) {
	delete(mapped.Annotations, "dapr.io/app-ssl")
	mapped.Annotations["dapr.io/app-protocol"] = strings.TrimSuffix(cmp.Or(app.AppProtocol, "http"), "s")
	p.warn("The sidecar of %s calls it without TLS, inside their pod, because an image has no development certificate. If it has its own, set ASPNETCORE_URLS under env", app.AppID)
}

func isDotnet(app runfile.App) bool {
	if len(app.Command) > 0 && strings.TrimSuffix(filepath.Base(app.Command[0]), ".exe") == "dotnet" {
		return true
	}
	files, _ := os.ReadDir(runfile.SourceDir(app.Dir)) // the run file has checked the directory
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		return slices.Contains([]string{".csproj", ".fsproj", ".vbproj"}, filepath.Ext(file.Name()))
	})
}

// choosesURLs reports whether the user's variables tell ASP.NET Core where to listen.
func (p *Project) choosesURLs(app runfile.App) bool {
	names := []string{"ASPNETCORE_URLS", "DOTNET_URLS", "URLS", "ASPNETCORE_HTTP_PORTS", "ASPNETCORE_HTTPS_PORTS", "HTTP_PORTS", "HTTPS_PORTS"}
	return slices.ContainsFunc(names, func(name string) bool { return environ.Get(app.Env, name) != "" || p.givenTo(app).Env[name] != "" })
}

// checkLifetime names an app that would repeat its work, because the target restarts it whenever it exits.
func (p *Project) checkLifetime(app runfile.App) {
	if p.options.Given.Apps[app.AppID].Replicas != nil {
		return
	}
	isServer := app.AppPort != 0 || app.FreeAppPort || app.Restart == runner.RestartAlways
	switch {
	case isServer:
	case app.RunsOnce:
		p.refuse(`the app %s has "restart: no" and no port, but it would be restarted whenever it exits: leave it out with --set apps.%[1]s.replicas=0, `+
			"or give replicas=1 if it keeps running", app.AppID)
	default:
		p.warn(`The app %s has no port, and is restarted whenever it exits. If it is meant to run once, add --set apps.%[1]s.replicas=0; otherwise write "restart: always"`, app.AppID)
	}
}

// nameAddressesOf warns of the fields with which an app's sidecar reaches another machine.
func (p *Project) nameAddressesOf(app runfile.App) {
	for _, field := range [][2]string{
		{"appChannelAddress", app.AppChannelAddress}, {"placementHostAddress", app.PlacementHostAddress}, {"schedulerHostAddress", app.SchedulerHostAddress},
	} {
		if strings.TrimSpace(field[1]) != "" && !namesThisMachine(field[1]) {
			p.warn("%s of the app %s is left out, because a deployed sidecar runs beside its app, and uses the control plane that is there", field[0], app.AppID)
		}
	}
}
