package mapping_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// repository is a Git repository called shop, with a run file.
type repository struct {
	// apps are the entries of the run file. The default is the app api in the directory api.
	apps  []string
	files map[string]string
	// api has the values of that app.
	api     projectchart.App
	options mapping.Options
}

func (r repository) write(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "shop")
	if r.apps == nil {
		r.apps = []string{"{appID: api, appDirPath: api, command: [npm, run, dev]}"}
	}
	runFile := "version: 1\napps:\n"
	for _, entry := range r.apps {
		// An app that may be meant to run once gets a warning.
		runFile += "- {restart: always, " + strings.TrimPrefix(entry, "{") + "\n"
	}
	all := map[string]string{"dapr.yaml": runFile, ".git/HEAD": "", "api/main.js": "", "web/main.js": ""}
	maps.Copy(all, r.files)
	for name, text := range all {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// mapIn returns the project, and its obstacles, questions and warnings with relative paths.
func (r repository) mapIn(t *testing.T, dir string) (p *mapping.Project, said string) {
	t.Helper()
	file, err := runfile.Source{Path: dir}.Read(nil)
	require.NoError(t, err)
	o := r.options
	o.Given.Apps = map[string]projectchart.App{"api": r.api}
	if o.ExportDir != "" {
		o.ExportDir = filepath.Join(dir, o.ExportDir)
	}
	o.ValueFiles = nil
	for _, name := range r.options.ValueFiles {
		o.ValueFiles = append(o.ValueFiles, filepath.Join(dir, name))
	}
	p, obstacles := mapping.Of(file, o)
	if err := errors.Join(obstacles...); err != nil {
		said = "refused: " + err.Error() + "\n"
	}
	for _, edit := range p.Edits {
		said += edit.Question + "\n"
	}
	return p, relativeTo(dir, said+strings.Join(p.Warnings, "\n"))
}

func relativeTo(dir, text string) string {
	return filepath.ToSlash(strings.NewReplacer(dir+string(filepath.Separator), "", dir, ".").Replace(text))
}

// startOf describes how the app api is built and started.
func startOf(p *mapping.Project) string {
	app := p.Values.Apps["api"]
	return relativeTo(p.Dir, strings.TrimSpace(fmt.Sprintf("%s: %s %v %s", app.Build, p.Builds[app.Build], app.Command, app.WorkingDir)))
}

func applyEdits(t *testing.T, p *mapping.Project) {
	t.Helper()
	for _, edit := range p.Edits {
		before, _ := os.ReadFile(edit.Path)
		require.NoError(t, os.WriteFile(edit.Path, append(before, edit.Text...), 0o600))
	}
}

func TestBuildAndCommandOfAnApp(t *testing.T) {
	type texts = map[string]string
	const (
		tools    = "FROM node\nWORKDIR /app\nCOPY . .\n"
		finished = "FROM node AS build\nCOPY . .\nFROM node\nCOPY --from=build /dist /opt\nENTRYPOINT [\"node\", \"/opt/main.js\"]\n"
		drafted  = "shop-api: api/Dockerfile [npm run dev]"
	)
	inTarget := []string{"{appID: api, appDirPath: api/target, command: [java, -jar, api.jar]}"}
	inRoot := []string{"{appID: api, appDirPath: ., command: [node, api.js]}", "{appID: web, appDirPath: ., command: [node, web.js]}"}
	for name, tt := range map[string]struct {
		repository
		want, says string
	}{
		"the image's entrypoint":   {repository{files: texts{"api/Dockerfile": finished}}, "shop-api: api/Dockerfile []", ""},
		"an image without one":     {repository{files: texts{"Dockerfile": tools}}, "shop: Dockerfile [npm run dev] /app/api", ""},
		"a server as the base":     {repository{files: texts{"api/Dockerfile": "FROM nginx:alpine\nCOPY . /srv\n"}}, "shop-api: api/Dockerfile []", ""},
		"a value as the command":   {repository{files: texts{"Dockerfile": tools}, api: projectchart.App{Command: []string{}}}, "shop: Dockerfile []", ""},
		"lower case":               {repository{files: texts{"api/dockerfile": finished}}, "shop-api: api/dockerfile []", ""},
		"a name with the app's ID": {repository{files: texts{"Dockerfile": tools, "api.Dockerfile": finished}}, "shop-api: api.Dockerfile []", ""},
		"code outside WORKDIR":     {repository{files: texts{"Dockerfile": "FROM node\nCOPY . /code\nWORKDIR /data\n"}}, "shop: Dockerfile [npm run dev] /code/api", ""},
		"an unknown WORKDIR":       {repository{files: texts{"Dockerfile": "FROM node\nCOPY . .\n"}}, "", `such as "WORKDIR /app"`},
		"shared code": {
			repository{files: texts{"api/Dockerfile": "FROM node\nCOPY api/main.js web/*.js /\nCMD a\n"}}, "shop-api: api/Dockerfile (with the context .) []", "",
		},
		"a missing source": {repository{files: texts{"api/Dockerfile": "FROM node\nCOPY dist /\nCMD a\n"}}, "shop-api: api/Dockerfile []", "COPY of dist"},
		"a project that the command names": {
			repository{apps: []string{"{appID: api, appDirPath: ., command: [dotnet, run, --project, api]}"}, files: texts{"api/Dockerfile": finished}}, "shop-api: api/Dockerfile []", "",
		},
		"a directory that the command names": {
			repository{apps: []string{"{appID: api, appDirPath: ., command: [poetry, -C, api, run, a]}"}, files: texts{"api/Dockerfile": finished}}, "shop-api: api/Dockerfile []", "",
		},
		"values": {
			repository{files: texts{"docker/prod": finished}, api: projectchart.App{Dockerfile: "docker/prod", Context: "api", Target: "build", BuildArgs: texts{"A": "1"}}},
			"shop-api: docker/prod (with the context api, the stage build, the arguments A) [npm run dev]", "",
		},
		"a directory for Dockerfiles": {
			repository{files: texts{"api/docker/Dockerfile": finished}, api: projectchart.App{Dockerfile: "api/docker/Dockerfile"}}, "shop-api: api/docker/Dockerfile (with the context api) []", "",
		},
		"a missing file":    {repository{api: projectchart.App{Dockerfile: "no"}}, "", "refused: no does not exist"},
		"a missing context": {repository{files: texts{"Dockerfile": tools}, api: projectchart.App{Context: "no"}}, "", "refused: no is no directory"},
		"a missing stage":   {repository{files: texts{"Dockerfile": tools}, api: projectchart.App{Target: "no"}}, "", `refused: Dockerfile: it has no stage "no"`},

		"no Dockerfile":               {repository{}, drafted, "Write api/Dockerfile for JavaScript"},
		"an empty one":                {repository{files: texts{"api/Dockerfile": "\n"}}, "shop-api: api/Dockerfile.api [npm run dev]", "Write api/Dockerfile.api"},
		"one under another name":      {repository{files: texts{"api/Dockerfile.dev": tools}}, drafted, "set apps.api.dockerfile=api/Dockerfile.dev"},
		"that of another directory":   {repository{files: texts{"Dockerfile": "FROM node\nWORKDIR /app\nCOPY web .\n"}}, drafted, "has no Dockerfile"},
		"that of another program":     {repository{files: texts{"Dockerfile": finished}}, drafted, "has no Dockerfile"},
		"that of another language":    {repository{files: texts{"Dockerfile": "FROM python\nWORKDIR /app\nCOPY . .\n"}}, drafted, "has no Dockerfile"},
		"a manifest above":            {repository{files: texts{"package.json": "{}"}}, "shop-api: Dockerfile.api [npm run dev] /app/api", "Write Dockerfile.api"},
		"one draft for two apps":      {repository{apps: inRoot}, "shop: Dockerfile [node api.js]", "Write Dockerfile for"},
		"two languages in one place":  {repository{apps: []string{inRoot[0], "{appID: web, appDirPath: ., command: [python, a.py]}"}}, "shop-api: Dockerfile.api [node api.js]", "Write Dockerfile.web for Python"},
		"an unknown language":         {repository{apps: []string{"{appID: api, appDirPath: api, command: [cargo, run]}"}}, "", "refused: the app api has no Dockerfile"},
		"a program of the laptop":     {repository{apps: []string{"{appID: api, appDirPath: api, command: [make]}"}, files: texts{"api/go.mod": ""}}, "", "can write none that runs make"},
		"no declared dependencies":    {repository{}, drafted, "No file declares the dependencies"},
		"a finished image as a value": {repository{api: projectchart.App{Image: "a"}}, "", ""},

		"a search path of Python": {
			repository{apps: []string{"{appID: api, appDirPath: api, command: [python, a.py], env: {PYTHONPATH: ../web}}"}}, "shop-api: Dockerfile.api [python a.py] /app/api", "Write Dockerfile.api",
		},
		"one in a value": {
			repository{apps: []string{"{appID: api, appDirPath: api, command: [python, a.py]}"}, api: projectchart.App{Env: texts{"PYTHONPATH": ".:.."}}},
			"shop-api: Dockerfile.api [python a.py] /app/api", "Write Dockerfile.api",
		},
		"one above the run file": {
			repository{apps: []string{"{appID: api, appDirPath: api, command: [python, a.py], env: {PYTHONPATH: ../../libs}}"}}, "shop-api: api/Dockerfile [python a.py]", "libs, which its image lacks",
		},
		"one inside the app or the image": {
			repository{apps: []string{"{appID: api, appDirPath: api, command: [python, a.py], env: {PYTHONPATH: 'src:/opt/lib'}}"}}, "shop-api: api/Dockerfile [python a.py]", "Write api/Dockerfile",
		},

		"an app in its build's output": {repository{apps: inTarget, files: texts{"api/pom.xml": ""}}, "shop-api: api/Dockerfile [java -jar api.jar] /app/target", "Write api/Dockerfile for Java"},
		"the same, with a Dockerfile":  {repository{apps: inTarget, files: texts{"api/pom.xml": "", "api/Dockerfile": "FROM maven\nCOPY pom.xml .\nCMD a\n"}}, "shop-api: api/Dockerfile []", ""},
		"a jar that is not built yet": {
			repository{apps: []string{"{appID: api, appDirPath: ., command: [java, -jar, api/target/api.jar]}"}, files: texts{"api/pom.xml": "", "api/Dockerfile": "FROM jre\nCOPY target/*.jar a.lock* /\nCMD a\n"}},
			"shop-api: api/Dockerfile []", "COPY of target/*.jar",
		},

		"a database in the app's settings": {
			repository{files: texts{"api/Dockerfile": finished, "api/appsettings.json": "{\n\"Db\": \"Host=localhost;Database=shop\"}"}}, "", "api/appsettings.json:2 names this machine",
		},
		"settings that need no server": {
			repository{files: texts{"api/Dockerfile": finished, "api/src/main/resources/application.properties": "#a=localhost:1\ncors=localhost:2\ndapr=http://localhost:3500\n"}}, "", "",
		},
		"variables that the image lacks": {repository{files: texts{"api/package.json": "{}", "api/.env": "A=1"}}, "", "The image of api lacks api/.env"},

		"a command with a sidecar":         {repository{files: texts{"api/Dockerfile": tools + "CMD dapr run -- node main.js\n"}}, "shop-api: api/Dockerfile [npm run dev]", "starts a sidecar"},
		"a sidecar without the code":       {repository{files: texts{"api/Dockerfile": "FROM a\nCMD /bin/daprd & serve\n"}}, "", "refused: the command in api/Dockerfile starts a sidecar"},
		"a command that names the app":     {repository{files: texts{"Dockerfile": tools + "CMD node api/main.js\n"}}, "shop: Dockerfile []", ""},
		"a command that names another":     {repository{files: texts{"Dockerfile": tools + "CMD node web/main.js\n"}}, "shop: Dockerfile [npm run dev] /app/api", "does not name the app api"},
		"one command for two programs":     {repository{apps: inRoot, files: texts{"Dockerfile": tools + "CMD node web.js\n"}}, "shop: Dockerfile [node api.js]", "each runs its command"},
		"the same, without the code":       {repository{apps: inRoot, files: texts{"Dockerfile": finished}}, "", "refused: the apps api and web share Dockerfile"},
		"the same, with a value for one":   {repository{apps: inRoot, files: texts{"Dockerfile": finished}, api: projectchart.App{Command: []string{"a"}}}, "", "set apps.web.command"},
		"a value changes no other app":     {repository{apps: inRoot, files: texts{"Dockerfile": tools + "CMD node api.js\n"}, api: projectchart.App{Command: []string{}}}, "", "each runs its command"},
		"one program under two app IDs":    {repository{apps: []string{inRoot[0], "{appID: web, appDirPath: ., command: [node, api.js]}"}, files: texts{"Dockerfile": finished}}, "shop: Dockerfile []", ""},
		"a program with a name of Windows": {repository{apps: []string{"{appID: api, appDirPath: api, command: [npm.cmd, start]}"}, files: texts{"api/Dockerfile": tools}}, "shop-api: api/Dockerfile [npm start]", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := tt.write(t)
			p, said := tt.mapIn(t, dir)
			if tt.says == "" {
				assert.Empty(t, said)
			}
			assert.Contains(t, said, tt.says)
			if tt.want == "" {
				return
			}
			assert.Equal(t, tt.want, startOf(p))
			applyEdits(t, p)
			next, _ := tt.mapIn(t, dir)
			assert.Empty(t, next.Edits, "the next deployment asks nothing")
			assert.Equal(t, p.Values, next.Values)
		})
	}
}

