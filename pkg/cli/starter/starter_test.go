package starter_test

import (
	"io/fs"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/starter"
)

// inEmptyDir returns the project my-store, and changes to an empty directory.
func inEmptyDir(t *testing.T, language, system string) *starter.Project {
	t.Helper()
	t.Chdir(t.TempDir())
	project, err := starter.New("my-store", language, system)
	require.NoError(t, err)
	return project
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// files returns the texts in the directory my-store, by their paths.
func files(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS("my-store"), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			texts[path] = read(t, "my-store/"+path)
		}
		return err
	}))
	return texts
}

func TestFiles(t *testing.T) {
	want := map[string]map[string]string{
		"python":     {"requirements.txt": "dapr[", "tests/conftest.py": "dapr test init pytest"},
		"javascript": {"package.json": `"name": "my-store"`, "package-lock.json": `"name": "my-store"`, "tests/dapr.mjs": "dapr test init node"},
		"go":         {"go.mod": "module example.com/my-store\n", "orders/main.go": "example.com/my-store/", "tests/dapr_test.go": "\npackage tests\n"},
		"java":       {"orders/pom.xml": "com.example.my-store<", "tests/src/test/java/shop/DaprEnvironment.java": "\npackage shop;\n"},
		"csharp":     {"Tests/DaprEnvironment.cs": "dapr test init xunit"},
	}
	for _, language := range starter.Languages() {
		t.Run(language, func(t *testing.T) {
			require.NoError(t, inEmptyDir(t, language, "linux").Write())
			got := files(t)
			for path, text := range want[language] {
				assert.Contains(t, got[path], text, path)
			}
			assert.Contains(t, got["dapr.yaml"], "\nname: my-store\nisolated: true ")
			assert.Contains(t, got["config.yaml"], "name: my-store\n")
			assert.Regexp(t, `\nUSER [1-9]\d*(:\d+)?\n`, got["Dockerfile"])
			for _, private := range []string{"secrets.json", "*.env", ".env.*", "*.state", "*.backup", "*.previous"} { // the manual's names for backups
				assert.Contains(t, got[".dockerignore"], "\n**/"+private+"\n")
				assert.Contains(t, got[".gitignore"], "\n"+private+"\n")
			}
			assert.Regexp(t, `\nFROM \w+(\.\w+)+/`, got["Dockerfile"], "CRI-O and Podman refuse an image without its registry")
			if runtime.GOOS != "windows" {
				info, err := os.Stat("my-store/secrets.json")
				require.NoError(t, err)
				assert.Equal(t, os.FileMode(0o600), info.Mode())
			}
			assert.Contains(t, got["dapr.yaml"], "\ndashboard: true\n")
			assert.Contains(t, got["README.md"], "\ndapr run -f .\ndapr invoke -a orders -m orders -f order.json\n")
			assert.Contains(t, got["order.json"], `"id"`)
			assert.NotRegexp(t, `anyTerminal:|failed:`, got["config.yaml"], "retention keeps failed workflows")
			assert.NotContains(t, got["package-lock.json"], `"resolved"`, "a lock file names no registry")
			for path := range got {
				assert.NotRegexp(t, `(^|/)(\.\w+|__pycache__|node_modules|target|bin|obj)/`, path, "a tool has written into _templates")
			}
		})
	}
}

func TestPythonOnWindows(t *testing.T) {
	project := inEmptyDir(t, "python", "windows")
	require.NoError(t, project.Write())
	assert.Equal(t, `my-store\.venv\Scripts\python -m pytest my-store`, project.Commands.Test)
	runFile := read(t, "my-store/dapr.yaml")
	assert.Contains(t, runFile, "[python, install.py]")
	assert.Equal(t, 2, strings.Count(runFile, "[.venv/Scripts/python.exe, "))
}

func TestNodeVersionsAgree(t *testing.T) {
	project := inEmptyDir(t, "javascript", "linux")
	require.NoError(t, project.Write())
	assert.Contains(t, read(t, "my-store/package.json"), `"node": ">=`+strings.TrimPrefix(project.Needs, "Node.js ")+`"`)
}

func TestNoFileIsOverwritten(t *testing.T) {
	for file, want := range map[string]string{
		"orders.py": "orders.py exists, so nothing was written",
		"tests":     "create the project: ", // The project needs a directory of this name.
	} {
		project := inEmptyDir(t, "python", "linux")
		require.NoError(t, os.Mkdir("my-store", 0o755))
		require.NoError(t, os.WriteFile("my-store/"+file, []byte("mine"), 0o644))
		require.ErrorContains(t, project.Write(), want)
		assert.Equal(t, map[string]string{file: "mine"}, files(t))

		require.NoError(t, os.Rename("my-store/"+file, "my-store/notes"))
		require.NoError(t, project.Write())
		assert.Equal(t, "mine", read(t, "my-store/notes"))
	}
}

