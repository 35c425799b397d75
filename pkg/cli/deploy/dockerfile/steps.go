package dockerfile

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// textOf returns the text of the files in a directory that match the patterns. The build reports one that cannot be read.
func textOf(dir string, patterns ...string) string {
	var all strings.Builder
	for _, pattern := range patterns {
		for _, file := range Glob(dir, pattern) {
			text, _ := textfile.Read(file)
			all.Write(text)
		}
	}
	return all.String()
}

// localRequirement matches a line of requirements.txt that may need other files.
var localRequirement = regexp.MustCompile(`(?m)^\s*[-.]|file:`)

func (s *steps) addPython(app App, dir string) bool {
	const venv = "python3 -m venv /app/.venv"
	const install = "pip install --no-cache-dir --requirement requirements.txt"
	s.dependencies = []string{"ENV PATH=/app/.venv/bin:$PATH PYTHONUNBUFFERED=1"}
	s.version = pythonVersion(app, dir)
	// Code that changes its search path imports from the directories above it.
	if strings.Contains(textOf(app.Code, "*.py"), "sys.path.") {
		s.include(app.Top, app.Top)
	}
	// An absolute entry names a directory of the image.
	for entry := range strings.SplitSeq(app.PythonPath, ":") {
		if !path.IsAbs(entry) {
			s.include(filepath.Join(app.Dir, entry), app.Top)
		}
	}
	for _, match := range parentRequirement.FindAllStringSubmatch(textOf(dir, "requirements.txt", "pyproject.toml"), -1) {
		s.include(filepath.Join(dir, match[1]), app.Top)
	}
	program := path.Base(app.Command[0])
	isProject := has(dir, "pyproject.toml") && !has(dir, "requirements.txt")
	switch {
	case program == "poetry" || isProject && has(dir, "poetry.lock"):
		s.tools = []string{"RUN pip install --no-cache-dir poetry", "ENV VIRTUAL_ENV=/app/.venv"}
		s.buildIn(dir, venv, poetryInstall(dir))
	case program == "uv" || isProject:
		s.tools = []string{"RUN pip install --no-cache-dir uv", "ENV UV_PROJECT_ENVIRONMENT=/app/.venv UV_NO_SYNC=1"}
		if has(dir, "pyproject.toml") {
			s.buildIn(dir, "uv sync --no-cache")
		} else if has(dir, "requirements.txt") {
			s.buildIn(dir, venv, install)
		}
	case program == "pipenv" || has(dir, "Pipfile") && !has(dir, "requirements.txt"):
		s.tools = []string{"RUN pip install --no-cache-dir pipenv", "ENV VIRTUAL_ENV=/app/.venv"}
		s.buildIn(dir, venv, "pipenv install")
	case !has(dir, "requirements.txt"):
		s.buildIn(s.context, venv)
	case dir != s.context || localRequirement.MatchString(textOf(dir, "requirements.txt")):
		s.buildIn(dir, venv, install)
	default:
		s.dependencies = append(s.dependencies, "COPY --chown=65532:0 requirements.txt ./", run(venv, install))
	}
	s.linkEnvironment(app)
	return true
}

// parentRequirement matches the path of a dependency outside the project's directory.
var parentRequirement = regexp.MustCompile(`(?m)(?:^|[\s"':])(\.\./[\w./-]*)`)

// poetryInstall installs the project itself only for its scripts, because that fails for one that is no package.
func poetryInstall(dir string) string {
	if strings.Contains(textOf(dir, "pyproject.toml"), ".scripts]") {
		return "poetry install"
	}
	return "poetry install --no-root"
}

// buildIn sets the commands of the build, and the directory in which they run. The context must be final.
func (s *steps) buildIn(dir string, commands ...string) {
	if dir != s.context {
		s.build = []string{"cd " + argument(s.context, dir)}
	}
	s.build = append(s.build, commands...)
}

// packageFile has what a build needs of a package.json.
type packageFile struct {
	Workspaces any
	Engines    struct{ Node string }
	Scripts    struct{ Build string }
}

func readPackage(dir string) (p packageFile) {
	_ = json.Unmarshal([]byte(textOf(dir, "package.json")), &p) // the build reports a mistake
	return p
}

func (s *steps) addNode(app App, dir string) bool {
	s.version = nodeVersion(app, dir)
	workspace := dir
	for _, above := range slices.Backward(Upward(dir, app.Top)) {
		if has(above, "pnpm-workspace.yaml") || readPackage(above).Workspaces != nil {
			workspace = above
		}
	}
	s.include(workspace, app.Top)
	for _, match := range parentImport.FindAllStringSubmatch(textOf(dir, "package.json", "*.[jt]s", "*.[cm]js"), -1) {
		s.include(filepath.Join(dir, match[1]), app.Top)
	}
	program := path.Base(app.Command[0])
	if !slices.Contains([]string{"node", "npm", "npx", "yarn", "pnpm", "bun"}, program) {
		s.dependencies = []string{fmt.Sprintf("ENV PATH=%q", path.Join("/app", Below(s.context, workspace), "node_modules/.bin")+":$PATH")}
	}
	switch {
	case program == "bun" || has(workspace, "bun.lock*"):
		s.tools = []string{"RUN npm install --global bun"}
		s.buildIn(workspace, "bun install")
	case program == "pnpm" || has(workspace, "pnpm-lock.yaml"):
		s.tools = []string{"RUN npm install --global pnpm"}
		s.buildIn(workspace, "pnpm install")
	case program == "yarn" || has(workspace, "yarn.lock"):
		s.tools = []string{"RUN command -v yarn || npm install --global yarn"} // not every version's image has it
		s.buildIn(workspace, "yarn install")
	case has(workspace, "package.json"):
		s.buildIn(workspace, "npm install --no-audit --no-fund")
	}
	if readPackage(dir).Scripts.Build != "" && !slices.Contains(app.Command, "dev") {
		s.build = append(s.build, "npm run build --prefix "+argument(workspace, dir))
	}
	return true
}