func TestPrivateFilesStayOutOfImages(t *testing.T) {
	type texts = map[string]string
	setting := func(name, value string) string {
		return "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: a}\nspec: {type: bindings.redis, version: v1, metadata: [{name: redisHost, value: 'a.example:1'}, " +
			"{name: " + name + ", value: '" + value + "'}]}\n"
	}
	password := texts{"resources/a.yaml": setting("redisPassword", "hunter2")}
	const asked = "The build could copy secrets, local data or values into the image. Add "
	for name, tt := range map[string]struct {
		files   texts
		options mapping.Options
		// want begins with the lines to add.
		want string
	}{
		"all is excluded":          {},
		"a missing line":           {files: texts{".dockerignore": "logs\n"}, want: `"prod.env" to .dockerignore`},
		"BuildKit's file":          {files: texts{"Dockerfile.dockerignore": ""}, want: `"prod.env" to Dockerfile.dockerignore`},
		"Podman's files":           {files: texts{".containerignore": "*.env\n", "Dockerfile.containerignore": ""}, want: `"prod.env" to Dockerfile.containerignore`},
		"Podman's other file":      {files: texts{".containerignore": ""}, want: `"prod.env" to .containerignore`},
		"a dump":                   {files: texts{"orders.state": ""}, want: `"orders.state" to`},
		"logs":                     {files: texts{"api/.dapr/logs/a.log": ""}, want: `"api/.dapr" to`},
		"an exception for logs":    {files: texts{".dapr/logs/a.log": "", ".dockerignore": "*.env\n.dapr\n!**/*.log\n"}, want: `".dapr" to`},
		"settings without secrets": {files: texts{"resources/a.yaml": setting("redisPassword", ""), ".dapr/config.yaml": "kind: Configuration\nmetadata: {name: a}\napiVersion: dapr.io/v1alpha1\n"}},
		"a password":               {files: password, want: `"resources/a.yaml" to`},
		"one in a URL":             {files: texts{"resources/a.yaml": setting("redisUsername", "x://a:hunter2@b.example")}, want: `"resources/a.yaml" to`},
		"an earlier export":        {files: texts{"out/.dapr-export.json": "", "out/.env": ""}, want: `"out" to`},
		"its copy of a password":   {files: texts{"out/.dapr-export.json": "", "out/resources/a.yaml": password["resources/a.yaml"]}, want: `"out" to`},
		"this export":              {options: mapping.Options{Target: mapping.Compose, ExportDir: "out"}, want: `"out" to`},
		"a chart":                  {options: mapping.Options{ExportDir: "out"}},
		"a chart with a password":  {files: password, options: mapping.Options{ExportDir: "out"}, want: `"out", "resources/a.yaml" to`},
		"values":                   {files: texts{"prod.yaml": ""}, options: mapping.Options{ValueFiles: []string{"prod.yaml"}}, want: `"prod.yaml" to`},
		"no build":                 {files: texts{".dockerignore": ""}, options: mapping.Options{Given: projectchart.Values{Images: texts{"shop": "a"}}}},
		"UTF-16":                   {files: texts{".dockerignore": "\xff\xfe*\x00"}, want: "refused: .dockerignore: a container engine cannot read UTF-16"},
		"a COPY of the secret":     {files: texts{".dockerignore": "", "Dockerfile": "FROM a\nCOPY prod.env /\n"}, want: "refused: Dockerfile copies prod.env"},
	} {
		t.Run(name, func(t *testing.T) {
			r := repository{
				apps:    []string{"{appID: api, appDirPath: ., command: [a], envFile: prod.env, resourcesPaths: [resources]}"},
				files:   texts{"Dockerfile": "FROM a\nCOPY . .\n", ".dockerignore": "*.env\n", "prod.env": "A=1\n", "resources/.keep": ""},
				options: tt.options,
			}
			maps.Copy(r.files, tt.files)
			dir := r.write(t)
			p, said := r.mapIn(t, dir)
			switch {
			case tt.want == "":
				assert.NotContains(t, said, "refused")
			case strings.HasPrefix(tt.want, "refused"):
				assert.Contains(t, said, tt.want)
			default:
				assert.Contains(t, said, asked+tt.want)
				applyEdits(t, p)
				p, _ = r.mapIn(t, dir)
			}
			assert.Empty(t, p.Edits)
		})
	}
}

