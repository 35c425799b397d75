package mapping

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// Build says how an engine makes an image.
type Build struct {
	// Dockerfile and Context are absolute paths. The Dockerfile may be one of the project's Edits.
	Dockerfile, Context string
	// Target is a stage, or "" for the last.
	Target string
	Args   map[string]string

	stage *dockerfile.Stage
}

// String names the file, and whatever differs from "docker build" in its directory.
func (b Build) String() string {
	var details []string
	if b.Context != filepath.Dir(b.Dockerfile) {
		details = append(details, "the context "+b.Context)
	}
	if b.Target != "" {
		details = append(details, "the stage "+b.Target)
	}
	if len(b.Args) > 0 {
		details = append(details, "the arguments "+strings.Join(slices.Sorted(maps.Keys(b.Args)), " and "))
	}
	if len(details) == 0 {
		return b.Dockerfile
	}
	return fmt.Sprintf("%s (with %s)", b.Dockerfile, strings.Join(details, ", "))
}

func (b Build) equals(other Build) bool {
	return b.Dockerfile == other.Dockerfile && b.Context == other.Context && b.Target == other.Target && maps.Equal(b.Args, other.Args)
}

// placeOf returns where the image has a directory of this machine, or "".
func (b Build) placeOf(dir string) string {
	if !dockerfile.Contains(b.Context, dir) {
		return ""
	}
	return b.stage.PlaceOf(dockerfile.Below(b.Context, dir))
}

// addBuild gives an app the image of its Dockerfile, and its command in that image.
func (p *Project) addBuild(app runfile.App, mapped *projectchart.App) {
	given := p.givenTo(app)
	found := p.findDockerfile(app)
	if found == nil && given.Image == "" {
		found = p.offerDockerfile(app)
	}
	if found == nil || found.stage == nil {
		return
	}
	mapped.Build = p.buildName(found.Build, app.AppID)
	if given.Image == "" && p.options.Given.Images[mapped.Build] == "" {
		p.checkSources(app, found.Build)
		p.checkSettingsFiles(app, found.Build)
	}
	if given.Command == nil && !p.runsOwnCommand(app, found) {
		mapped.Command = forLinux(app.Command)
	}
	if len(given.Command) > 0 || len(mapped.Command) > 0 {
		mapped.WorkingDir = p.workingDir(app, found.Build)
	} else if given.Image == "" {
		p.followImage(app, found.Build, mapped)
	}
}

// servers matches the base images that serve what a Dockerfile copies into them.
var servers = regexp.MustCompile(`(^|/)(nginx[\w-]*|httpd|caddy|tomcat|jetty)([:@]|$)|/azure-functions/|(^|/)php:.*apache`)

// runsOwnCommand reports whether the image starts the app. One command cannot start different programs, so the apps that
// share such an image run those of the run file, if the image has their code.
func (p *Project) runsOwnCommand(app runfile.App, found *candidate) bool {
	if found.stage.StartsSidecar() {
		p.replaceSidecarCommand(app, found.Build)
		return false
	}
	if len(app.Command) == 0 {
		return true
	}
	if !found.stage.HasCommand() {
		return servers.MatchString(found.stage.Base)
	}
	if !found.isForApp {
		p.warn("The command in %s does not name the app %s, so the app runs that of the run file. To run the image's own: --set apps.%[2]s.dockerfile=%s",
			found.Dockerfile, app.AppID, dockerfile.Below(p.Dir, found.Dockerfile))
		return false
	}
	other := p.otherProgramIn(found.Build, app)
	if other == "" {
		return true
	}
	pair := []string{app.AppID, other}
	slices.Sort(pair)
	if found.placeOf(app.Dir) != "" {
		if !p.isMigration(app.AppID) {
			p.warn("The apps %s and %s share %s, so each runs its command from the run file, and not the image's own", pair[0], pair[1], found.Dockerfile)
		}
		return false
	}
	p.refuse("the apps %s and %s share %s, whose command would start the same program for both: set apps.%[4]s.command to the app's command in the image, which is [] for the image's own, "+
		"or give it an image of its own with apps.%[4]s.dockerfile, .target or .buildArgs", pair[0], pair[1], found.Dockerfile, app.AppID)
	return true
}

