package dockerfile

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/starter"
)

// App is one that has no Dockerfile.
type App struct {
	// Dir is where the command starts, and Code has the source code. The app's manifest, such as go.mod, is in
	// Code or above, up to Top. All are absolute.
	Dir, Code, Top string
	// Command is not empty, and is for Linux.
	Command []string
	// PythonPath is the value of the variable PYTHONPATH.
	PythonPath string
}

// Draft is a Dockerfile for an App. Like that of a new project, it has the language's tools, and no command.
type Draft struct {
	// Language is a title, such as "C#".
	Language string
	// Dir is the context, and the directory of the file.
	Dir, Text string
	// Ignored has the patterns for a new ignore file.
	Ignored []string
	// HasManifest is false if no file declares the app's dependencies, so that the image has none.
	HasManifest bool
	// Outside has the paths that the app uses and no context can have, because they are not below App.Top.
	Outside []string
}

// language says how to recognize and to build an app. Its name is that of "dapr new".
type language struct {
	name, title string
	// programs matches the names of its tools. manifests are patterns for the files that declare dependencies.
	programs  *regexp.Regexp
	manifests []string
	// packages are those of the programs that its base image lacks, and install is the command that adds one.
	packages []string
	install  string
	// base is the image for a project that names no version. It is older than that of "dapr new" where a new version
	// often breaks existing projects. Without it, a draft has the base of "dapr new".
	base string
	// images matches its base images, and the packages that bring it into another image.
	images *regexp.Regexp
	// outputs are what its tools write on a laptop.
	outputs []string
	// add gets the directory with the nearest manifest, or else that of the app. It reports whether it knows a way.
	add func(s *steps, app App, dir string) bool
}

// steps are the lines that differ between drafts.
type steps struct {
	// context has all that the app needs. version replaces that at the end of the base's tag, unless it is "".
	context, version string
	outside          []string
	// tools runs as root. dependencies runs before the code is copied. build has the shell commands that run after that.
	tools, dependencies, build []string
}

var languages = []language{
	{
		name: "python", title: "Python", add: (*steps).addPython, images: regexp.MustCompile(`python|conda`),
		base:     fmt.Sprintf("docker.io/library/python:3.%d-slim", defaultPythonMinor),
		programs: regexp.MustCompile(`^(python[\d.]*|uv|poetry|pipenv|uvicorn|gunicorn|flask|fastapi)$`),
		packages: []string{"uvicorn", "gunicorn", "flask"}, install: "pip --python /app/.venv/bin/python install --no-cache-dir",
		manifests: []string{"requirements.txt", "pyproject.toml", "Pipfile"}, outputs: []string{"**/.venv", "**/__pycache__"},
	},
	{
		name: "javascript", title: "JavaScript", add: (*steps).addNode, images: regexp.MustCompile(`node|oven/bun`),
		base:     fmt.Sprintf("docker.io/library/node:%d-slim", defaultNode),
		programs: regexp.MustCompile(`^(node|npm|npx|yarn|pnpm|bun|nodemon|ts-node|tsx)$`),
		packages: []string{"nodemon", "ts-node", "tsx"}, install: "npm install --no-save --no-audit --no-fund",
		manifests: []string{"package.json"}, outputs: []string{"**/node_modules"},
	},
	{
		name: "go", title: "Go", add: (*steps).addGo, images: regexp.MustCompile(`golang`),
		programs: regexp.MustCompile(`^go$`), manifests: []string{"go.mod"},
	},
	{
		name: "java", title: "Java", add: (*steps).addJava, images: regexp.MustCompile(`maven|gradle|temurin|jdk|jre`),
		base:      "docker.io/library/maven:3.9-eclipse-temurin-17", // A project's Gradle or Lombok refuses a later Java than it knows.
		programs:  regexp.MustCompile(`^(java|mvnw?|gradlew?)$`),
		manifests: []string{"pom.xml", "build.gradle", "build.gradle.kts"}, outputs: []string{"**/target", "**/.gradle"},
	},
	{
		name: "csharp", title: "C#", add: (*steps).addDotnet, images: regexp.MustCompile(`dotnet`),
		programs:  regexp.MustCompile(`^dotnet$`),
		manifests: []string{"*.csproj"}, outputs: []string{"**/bin", "**/obj", "**/launchSettings.json"}, // That file chooses the mode for development.
	},
}

