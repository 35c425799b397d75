package mapping

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

const dockerfile = "Dockerfile"

// addBuild gives an app the image of the nearest Dockerfile, and its command in that image.
func (p *Project) addBuild(app runfile.App, mapped *projectchart.App) {
	dir := p.nearestDockerfile(app.Dir)
	if dir == "" {
		p.refuse("the app %s has no image: put a Dockerfile into %s or beside the run file, or name an image in containerImage", app.AppID, app.Dir)
		return
	}
	mapped.Build = p.buildName(dir, app.AppID)
	mapped.Command = slices.Clone(app.Command)
	if len(app.Command) > 0 {
		mapped.Command[0] = forLinux.Replace(app.Command[0])
	}
	if dir == app.Dir {
		return
	}
	root := workDir(filepath.Join(dir, dockerfile))
	if root == "" {
		p.refuse("the app %s runs in a subdirectory of its image, so %s must end in the project's directory, with an absolute path such as \"WORKDIR /app\"",
			app.AppID, filepath.Join(dir, dockerfile))
	}
	below, _ := filepath.Rel(dir, app.Dir) // dir contains the app's directory
	mapped.WorkingDir = path.Join(root, filepath.ToSlash(below))
}

// forLinux changes the program of a run file that was written on Windows.
var forLinux = strings.NewReplacer("Scripts/python.exe", "bin/python", `Scripts\python.exe`, "bin/python", `\`, "/")

// nearestDockerfile returns dir or the nearest directory above it in the project that has a Dockerfile, or "".
func (p *Project) nearestDockerfile(dir string) string {
	for !layout.Exists(filepath.Join(dir, dockerfile)) {
		below, err := filepath.Rel(p.Dir, dir)
		if err != nil || below == "." || !filepath.IsLocal(below) {
			return ""
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

// buildName returns the name of a directory's image: that of the project, followed by the first app's ID in a subdirectory.
func (p *Project) buildName(dir, appID string) string {
	for name, known := range p.Builds {
		if known == dir {
			return name
		}
	}
	name := p.Name
	if dir != p.Dir {
		name += "-" + appID
	}
	p.Builds[name] = dir
	p.Values.Images[name] = ""
	return name
}

var instruction = regexp.MustCompile(`(?im)^[ \t]*(FROM|WORKDIR)[ \t]+"?([^"\s]+)`)

// workDir returns the working directory of a Dockerfile's last stage, or "" if only a build could tell.
func workDir(file string) (dir string) {
	text, _ := textfile.Read(file) // the engine reports a file that cannot be read
	for _, match := range instruction.FindAllStringSubmatch(string(text), -1) {
		switch {
		case strings.EqualFold(match[1], "FROM"), strings.Contains(match[2], "$"):
			dir = ""
		case path.IsAbs(match[2]):
			dir = match[2]
		case dir != "":
			dir = path.Join(dir, match[2])
		}
	}
	return dir
}