// replaceSidecarCommand says why an app does not run a command such as "dapr run", whose sidecar would have none of the
// project's resources.
func (p *Project) replaceSidecarCommand(app runfile.App, b Build) {
	if len(app.Command) == 0 || b.placeOf(app.Dir) == "" {
		p.refuse("the command in %s starts a sidecar, but the deployed app %s gets its own: set apps.%[2]s.command to the command that starts only the app", b.Dockerfile, app.AppID)
		return
	}
	p.warn("The command in %s starts a sidecar, but the deployed app %s gets its own, so it runs the command of the run file", b.Dockerfile, app.AppID)
}

// otherProgramIn returns another app that would run the command of a build, although it runs another program than app.
// The other's values do not count: if web gets a command, the image's own is still that of web, and not that of worker.
func (p *Project) otherProgramIn(b Build, app runfile.App) string {
	for _, other := range p.apps {
		isSame := other.Dir == app.Dir && slices.Equal(other.Command, app.Command)
		isOnlyMigration := p.isMigration(other.AppID) && !p.isMigration(app.AppID) // The image's command stays that of app.
		isUnknown := len(other.Command) == 0 && !p.isMigration(app.AppID)
		if isSame || isOnlyMigration || isUnknown || other.Image != "" || other.AppID == app.AppID {
			continue
		}
		if found := p.findDockerfile(other); found != nil && found.isForApp && found.equals(b) {
			return other.AppID
		}
	}
	return ""
}

// workingDir returns where the app's command starts in the image, or "" for the image's own working directory.
func (p *Project) workingDir(app runfile.App, b Build) string {
	if dir := b.placeOf(app.Dir); dir != "" {
		if dir == b.stage.WorkDir {
			return ""
		}
		return dir
	}
	isBelow := dockerfile.Contains(b.Context, app.Dir) && b.Context != app.Dir && filepath.Dir(b.Dockerfile) != app.Dir
	if !isBelow || b.stage.HasCommand() || p.givenTo(app).WorkingDir != "" {
		return ""
	}
	// The code has come from another stage, or in parts.
	if b.stage.WorkDir == "" {
		p.refuse("the app %s runs in a subdirectory of its image, so %s must end in the directory of the code, with an absolute path such as \"WORKDIR /app\". Or set apps.%[1]s.workingDir",
			app.AppID, b.Dockerfile)
	}
	return path.Join(b.stage.WorkDir, dockerfile.Below(b.Context, app.Dir))
}

var (
	windowsPaths  = strings.NewReplacer("Scripts/python.exe", "bin/python", `Scripts\python.exe`, "bin/python", `\`, "/")
	windowsEnding = regexp.MustCompile(`(?i)\.(exe|cmd|bat)$`)
)

// forLinux changes the program of a command that was written on Windows.
func forLinux(command []string) []string {
	command = slices.Clone(command)
	if len(command) > 0 {
		command[0] = windowsEnding.ReplaceAllString(windowsPaths.Replace(command[0]), "")
	}
	return command
}

var notInRepository = regexp.MustCompile(`[^a-z0-9-]+`)

// buildName returns the name of an image: that of the project for the Dockerfile beside the run file, and otherwise that
// name followed by the first app's ID.
func (p *Project) buildName(b Build, appID string) string {
	for name, known := range p.Builds {
		if known.equals(b) {
			return name
		}
	}
	name := p.Name
	isPlain := b.Dockerfile == dockerfile.In(p.Dir, plainNames...) || b.Dockerfile == filepath.Join(p.Dir, plainNames[0])
	if _, isTaken := p.Builds[name]; isTaken || !isPlain || b.Target != "" || len(b.Args) > 0 {
		name += "-" + strings.Trim(notInRepository.ReplaceAllString(strings.ToLower(appID), "-"), "-")
	}
	p.Builds[name] = b
	p.Values.Images[name] = ""
	return name
}

// givenTo returns the user's values for an app, over those for all apps.
func (p *Project) givenTo(app runfile.App) projectchart.App { return p.options.Given.App(app.AppID) }
