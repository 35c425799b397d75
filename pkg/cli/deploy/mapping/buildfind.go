package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// plainNames are those of a Dockerfile that names no app.
var plainNames = []string{"Dockerfile", "Containerfile"}

// candidate is a Dockerfile for an app. Its stage is nil if the file has been refused.
type candidate struct {
	Build
	text string
	// isForApp says that the file's command is meant for the app: by a value, its name, its place or its text.
	isForApp bool
}

// findDockerfile returns the one that the values name, or else the nearest that builds the app's code, or nil.
func (p *Project) findDockerfile(app runfile.App) *candidate {
	if given := p.givenTo(app).Dockerfile; given != "" {
		found := p.readDockerfile(app, p.absolute(given))
		found.isForApp = true
		return found
	}
	code := codeDir(app)
	source := runfile.SourceDir(app.Dir)
	for _, dir := range dockerfile.Upward(code, p.topOf(app)) {
		named := dockerfile.In(dir, "Dockerfile."+app.AppID, app.AppID+".Dockerfile")
		file := cmp.Or(named, dockerfile.In(dir, plainNames...))
		if file == "" || isEmpty(file) {
			continue
		}
		found := p.readDockerfile(app, file)
		if found.stage == nil || named != "" {
			found.isForApp = true
			return found
		}
		isAbove := dir != source && dockerfile.Contains(dir, source)
		found.isForApp = !isAbove || mentions(found.text, filepath.Base(source))
		if !isAbove || found.buildsCodeOf(app) {
			return found
		}
	}
	return nil
}

// isEmpty reports whether a Dockerfile is only a placeholder.
func isEmpty(file string) bool {
	text, err := dockerfile.Read(file)
	return err == nil && strings.TrimSpace(text) == ""
}

// buildsCodeOf reports whether a Dockerfile above an app's directory is no other service's.
func (c *candidate) buildsCodeOf(app runfile.App) bool {
	isRead := len(c.stage.Sources) == 0 || c.stage.Reads(dockerfile.Below(c.Context, runfile.SourceDir(app.Dir)))
	if !isRead || dockerfile.IsForOtherLanguage(c.text, c.stage, forLinux(app.Command)) {
		return false
	}
	return !c.stage.HasCommand() || c.isForApp || c.placeOf(app.Dir) != ""
}

// mentions reports whether a Dockerfile has a name as the beginning or a part of a relative path, or as a word. So
// "WORKDIR /app" does not name the directory app.
func mentions(text, name string) bool {
	return regexp.MustCompile(`(?m)^[^#\n]*([\s"'=]|[\w.]/)` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `([\s"'/]|\.dll|$)`).MatchString(text)
}

// codeDir returns the directory of the app's source code. It is the same before and after a build on this machine.
func codeDir(app runfile.App) string { return runfile.SourceDir(namedDir(app)) }

