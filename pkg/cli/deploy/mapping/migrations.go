package mapping

import (
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

// isMigration reports whether an app runs once for each release. The value replicas makes it an ordinary app.
func (p *Project) isMigration(appID string) bool {
	isAwaited := slices.ContainsFunc(p.apps, func(other runfile.App) bool { return other.DependsOn[appID] == runner.Completed })
	return isAwaited && p.options.Given.Apps[appID].Replicas == nil
}

// withSidecars returns the run file and the Project's apps without the migrations. Those get no sidecar, because they run
// before the release has the components and the Configuration that it would load.
func (p *Project) withSidecars(file *runfile.File) (*runfile.File, []runfile.App) {
	isMigration := func(app runfile.App) bool { return p.isMigration(app.AppID) } // Only a sole app gets another ID.
	rest := *file
	rest.Apps = slices.DeleteFunc(slices.Clone(file.Apps), isMigration)
	return &rest, slices.DeleteFunc(slices.Clone(p.apps), isMigration)
}

// addMigrations numbers them in the order of the run file, which has each after its dependencies. It follows the other
// apps, because an image is named after its first app.
func (p *Project) addMigrations() {
	positions := make(map[string]int)
	for _, app := range p.apps {
		if !p.isMigration(app.AppID) {
			continue
		}
		if positions[app.AppID] == 0 {
			positions[app.AppID] = len(positions) + 1
		}
		p.checkMigration(app)
		mapped := projectchart.App{Migration: positions[app.AppID], Database: projectchart.Database(app.Database)}
		mapped.Env = p.mapVariables(app)
		p.mapImage(app, &mapped)
		if p.sharesFinishedImage(app) {
			mapped.Command = forLinux(app.Command)
		}
		if p.givenTo(app).Command == nil {
			p.mapArguments(app, mapped.Command)
		}
		p.addApp(app.AppID, mapped)
	}
}

// sharesFinishedImage reports whether the command of a migration's containerImage would start another app.
func (p *Project) sharesFinishedImage(app runfile.App) bool {
	return app.Image != "" && slices.ContainsFunc(p.apps, func(other runfile.App) bool { return other.Image == app.Image && other.AppID != app.AppID })
}

// checkMigration names what a migration has only on this machine.
func (p *Project) checkMigration(app runfile.App) {
	const orLeaveOut = "or leave it out with --set apps.%[1]s.replicas=0"
	if app.AppPort != 0 || app.FreeAppPort || app.CreateService {
		p.refuse("the app %s must complete, so it is deployed as a migration, which nothing can call: remove its appPort and createService, "+orLeaveOut, app.AppID)
	}
	for _, id := range slices.Sorted(maps.Keys(app.DependsOn)) {
		replicas := p.options.Given.Apps[id].Replicas
		isLeftOut := replicas != nil && *replicas == 0
		if !p.isMigration(id) && !isLeftOut {
			p.refuse("the app %s must complete, so it is deployed as a migration, which runs before all other apps: remove %s from its dependsOn, "+orLeaveOut, app.AppID, id)
		}
	}
	if app.Database == "" {
		p.warn(`The app %s must complete, so it runs once for each release, before the other apps and without a sidecar. If it only prepares this machine, move it to "steps"`, app.AppID)
	}
}