// languagesOf returns the language of a command's program, or all if that does not tell.
func languagesOf(command []string) []language {
	for _, l := range languages {
		if len(command) > 0 && l.programs.MatchString(path.Base(command[0])) {
			return []language{l}
		}
	}
	return languages
}

// IsForOtherLanguage reports whether a Dockerfile begins with the image of one language, and has no word of the command's.
func IsForOtherLanguage(text string, stage *Stage, command []string) bool {
	hasKnownBase := slices.ContainsFunc(languages, func(l language) bool { return l.images.MatchString(stage.Base) })
	isMentioned := slices.ContainsFunc(languagesOf(command), func(l language) bool { return l.images.MatchString(text) })
	return hasKnownBase && !isMentioned
}

// DraftFor returns a Dockerfile in which the app's command works, or nil for an unknown language, build tool or program.
func DraftFor(app App) *Draft {
	candidates := languagesOf(app.Command)
	for _, dir := range Upward(app.Code, app.Top) {
		for _, l := range candidates {
			if has(dir, l.manifests...) && l.provides(dir, app.Command[0]) {
				return l.draft(app, dir)
			}
		}
	}
	if len(candidates) > 1 {
		return nil
	}
	return candidates[0].draft(app, app.Dir)
}

func has(dir string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return len(Glob(dir, pattern)) > 0 })
}

const (
	draftHeader = `# "dapr deploy" has written this file once, and it is yours to change.
# It has no command, so an app runs the one in its run file. If you add a CMD or an ENTRYPOINT, that runs instead.`
	draftUser = `RUN useradd --uid 65532 --gid 0 --home-dir /app --create-home dapr && chmod -R g=u /app
ENV HOME=/app
USER 65532:0
WORKDIR /app`
	draftShare = `# OpenShift assigns another user, which is in the group 0.
RUN find . ! -type l ! -perm -g=rw -exec chmod g=u {} +`
)

var lastVersion = regexp.MustCompile(`[\d.]+(-slim)?$`)

func (l language) draft(app App, dir string) *Draft {
	s := &steps{context: dir}
	s.include(app.Dir, app.Top)
	if !l.add(s, app, dir) {
		return nil
	}
	s.addProgram(l, dir, app.Command[0])
	own, _ := Parse(starter.Dockerfile(l.name), "", nil) // a test parses each
	base := cmp.Or(l.base, own.Base)
	if s.version != "" {
		base = lastVersion.ReplaceAllString(base, s.version+"${1}")
	}
	lines := slices.Concat([]string{draftHeader, "FROM " + base}, s.tools, []string{draftUser}, s.dependencies)
	lines = append(lines, "COPY --chown=65532:0 . .")
	if len(s.build) > 0 {
		lines = append(lines, run(s.build...))
	}
	lines = append(lines, draftShare)
	ignored := slices.Concat([]string{".git", "**/.dapr", "**/*.env", "**/.env.*", "**/secrets.json", "**/*.state", "**/*.backup"}, l.outputs)
	return &Draft{Language: l.title, Dir: s.context, Text: strings.Join(lines, "\n") + "\n", Ignored: ignored, HasManifest: has(dir, l.manifests...), Outside: s.outside}
}

// run returns the instruction for shell commands whose files the group may change too.
func run(commands ...string) string { return "RUN umask 002 && " + strings.Join(commands, " && ") }

var plainPath = regexp.MustCompile(`^[\w./-]+$`)

// argument returns a path below the context as a word for the shell.
func argument(context, name string) string {
	word := Below(context, name)
	if word != "." {
		word = "./" + word
	}
	if plainPath.MatchString(word) {
		return word
	}
	return fmt.Sprintf("'%s'", strings.NewReplacer("'", `'\''`, "\n", "?").Replace(word))
}