// parentImport matches the path of a module or a package outside the project's directory.
var parentImport = regexp.MustCompile(`(?:(?:from |require\()["']|"file:)(\.\./[^"']*)`)

func (s *steps) addGo(app App, dir string) bool {
	for _, above := range Upward(dir, app.Top) {
		if has(above, "go.work") {
			s.include(above, app.Top)
		}
	}
	// Each "replace" of a module by a directory.
	for _, match := range localModule.FindAllStringSubmatch(textOf(dir, "go.mod"), -1) {
		s.include(filepath.Join(dir, match[1]), app.Top)
	}
	program := app.Command[0]
	isBinary := strings.Contains(program, "/") && !path.IsAbs(program) && path.Ext(program) == ""
	switch {
	case isBinary && has(app.Code, "*.go"):
		s.buildIn(app.Code, "go build -o "+argument(app.Code, filepath.Join(app.Dir, program))+" .")
	case isBinary:
		return false
	case has(dir, "go.mod"):
		s.buildIn(app.Code, "go build -o /dev/null ./...")
	}
	return true
}

var localModule = regexp.MustCompile(`=>\s*(\.\.\S*)`)

// include widens the context until it has a path, but not beyond top.
func (s *steps) include(name, top string) {
	for _, dir := range Upward(s.context, top) {
		if Contains(dir, name) {
			s.context = dir
			return
		}
	}
	s.outside = append(s.outside, name)
}

// javaVersion matches a version after the default, in the settings of Maven or Gradle.
var javaVersion = regexp.MustCompile(`(?:<(?:java\.version|maven\.compiler\.\w+|release)>|JavaLanguageVersion\.of\(|JavaVersion\.VERSION_|Compatibility = ['"]?)(2\d)\b`)

func (s *steps) addJava(app App, dir string) bool {
	const maven = "mvn --batch-mode --quiet -DskipTests install"
	parent := dir
	for _, above := range Upward(dir, app.Top)[1:] {
		isModule := strings.Contains(textOf(above, "pom.xml"), Below(above, parent)+"</module>")
		if isModule || has(above, "settings.gradle*") {
			parent = above
		}
	}
	s.include(parent, app.Top)
	if match := javaVersion.FindStringSubmatch(textOf(dir, "pom.xml", "build.gradle*") + textOf(parent, "pom.xml", "build.gradle*")); match != nil {
		s.version = match[1]
	}
	// Maven's image sets this variable to a directory, which its wrapper takes for arguments.
	s.dependencies = []string{`ENV MAVEN_CONFIG="" MAVEN_ARGS=-Dmaven.repo.local=/app/.m2/repository GRADLE_USER_HOME=/app/.gradle`}
	switch {
	case has(dir, "pom.xml") && parent != dir:
		s.buildIn(parent, maven+" --also-make --projects "+argument(parent, dir))
	case has(dir, "pom.xml"):
		s.buildIn(dir, maven)
	case has(dir, "gradlew"):
		s.buildIn(dir, "chmod +x gradlew", "./gradlew --no-daemon assemble")
	case has(parent, "gradlew"):
		s.buildIn(parent, "chmod +x gradlew", "./gradlew --no-daemon assemble")
	default:
		return false
	}
	// This goal copies the resources again, which fails if another user owns the earlier copies.
	if slices.Contains(app.Command, "spring-boot:run") {
		s.build = append(s.build, "find . -path '*/target/classes/*' -type f ! -name '*.class' -exec rm {} +")
	}
	// A wrapper that was committed on Windows is not executable.
	if wrapper := filepath.Join(app.Dir, app.Command[0]); filepath.Base(wrapper) == "mvnw" {
		s.build = append(s.build, "cd /app", "chmod +x "+argument(s.context, wrapper))
	}
	return true
}

var (
	projectReference = regexp.MustCompile(`<ProjectReference\s+Include="([^"]+)"`)
	targetFramework  = regexp.MustCompile(`<TargetFrameworks?>net(?:coreapp)?(\d+\.\d)`)
)

func (s *steps) addDotnet(app App, dir string) bool {
	projects := Glob(dir, "*.csproj")
	if len(projects) == 0 {
		return false
	}
	settings := textOf(dir, "*.csproj")
	for _, above := range Upward(dir, app.Top) {
		if has(above, "Directory.*.props", "[Nn]u[Gg]et.[Cc]onfig") {
			s.include(above, app.Top)
			settings += textOf(above, "Directory.Build.props")
		}
	}
	// The list grows while the loop follows the references.
	needed := []string{dir}
	for i := 0; i < len(needed); i++ {
		for _, match := range projectReference.FindAllStringSubmatch(textOf(needed[i], "*.csproj"), -1) {
			other := filepath.Dir(filepath.Join(needed[i], strings.ReplaceAll(match[1], `\`, "/")))
			if Contains(app.Top, other) && !slices.Contains(needed, other) {
				needed = append(needed, other)
				s.include(other, app.Top)
			}
		}
	}
	if match := targetFramework.FindStringSubmatch(settings); match != nil {
		s.version = match[1]
	}
	for _, project := range projects {
		s.build = append(s.build, "dotnet build "+argument(s.context, project))
	}
	return true
}