func TestBadNames(t *testing.T) {
	for want, names := range map[string][]string{
		"is not a valid name": {"", ".", "../shop", "/shop", "my shop", "Shop", "1shop", "shop-", "büro", "shop\n", strings.Repeat("a", 64)},
		"is reserved":         {"nul", "com1", "vendor", "v1"},
	} {
		for _, name := range names {
			_, err := starter.New(name, "go", "linux")
			assert.ErrorContains(t, err, want, name)
		}
	}
}

func TestUnknownLanguage(t *testing.T) {
	_, err := starter.New("shop", "common", "linux")
	assert.EqualError(t, err, `there is no project for "common": use one of csharp, go, java, javascript, python`)
}

func TestProjectsPinTheSDKsOfOurOtherTests(t *testing.T) {
	for _, sdk := range []struct{ template, pin, tests, testedPin string }{
		{"python/requirements.txt", `dapr\[.*\]==(.+)`, "sdks/python/requirements-1.19.txt", `\ndapr==(.+)`},
		{"javascript/package.json", `"@dapr/dapr": "(.+)"`, "docs/package.json", `"@dapr/dapr": "(.+)"`},
		{"go/go.mod.txt", `go-sdk (.+)`, "docs/gosdk/go.mod", `go-sdk (.+)`},
		{"java/pom.xml", `<dapr.version>(.+)<`, "helpers/javaapp/pom.xml", `>dapr-sdk<.*\s+<version>(.+)<`},
	} {
		pinned := regexp.MustCompile(sdk.pin).FindStringSubmatch(read(t, "_templates/"+sdk.template))
		tested := regexp.MustCompile(sdk.testedPin).FindStringSubmatch(read(t, "../../../test/"+sdk.tests))
		assert.Equal(t, tested[1], pinned[1], sdk.template)
	}
}

func TestDependabotWatchesEveryProject(t *testing.T) {
	const root, goModule = "../../..", "/test/starter/gomodule"
	var config struct {
		Updates []struct {
			Directory   string
			Directories []string
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, root+"/.github/dependabot.yml")), &config))
	var watched []string
	for _, update := range config.Updates {
		watched = append(append(watched, update.Directory), update.Directories...)
	}
	for _, language := range starter.Languages() {
		dir := "/pkg/cli/starter/_templates/" + language
		if language == "go" {
			dir = goModule
		}
		assert.Contains(t, watched, dir)
	}
	for copied, template := range map[string]string{"go.mod": "go.mod.txt", "go.sum": "go.sum"} {
		assert.Equal(t, read(t, root+goModule+"/"+copied), read(t, "_templates/go/"+template), "copy %s/%s to _templates/go/%s", goModule, copied, template)
	}
}

// The metrics have no real paths, so a route that is not listed has no metrics of its own.
func TestMetricsNameEachRoute(t *testing.T) {
	var config struct {
		Spec struct {
			Metrics struct {
				HTTP struct {
					IncreasedCardinality *bool
					PathMatching         []string
				}
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "_templates/common/config.yaml")), &config))
	var routes []string
	code := read(t, "_templates/go/orders/main.go") + read(t, "_templates/go/billing/main.go")
	for _, match := range regexp.MustCompile(`"[A-Z]+ (/\S*)":`).FindAllStringSubmatch(code, -1) {
		if route := match[1]; route != "/healthz" && !strings.HasPrefix(route, "/dapr/") {
			routes = append(routes, route)
		}
	}
	require.NotEmpty(t, routes)
	assert.Equal(t, new(false), config.Spec.Metrics.HTTP.IncreasedCardinality)
	assert.ElementsMatch(t, routes, config.Spec.Metrics.HTTP.PathMatching)
}

// A rerun has another instance ID, under which it would charge and invoice the order again.
func TestWorkflowsTakeTheOrdersIDFromTheirInput(t *testing.T) {
	for _, path := range []string{
		"csharp/Orders/Checkout.cs", "go/orders/checkout.go", "java/orders/src/main/java/shop/Checkout.java", "javascript/checkout.js", "python/checkout.py",
	} {
		assert.NotRegexp(t, `(?i)instance_?id|ctx\.ID\(`, read(t, "_templates/"+path), path)
	}
}