func TestSecurityContextFollowsTheUser(t *testing.T) {
	const asRoot = "capabilities runAsNonRoot"
	for name, tt := range map[string]struct {
		dockerfile string
		found      map[string]mapping.User
		given      projectchart.Object
		want       string
		warns      bool
	}{
		"a number":             {dockerfile: "FROM a\nUSER 1000:0\n"},
		"that of .NET":         {dockerfile: "FROM a\nUSER $APP_UID\n"},
		"a base without root":  {dockerfile: "FROM static:nonroot\n"},
		"no user":              {dockerfile: "FROM a\n", want: asRoot},
		"an earlier stage's":   {dockerfile: "FROM a\nUSER 1000\nFROM b\n", want: asRoot},
		"a name in an export":  {dockerfile: "FROM a\nUSER node\n", want: "runAsNonRoot", warns: true},
		"a name in a build":    {dockerfile: "FROM a\nUSER node\n", found: map[string]mapping.User{"api": {ID: new(int64(5)), Group: new(int64(6))}}, want: "runAsGroup runAsUser"},
		"the base has a user":  {dockerfile: "FROM a\n", found: map[string]mapping.User{"api": {}}},
		"a value for the user": {dockerfile: "FROM a\n", given: projectchart.Object{"runAsUser": 5}},
	} {
		r := repository{files: map[string]string{"api/Dockerfile": tt.dockerfile}}
		r.api.SecurityContext = tt.given
		p, _ := r.mapIn(t, r.write(t))
		values, warnings := p.WithImages(mapping.Images{Users: tt.found})
		assert.Equal(t, tt.want, strings.Join(slices.Sorted(maps.Keys(values.Apps["api"].SecurityContext)), " "), name)
		assert.Equal(t, tt.warns, len(warnings) > 0, name)
	}
}

func TestAChartSaysThatItForbidsRootForAFinishedImage(t *testing.T) {
	r := repository{apps: []string{"{appID: api, appDirPath: api, containerImage: 'nginx:1'}"}, options: mapping.Options{ExportDir: "out"}}
	p, _ := r.mapIn(t, r.write(t))
	_, warnings := p.WithImages(mapping.Images{})
	assert.Contains(t, strings.Join(warnings, ""), "apps.api.securityContext.runAsNonRoot=false")
}
