package mapping

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// Edit is a change of the user's files that the builds need. It changes no line that exists.
type Edit struct {
	// Question asks for the user's consent.
	Question string
	// Path is absolute. Text has whole lines for the end of that file, which may not exist yet.
	Path, Text string
}

// addedTo returns what the Edits add to a file.
func (p *Project) addedTo(path string) (text string) {
	for _, edit := range p.Edits {
		if edit.Path == path {
			text += edit.Text
		}
	}
	return text
}

// offerDockerfile adds the Edits that give an app a Dockerfile, and returns that. Otherwise it refuses the app.
func (p *Project) offerDockerfile(app runfile.App) *candidate {
	name := app.AppID
	others := ""
	if near := slices.Concat(dockerfile.Near(codeDir(app)), dockerfile.Near(app.Dir), dockerfile.Glob(p.Dir, "[Dd]ockerfile")); len(near) > 0 {
		others = fmt.Sprintf(" (if %s builds it, set apps.%s.dockerfile=%[1]s)", dockerfile.Below(p.Dir, near[0]), name)
	}
	command := p.givenTo(app).Command
	if len(command) == 0 {
		command = forLinux(app.Command)
	}
	if len(command) == 0 {
		p.refuse("the app %s has neither a Dockerfile%s nor a command: set apps.%[1]s.command, with which we offer to write a Dockerfile, or set apps.%[1]s.image to a finished image", name, others)
		return nil
	}
	draft := p.draftFor(app, command)
	if draft == nil {
		p.refuse("the app %s has no Dockerfile%s, and we can write none that runs %s: put one into %s, or set apps.%[1]s.image to a finished image, "+
			"or set apps.%[1]s.command to one of Python, Node.js, Go, .NET, Maven or Gradle's wrapper", name, others, command[0], codeDir(app))
		return nil
	}
	if !draft.HasManifest {
		p.warn("No file declares the dependencies of the app %s, so its image has none. If it imports a package, declare that, and install it in the Dockerfile", name)
	}
	for _, missing := range draft.Outside {
		p.warn("The app %s uses %s, which its image lacks, because a build reaches nothing outside %s. Move it there, or write the Dockerfile yourself", name, missing, p.topOf(app))
	}
	file := filepath.Join(draft.Dir, plainNames[0])
	isTaken := dockerfile.In(draft.Dir, plainNames...) != "" || !slices.Contains([]string{"", draft.Text}, p.addedTo(file))
	if isTaken || draft.Dir != runfile.SourceDir(app.Dir) || p.hasOtherCodeBelow(app, draft) {
		file += "." + app.AppID
	}
	if p.addedTo(file) == "" {
		question := fmt.Sprintf("The app %s has no Dockerfile%s. Write %s for %s, which you then own?", name, others, file, draft.Language)
		p.Edits = append(p.Edits, Edit{Question: question, Path: file, Text: draft.Text})
		p.offerIgnoreFile(draft)
	}
	found := p.parseDockerfile(app, file, draft.Text)
	found.isForApp = true
	return found
}

// hasOtherCodeBelow reports whether another app would later take a plain Dockerfile in the app's directory for its own,
// although it needs another.
func (p *Project) hasOtherCodeBelow(app runfile.App, draft *dockerfile.Draft) bool {
	return slices.ContainsFunc(p.apps, func(other runfile.App) bool {
		if other.Image != "" || len(other.Command) == 0 || !dockerfile.Contains(app.Dir, other.Dir) {
			return false
		}
		own := p.draftFor(other, forLinux(other.Command))
		return own == nil || own.Dir != draft.Dir || own.Text != draft.Text
	})
}

func (p *Project) draftFor(app runfile.App, command []string) *dockerfile.Draft {
	pythonPath := cmp.Or(p.givenTo(app).Env["PYTHONPATH"], environ.Get(app.Env, "PYTHONPATH"))
	return dockerfile.DraftFor(dockerfile.App{Dir: app.Dir, Code: codeDir(app), Top: p.topOf(app), Command: command, PythonPath: pythonPath})
}

// offerIgnoreFile keeps the laptop's packages and compiled files out of a draft's image, unless the user has such a file.
func (p *Project) offerIgnoreFile(draft *dockerfile.Draft) {
	file := filepath.Join(draft.Dir, dockerfile.IgnoreName)
	offered := strings.Fields(p.addedTo(file))
	lines := slices.DeleteFunc(slices.Clone(draft.Ignored), func(line string) bool { return slices.Contains(offered, line) })
	if len(lines) > 0 && !layout.Exists(file) {
		p.offerLines(file, lines, "The image needs neither secrets nor what this machine has built")
	}
}

func (p *Project) offerLines(file string, lines []string, reason string) {
	question := fmt.Sprintf(`%s. Add "%s" to %s?`, reason, strings.Join(lines, `", "`), file)
	p.Edits = append(p.Edits, Edit{Question: question, Path: file, Text: strings.Join(lines, "\n") + "\n"})
}
