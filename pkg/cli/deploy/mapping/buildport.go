package mapping

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// portVariables tell an app where to listen, by convention.
var portVariables = []string{"PORT", "SERVER_PORT"}

// followImage lets an app that runs its image's own command agree with its sidecar on the port. appPort describes the
// command of the run file, which may listen elsewhere.
func (p *Project) followImage(app runfile.App, b Build, mapped *projectchart.App) {
	if mapped.Port == 0 || p.givenTo(app).Port != 0 {
		return
	}
	fixed := b.stage.Port()
	if fixed != 0 && fixed != mapped.Port {
		p.warn("The app %s gets the port %d, on which the command of %s listens. If it does not, set apps.%[1]s.port", app.AppID, fixed, b.Dockerfile)
	}
	mapped.Port = cmp.Or(fixed, mapped.Port)
	port := strconv.Itoa(mapped.Port)
	if mapped.Env["APP_PORT"] != "" {
		mapped.Env["APP_PORT"] = port
	}
	isSettled := fixed != 0 || mapped.AssignedPort
	for _, name := range portVariables {
		if own := b.stage.Variable(name); own != "" && own != port {
			mapped.Env[name] = cmp.Or(mapped.Env[name], port)
			isSettled = true
		}
	}
	// Many an EXPOSE is out of date, so it decides nothing.
	exposed := b.stage.Exposed
	if !isSettled && len(exposed) > 0 && !slices.Contains(exposed, mapped.Port) {
		p.warn("%s exposes the port %d, but the sidecar calls the app %s on %d. If the image listens on the first, add --set apps.%[3]s.port=%[2]d",
			b.Dockerfile, exposed[0], app.AppID, mapped.Port)
	}
}
