package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Promotion has the images that run in another environment.
type Promotion struct {
	// From is the name of that environment, and Values are those of its revision, with the digests of its images.
	From   string
	Values projectchart.Values
	// AllowUntested accepts a working tree whose files differ from those of that revision.
	AllowUntested bool
	// IsOfBackup says that the Values are from a backup, which has no record of those files.
	IsOfBackup bool
}

// takePromotedImages gives each app the image that it has in the other environment, whatever the values of this one say.
func (p *planner) takePromotedImages() {
	if p.Promotion == nil {
		return
	}
	name, from := p.Promotion.From, p.Promotion.Values
	p.checkTested()
	if given := p.Overrides.Given.Architecture; given != "" && from.Architecture != "" && given != from.Architecture {
		p.refuse(`the value architecture is %s, but the images of %s are for %s: give both environments the same, or build others with "dapr deploy -e %s"`,
			given, name, from.Architecture, p.Values.Environment)
	}
	for _, appID := range slices.Sorted(maps.Keys(p.Values.Apps)) {
		app := p.Values.Apps[appID]
		source, exists := from.Apps[appID]
		isSameBuild := app.Dockerfile == source.Dockerfile && app.Context == source.Context && app.Target == source.Target && maps.Equal(app.BuildArgs, source.BuildArgs)
		given := p.Overrides.Given
		switch {
		case !exists:
			p.refuse(`%s does not have the app %s, so there is no image to promote: first run "dapr deploy -e %[1]s"`, name, appID)
			continue
		case !isSameBuild:
			p.refuse(`the values dockerfile, context, target or buildArgs of %s differ from those in %s, whose image was built with its own: make them equal, or run "dapr deploy -e %s"`,
				appID, name, p.Values.Environment)
		case given.Apps[appID].Image != "", app.Image == "" && given.Images[app.Build] != "":
			p.warn("The app %s gets the image that runs in %s, in place of the one that the values name", appID, name)
		}
		app.Build = source.Build
		app.Image = source.Image
		p.Values.Apps[appID] = app
	}
	p.Values.Architecture = from.Architecture
	p.Values.Images = make(map[string]string)
	maps.Copy(p.Values.Images, from.Images)
	maps.Copy(p.Values.Images, p.Images.References) // These are the copies in this environment's registry.
}

// checkTested refuses to combine the images with a run file or resources that they have not run with.
func (p *planner) checkTested() {
	name, tested := p.Promotion.From, p.Promotion.Values.Provenance
	paths := union(slices.Collect(maps.Keys(tested.Files)), slices.Collect(maps.Keys(p.Provenance.Files)))
	changed := strings.Join(slices.DeleteFunc(paths, func(path string) bool { return tested.Files[path] == p.Provenance.Files[path] }), ", ")
	switch {
	case changed == "", p.Promotion.IsOfBackup:
	case p.Promotion.AllowUntested:
		p.warn("As --allow-untested allows, the images get files that they have not run with in %s: %s", name, changed)
	case len(tested.Files) == 0:
		p.refuse(`%s has no record of the files that it was deployed from: first run "dapr deploy -e %[1]s", or add --allow-untested`, name)
	case tested.Commit != "" && !tested.Dirty:
		p.refuse(`these files differ from those that %s was deployed from: %s. Check out the commit %s, or first run "dapr deploy -e %[1]s", or add --allow-untested`,
			name, changed, tested.Version())
	default:
		p.refuse(`these files differ from those that %s was deployed from: %s. First run "dapr deploy -e %[1]s", or add --allow-untested`, name, changed)
	}
}