// namedDir returns the app's directory, or one below it that the command names, as "dotnet run --project src/Api" does.
func namedDir(app runfile.App) string {
	for i, word := range app.Command {
		// The program may be in a virtual environment, and an option may name any file.
		isOperand := i > 0 && (!strings.HasPrefix(app.Command[i-1], "-") || slices.Contains(projectOptions, app.Command[i-1]))
		named := filepath.Join(app.Dir, strings.ReplaceAll(word, `\`, "/"))
		info, err := os.Stat(named)
		if !isOperand || !dockerfile.Contains(app.Dir, named) {
			continue
		}
		if runfile.SourceDir(named) != named && strings.ContainsAny(word, `/\`) {
			return named
		}
		if err != nil {
			continue
		}
		if !info.IsDir() {
			return filepath.Dir(named)
		}
		// A word such as "test" in "npm run test" is no path.
		if strings.ContainsAny(word, `/\`) || strings.HasPrefix(app.Command[i-1], "-") {
			return named
		}
	}
	return app.Dir
}

// projectOptions are followed by the place of the code.
var projectOptions = []string{"--project", "--prefix", "--directory", "--cwd", "-C", "-jar", "-u"}

// topOf returns the highest directory that may have an app's Dockerfile: the nearest that has the app and the run file.
func (p *Project) topOf(app runfile.App) string {
	for _, dir := range dockerfile.Upward(p.Dir, p.repositoryOf(app.Dir)) {
		if dockerfile.Contains(dir, app.Dir) {
			return dir
		}
	}
	return app.Dir
}

// repositoryOf returns the root of a directory's Git repository. Without one, it returns the nearest directory that has
// the run file too. It never returns the home directory, or one above that.
func (p *Project) repositoryOf(dir string) string {
	shared := ""
	for _, above := range dockerfile.Upward(dir, filepath.VolumeName(dir)+string(filepath.Separator)) {
		if above == filepath.Dir(above) || dockerfile.Contains(above, p.options.Machine.Home) {
			break
		}
		if layout.Exists(filepath.Join(above, ".git")) && dockerfile.Contains(above, p.Dir) {
			return above
		}
		if shared == "" && dockerfile.Contains(above, p.Dir) {
			shared = above
		}
	}
	return cmp.Or(shared, p.Dir)
}

// absolute returns a path from the values, which is relative to the run file.
func (p *Project) absolute(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(p.Dir, path)
}

func (p *Project) readDockerfile(app runfile.App, file string) *candidate {
	text, err := dockerfile.Read(file)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s does not exist: set apps.%s.dockerfile to a path that starts at the run file", file, app.AppID)
	}
	if err != nil {
		p.refuse("%v", err)
		return &candidate{}
	}
	return p.parseDockerfile(app, file, text)
}

func (p *Project) parseDockerfile(app runfile.App, file, text string) *candidate {
	given := p.givenTo(app)
	b := Build{Dockerfile: file, Target: given.Target, Args: given.BuildArgs}
	var err error
	if b.stage, err = dockerfile.Parse(text, b.Target, b.Args); err != nil {
		p.refuse("%s: %v", file, err)
		return &candidate{}
	}
	if given.Context == "" {
		b.Context = p.findContext(app, b)
	} else {
		b.Context = p.absolute(given.Context)
	}
	if info, err := os.Stat(b.Context); err != nil || !info.IsDir() {
		p.refuse("%s is no directory: set apps.%s.context to one, with a path that starts at the run file", b.Context, app.AppID)
		return &candidate{}
	}
	return &candidate{Build: b, text: text}
}

// findContext returns the nearest directory in which the fewest sources of a build are missing.
func (p *Project) findContext(app runfile.App, b Build) string {
	dir := filepath.Dir(b.Dockerfile)
	dirs := append(dockerfile.Upward(dir, p.repositoryOf(dir)), app.Dir)
	// A directory such as docker/ has only the Dockerfile, so "COPY . ." cannot mean that.
	if entries, _ := os.ReadDir(dir); !slices.ContainsFunc(entries, isNotForDocker) && !dockerfile.Contains(dir, app.Dir) {
		dirs = slices.Insert(dirs, 0, app.Dir)
	}
	return slices.MinFunc(dirs, func(one, other string) int {
		return len(missingIn(one, b.stage)) - len(missingIn(other, b.stage))
	})
}

func isNotForDocker(entry fs.DirEntry) bool {
	return !strings.Contains(strings.ToLower(entry.Name()), "docker")
}

// missingIn returns the sources of a stage that a context lacks.
func missingIn(context string, stage *dockerfile.Stage) []string {
	return slices.DeleteFunc(slices.Clone(stage.Sources), func(source string) bool {
		return strings.Contains(source, "$") || len(dockerfile.Glob(context, source)) > 0
	})
}

// checkSources only warns, because a pipeline may create the files before its build.
func (p *Project) checkSources(app runfile.App, b Build) {
	// A pattern such as "yarn.lock*" is meant to match nothing at times, but "target/*.jar" is not.
	isOptional := func(source string) bool {
		return strings.ContainsAny(source, "*?[") && len(dockerfile.Glob(b.Context, path.Dir(source))) > 0
	}
	missing := slices.DeleteFunc(missingIn(b.Context, b.stage), isOptional)
	if len(missing) > 0 {
		p.warn("%s has a COPY of %s, which its context %s lacks: create that before the build, or set apps.%s.context", b.Dockerfile, missing[0], b.Context, app.AppID)
	}
}
