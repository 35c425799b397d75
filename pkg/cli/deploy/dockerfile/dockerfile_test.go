package dockerfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/starter"
)

type files = map[string]string

func write(t *testing.T, all files) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range all {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestParse(t *testing.T) {
	const stages = "ARG V=22\nFROM --platform=$BUILDPLATFORM node:$V AS base\nUSER node\nWORKDIR /app\nCMD a\n" +
		"FROM golang AS build\nCOPY [\"a b/go.mod\", \"./\"]\nFROM Base\nCOPY --from=build /x /x\nWORKDIR sub\n"
	type want struct {
		base, user, workDir, sources, placeOfAPI string
		hasCommand                               bool
	}
	for name, tt := range map[string]struct {
		text, target string
		args         files
		want         want
	}{
		"a stage inherits":      {text: stages, want: want{base: "node:22", user: "node", workDir: "/app/sub", sources: "a b/go.mod", hasCommand: true}},
		"a target":              {text: stages, target: "build", want: want{base: "golang", sources: "a b/go.mod"}},
		"an argument":           {text: stages, target: "base", args: files{"V": "24"}, want: want{base: "node:24", user: "node", workDir: "/app", hasCommand: true}},
		"lower case":            {text: "from a\nworkdir \"/srv\"\ncopy --chown=1 ./ code\nentrypoint [\"x\"]", want: want{base: "a", workDir: "/srv", sources: ".", placeOfAPI: "/srv/code/api", hasCommand: true}},
		"a part of the context": {text: "FROM a\nENV D=/opt\nCOPY ../api/ ${D}/x\nADD https://a.example/b /b\n", want: want{base: "a", sources: "api", placeOfAPI: "/opt/x"}},
		"an unknown variable":   {text: "FROM a\nUSER $APP_UID\nWORKDIR $HOME\nCOPY . .\n", want: want{base: "a", user: "$APP_UID", sources: "."}},
		"a health check":        {text: "FROM a\nHEALTHCHECK --interval=5s \\ \n# why\n  CMD wget x\n", want: want{base: "a"}},
		"a backtick":            {text: "# escape=`\nFROM a\nHEALTHCHECK `\n CMD x\n", want: want{base: "a"}},
		"a here-document":       {text: "FROM a\nCOPY <<'END' /x\nFROM b\nCMD c\nEND\nUSER 5\n", want: want{base: "a", user: "5"}},
		"an empty command":      {text: "FROM a\nCMD x\nCMD []\nENTRYPOINT [\"\"]\n", want: want{base: "a"}},
	} {
		s, err := dockerfile.Parse(tt.text, tt.target, tt.args)
		require.NoError(t, err, name)
		assert.Equal(t, tt.want, want{s.Base, s.User, s.WorkDir, strings.Join(s.Sources, ","), s.PlaceOf("api"), s.HasCommand()}, name)
	}
	_, err := dockerfile.Parse(stages, "final", nil)
	assert.ErrorContains(t, err, `no stage "final"`)
	_, err = dockerfile.Parse("# FROM a\n", "", nil)
	assert.ErrorContains(t, err, "no FROM")
}

func TestIgnoreFileIsReadAsByTheEngines(t *testing.T) {
	for text, want := range map[string]string{
		"# keys\r\n /keys \r\n":            "excluded",
		"# caf\xe9\n**/*.json":             "excluded",
		"\ufeff# keys\nkeys\n":             "excluded",
		"\ufeffkeys\n":                     "copied",
		"*.json\n":                         "copied",
		"keys\n!keys/a.json\n":             "copied",
		"\xff\xfek\x00e\x00y\x00s\x00":     "save the file as UTF-8",
		"logs\rkeys\r":                     "save the file with line feeds",
		"keys\n[a\n":                       "line 2 is no valid pattern",
		"a\n" + strings.Repeat("b", 1<<17): "line 2 is too long",
	} {
		ignore, err := dockerfile.ReadIgnore(filepath.Join(write(t, files{"ignore": text}), "ignore"), "")
		got := "copied"
		if err != nil {
			got = err.Error()
		} else if ignore.Excludes("keys/a.json") {
			got = "excluded"
		}
		assert.Contains(t, got, want, "%.40q", text)
	}
}

func TestPatternExcludesItsPath(t *testing.T) {
	for _, path := range []string{"a/b.env", "[prod].env", "!a", "#a", " a ", "a*", "a+(b).env", "a$b"} {
		ignore, err := dockerfile.ReadIgnore(filepath.Join(t.TempDir(), "missing"), dockerfile.Pattern(path))
		require.NoError(t, err, path)
		assert.True(t, ignore.Excludes(path), path)
	}
}

func TestStartersHaveNoCommand(t *testing.T) {
	for _, language := range starter.Languages() {
		s, err := dockerfile.Parse(starter.Dockerfile(language), "", nil)
		require.NoError(t, err, language)
		assert.False(t, s.HasCommand(), language)
		assert.Equal(t, "/app", s.PlaceOf("."), language)
	}
}

func TestDraft(t *testing.T) {
	const csproj = `<TargetFramework>net8.0</TargetFramework><ProjectReference Include="..\Shared\Shared.csproj" />`
	for _, tt := range []struct {
		command string
		files   files
		// context is relative to the top, and the app is in src/api.
		context, base, line string
	}{
		{"uvicorn app:app", files{"src/api/requirements.txt": "a"}, "src/api", "python:3.13-slim", "COPY --chown=65532:0 requirements.txt ./\n"},
		{"chainlit run", files{"requirements.txt": "-e .\nchainlit>=2"}, ".", "python:3.13-slim", ". .\nRUN umask 002 && python3 -m venv"},
		{"uv run a", files{"pyproject.toml": ""}, ".", "python:3.13-slim", "uv sync"},
		{"python3 a.py", files{"package.json": "{}"}, "src/api", "python:3.13-slim", "venv"},
		{"npm start", files{"src/api/package.json": `{"scripts": {"build": "tsc"}}`}, "src/api", "node:22-slim", "--no-fund && npm run build --prefix .\n"},
		{"pnpm dev", files{"src/api/package.json": `{"scripts": {"build": "tsc"}}`, "pnpm-workspace.yaml": ""}, ".", "node:22-slim", "&& pnpm install\n"},
		{"go run .", files{"go.mod": ""}, ".", "golang:1.27", "cd ./src/api && go build"},
		{"go run .", files{"src/api/go.mod": "replace a => ../lib\n"}, "src", "golang:1.27", "cd ./api && go build"},
		{"java -jar target/a.jar", files{"src/api/pom.xml": "<java.version>21<", "pom.xml": "<module>src/api</module>"}, ".", "maven:3.9-eclipse-temurin-21", "--also-make --projects ./src/api\n"},
		{"./gradlew bootRun", files{"src/api/build.gradle": "", "src/api/gradlew": ""}, "src/api", "maven:3.9-eclipse-temurin-17", "./gradlew --no-daemon"},
		{"dotnet run", files{"src/api/My Api.csproj": csproj}, "src", "dotnet/sdk:8.0", "dotnet build './api/My Api.csproj'\n"},
		{"gunicorn a", files{"src/api/requirements.txt": "flask"}, "src/api", "python:3.13-slim", "install --no-cache-dir gunicorn\n"},
		{"env/bin/python a.py", files{"src/api/requirements.txt": ""}, "src/api", "python:3.13-slim", "ln -s /app/.venv ./env\n"},
		{"python a.py", files{"src/api/requirements.txt": "", ".python-version": "3.11.4\n"}, "src/api", "python:3.11-slim", "venv"},
		{"python a.py", files{"src/api/pyproject.toml": `requires-python = ">=3.10,<3.13"`}, "src/api", "python:3.12-slim", "uv sync"},
		{"python a.py", files{"src/api/Pipfile": `python_version = "3.10"`}, "src/api", "python:3.10-slim", "pipenv install"},
		{"python a.py", files{"src/api/requirements.txt": "-e ../lib"}, "src", "python:3.13-slim", "cd ./api"},
		{"python a.py", files{"src/api/requirements.txt": "", "src/api/a.py": "sys.path.append(up)"}, ".", "python:3.13-slim", "cd ./src/api"},
		{"bun a.ts", files{"src/api/package.json": "{}"}, "src/api", "node:22-slim", "&& bun install\n"},
		{"poetry run api", files{"src/api/pyproject.toml": "[tool.poetry.scripts]"}, "src/api", "python:3.13-slim", "&& poetry install\n"},
		{"nodemon a.js", files{"src/api/package.json": "{}"}, "src/api", "node:22-slim", "--no-save --no-audit --no-fund nodemon\n"},
		{"vite", files{"src/api/package.json": `{"dependencies": {"vite": "6"}}`}, "src/api", "node:22-slim", `PATH="/app/node_modules/.bin:$PATH"`},
		{"node a.js", files{"src/api/package.json": "{}", "src/api/a.js": "require('../lib/b')"}, "src", "node:22-slim", "cd ./api"},
		{"./out/api", files{"src/api/go.mod": "", "src/api/a.go": ""}, "src/api", "golang:1.27", "go build -o ./out/api .\n"},
		{"./mvnw exec:java", files{"src/api/pom.xml": "", "pom.xml": "<module>web</module>"}, "src/api", "maven:3.9-eclipse-temurin-17", "chmod +x ./mvnw\n"},
		{"python a.py", files{"src/api/pyproject.toml": `requires-python = ">=3.9"`}, "src/api", "python:3.13-slim", "uv sync"},
		{"python a.py", files{"src/api/pyproject.toml": `requires-python = ">=3.15"`}, "src/api", "python:3.15-slim", "uv sync"},
		{"python a.py", files{"src/api/requirements.txt": "", ".venv/pyvenv.cfg": "home = /bin\nversion = 3.15.1\n"}, "src/api", "python:3.15-slim", "venv"},
		{"node a.js", files{"src/api/package.json": "{}", ".nvmrc": "v20.11.1\n"}, "src/api", "node:20-slim", "npm install"},
		{"node a.js", files{"src/api/package.json": "{}", ".nvmrc": "lts/*\n"}, "src/api", "node:22-slim", "npm install"},
		{"node a.js", files{"src/api/package.json": `{"engines": {"node": "24.x"}}`}, "src/api", "node:24-slim", "npm install"},
		{"node a.js", files{"src/api/package.json": `{"engines": {"node": ">=18"}}`}, "src/api", "node:22-slim", "npm install"},
		{"node a.js", files{"src/api/package.json": `{"engines": {"node": ">=18 <21"}}`}, "src/api", "node:20-slim", "npm install"},
		{"yarn start", files{"src/api/package.json": `{"engines": {"node": ">=26"}}`}, "src/api", "node:26-slim", "npm install --global yarn\n"},
		{"mvn exec:java", files{"src/api/pom.xml": "<maven.compiler.release>25<"}, "src/api", "maven:3.9-eclipse-temurin-25", "install\n"},
		{"mvn spring-boot:run", files{"src/api/pom.xml": ""}, "src/api", "maven:3.9-eclipse-temurin-17", "! -name '*.class' -exec rm {} +\n"},
		{"make run", files{"src/api/go.mod": ""}, "", "", ""},
		{"deno task start", files{"src/api/package.json": "{}"}, "", "", ""},
		{"cargo run", files{"src/api/Cargo.toml": ""}, "", "", ""},
		{"gradle run", files{"src/api/build.gradle": ""}, "", "", ""},
	} {
		top := write(t, tt.files)
		dir := filepath.Join(top, "src/api")
		draft := dockerfile.DraftFor(dockerfile.App{Dir: dir, Code: dir, Top: top, Command: strings.Fields(tt.command)})
		if tt.base == "" {
			assert.Nil(t, draft, tt.command)
			continue
		}
		require.NotNil(t, draft, tt.command)
		assert.Equal(t, filepath.Join(top, tt.context), draft.Dir, tt.command)
		assert.Contains(t, draft.Text, "/"+tt.base+"\n", tt.command)
		assert.Contains(t, draft.Text, tt.line, tt.command)
	}
}

func TestPortOfTheImagesCommand(t *testing.T) {
	for text, want := range map[string]int{
		"FROM python\nCMD uvicorn shop:api --port 81":                          81,
		"FROM python\nENV P=82\nCMD [\"sh\", \"-c\", \"serve --port=$P\"]":     82,
		"FROM python\nENTRYPOINT [\"gunicorn\"]\nCMD [\"-b\", \":83\", \"a\"]": 83,
		"FROM jre\nCMD java -Dserver.port=84 -jar a.jar":                       84,
		"FROM python\nCMD uvicorn --host 10.0.0.1 a":                           8000,
		"FROM python\nCMD gunicorn a":                                          0,
		"FROM python\nCMD flask run -p 5005":                                   0,
		"FROM python\nENV FLASK_RUN_PORT=5005\nCMD flask run":                  0,
		"FROM python\nCMD flask db upgrade && python app.py":                   0,
		"FROM nginx\nCOPY nginx.conf /etc/nginx/":                              0,
		"FROM python\nCMD python -m flask run":                                 5000,
		"FROM python\nEXPOSE 85/tcp\nCMD flask run":                            85,
		"FROM nginx:alpine":                                                    80,
		"FROM nginx:alpine\nEXPOSE 86":                                         86,
		"FROM python\nCMD gunicorn -c settings.py a":                           0,
		"FROM python\nCMD uvicorn a --port $APP_PORT":                          0,
		"FROM node\nEXPOSE 87\nCMD node a.js --redis-port 6379":                0,
	} {
		s, err := dockerfile.Parse(text, "", nil)
		require.NoError(t, err, text)
		assert.Equal(t, want, s.Port(), text)
	}
}
