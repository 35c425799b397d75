package runfile

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

// write writes a run file into a directory with the directory of an app, and returns its path.
func write(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "node"), 0o755))
	path := filepath.Join(dir, Name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func create(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if filepath.Ext(path) != "" {
			require.NoError(t, os.WriteFile(path, nil, 0o600))
		} else {
			require.NoError(t, os.MkdirAll(path, 0o755))
		}
	}
}

func TestAllFields(t *testing.T) {
	path := write(t, `
version: 1
name: shop
common:
  env: {A: common, B: common}
  logLevel: debug
  enableApiLogging: true
  placementHostAddress: other:1
  resourcesPaths: [shared]
  configFilePath: shared.yaml
apps:
- appDirPath: node
  appID: nodeapp
  appPort: 3000
  command: [node, app.js, 5]
  env: {A: own, VERSION: 1.10, TRACE: true}
  envFile: .env
  restart: on-failure
  watch: [a, own.yaml]
  dependsOn: {cart: healthy}
  enableApiLogging: false
  placementHostAddress: ""
  resourcesPath: old
  resourcesPaths: a, ~/b
  configFilePath: own.yaml
  appProtocol: grpc
  appMaxConcurrency: 2
  appSSL: true
  enableAppHealthCheck: true
  appHealthCheckPath: /health
  appHealthProbeInterval: 3
  appHealthProbeTimeout: 4
  appHealthThreshold: 5
  appChannelAddress: localhost
  daprHTTPPort: 3501
  daprGRPCPort: 3502
  daprInternalGRPCPort: 3503
  metricsPort: 3504
  profilePort: 3505
  enableProfiling: true
  apiListenAddresses: 127.0.0.1
  unixDomainSocket: /tmp/s
  maxBodySize: 8Mi
  readBufferSize: 8Ki
  schedulerHostAddress: s:2
  daprdLogDestination: console
  appLogDestination: file
  containerImage: r/node:1
  containerImagePullPolicy: Never
  createService: true
- appDirPath: ./python/
  appPort: 0
  dependsOn: [cart]
- appDirPath: ~/cart
  metricsPort: -1
`)
	dir, home := filepath.Dir(path), t.TempDir()
	node, python, cart := filepath.Join(dir, "node"), filepath.Join(dir, "python"), filepath.Join(home, "cart")
	create(t, filepath.Join(node, "a"), filepath.Join(home, "b"), filepath.Join(node, "old"), filepath.Join(node, "own.yaml"),
		filepath.Join(dir, "shared"), filepath.Join(dir, "shared.yaml"), cart,
		filepath.Join(python, ".dapr", "resources"), filepath.Join(python, ".dapr", "config.yaml"))
	require.NoError(t, os.WriteFile(filepath.Join(node, ".env"), []byte("# comment\nA=file\nexport SECRET='a b'\n"), 0o600))
	file, err := Source{Path: path, Home: home}.Read(nil)
	require.NoError(t, err)
	require.Equal(t, path, file.Path)
	require.Equal(t, "shop", file.Name)
	require.Len(t, file.Apps, 3)
	for i, app := range file.Apps {
		if app.EnvFiles != nil {
			again, err := app.EnvFiles.Read()
			require.NoError(t, err)
			require.Equal(t, app.Env, again, "unchanged files give the same variables")
		}
		file.Apps[i].Key = nil
		file.Apps[i].EnvFiles = nil
	}
	require.Equal(t, App{
		RunOptions: runner.RunOptions{
			Command: []string{"node", "app.js", "5"}, Dir: node, Env: []string{"A=own", "B=common", "SECRET=a b", "TRACE=true", "VERSION=1.10"},
			AppID: "nodeapp", AppPort: 3000, AppProtocol: "grpc", AppChannelAddress: "localhost", AppSSL: true,
			Sidecar: sidecaroption.Texts{
				"app-max-concurrency": "2", "enable-app-health-check": "true", "app-health-check-path": "/health",
				"app-health-probe-interval": "3", "app-health-probe-timeout": "4", "app-health-threshold": "5",
				"enable-profiling": "true", "enable-api-logging": "false", "max-body-size": "8Mi", "read-buffer-size": "8Ki",
			},
			HTTPPort: 3501, GRPCPort: 3502, InternalGRPCPort: 3503, MetricsPort: 3504, ProfilePort: 3505,
			ListenAddresses: "127.0.0.1", UnixDomainSocket: "/tmp/s", Config: filepath.Join(node, "own.yaml"),
			ResourcesPaths:       []string{filepath.Join(node, "a"), filepath.Join(home, "b"), filepath.Join(node, "old")},
			SchedulerHostAddress: "s:2", NoPlacement: true, LogLevel: "debug",
			LogFolder: filepath.Join(node, ".dapr", "logs"), AppLog: runner.ToFile, SidecarLog: runner.ToConsole,
			Watch:   []string{filepath.Join(node, "a"), filepath.Join(node, "own.yaml")},
			Restart: runner.RestartOnFailure, DependsOn: map[string]runner.Stage{"cart": runner.Healthy},
		},
		Image: "r/node:1", PullPolicy: "Never", CreateService: true, FileVariables: []string{"SECRET"},
	}, file.Apps[1])
	require.Equal(t, App{
		RunOptions: runner.RunOptions{
			Dir: python, Env: []string{"A=common", "B=common"}, AppID: "python", AppChannelAddress: "127.0.0.1",
			Config: filepath.Join(python, ".dapr", "config.yaml"), ResourcesPaths: []string{filepath.Join(python, ".dapr", "resources")},
			PlacementHostAddress: "other:1", LogLevel: "debug", Sidecar: sidecaroption.Texts{"enable-api-logging": "true"},
			LogFolder: filepath.Join(python, ".dapr", "logs"), AppLog: runner.ToBoth, SidecarLog: runner.ToFile,
			FreeAppPort: true, Restart: runner.RestartNever, DependsOn: map[string]runner.Stage{"cart": runner.Started},
		},
		PullPolicy: "Always",
	}, file.Apps[2])
	require.Equal(t, "cart", file.Apps[0].AppID, "the others depend on it")
	require.Equal(t, filepath.Join(dir, "shared.yaml"), file.Apps[0].Config)
	require.Equal(t, []string{filepath.Join(dir, "shared")}, file.Apps[0].ResourcesPaths)
}

func TestPathsOfRunFiles(t *testing.T) {
	path := write(t, "version: 1\napps: [{appDirPath: node}]")
	dir := filepath.Dir(path)
	create(t, filepath.Join(dir, "file.txt"))
	t.Chdir(dir)
	for _, given := range []string{dir, path, ".", "./node/..", "dapr.yaml"} {
		file, err := Source{Path: given}.Read(nil)
		require.NoError(t, err)
		require.Equal(t, path, file.Path)
	}
	file, err := Source{Path: "-", Stdin: strings.NewReader("version: 1\napps: [{appDirPath: node}]")}.Read(nil)
	require.NoError(t, err)
	require.Equal(t, "-", file.Path)
	require.Equal(t, filepath.Join(dir, "node"), file.Apps[0].Dir)

	for given, want := range map[string]string{
		"none.yaml": "there is no run file none.yaml: give a file, a directory with a dapr.yaml, or - for standard input",
		"node":      "there is no dapr.yaml in the directory node",
		"file.txt":  "run file file.txt: its name must end in .yaml or .yml",
	} {
		_, err := Source{Path: given}.Read(nil)
		require.EqualError(t, err, want)
	}
}

// All mistakes are reported at once, with their lines.
func TestAllMistakesAtOnce(t *testing.T) {
	path := write(t, `version: 1
common:
  logLevl: debug
  resourcesPaths: [none]
apps:
- appDirPath: node
  appPort: 3000
  appProtocol: htp
  comand: [node]
- appDirPath: node
  daprHTTPPort: 3000
  appLogDestination: nowhere
- appDirPath: missing
  appPort: web
- appID: x
  command: node app.js
- appDirPath: ~/x
  env: [A]
`)
	dir := filepath.Dir(path)
	t.Chdir(dir)
	_, err := Source{Path: "."}.Read(func(app *App) error {
		app.Layout.Root = filepath.Join(dir, ".dapr")
		return app.Complete()
	})
	require.EqualError(t, err, strings.ReplaceAll(`dapr.yaml:3: common.logLevl: unknown field; did you mean logLevel?
dapr.yaml:4: common.resourcesPaths[0]: FOLDER/none does not exist
dapr.yaml:6: apps[0]: appProtocol "htp" is not known: did you mean http? (use grpc, grpcs, http, https, h2c)
dapr.yaml:9: apps[0].comand: unknown field; did you mean command?
dapr.yaml:10: apps[1].appID: "node" is also the id of apps[0]: set appID, to the same ID for a replica
dapr.yaml:11: apps[1].daprHTTPPort: 3000 is also apps[0].appPort
dapr.yaml:12: apps[1].appLogDestination: "nowhere" is not one of fileAndConsole, file, console
dapr.yaml:13: apps[2].appDirPath: FOLDER/missing does not exist
dapr.yaml:14: apps[2].appPort: must be a whole number, not a string
dapr.yaml:15: apps[3].appDirPath: missing
dapr.yaml:16: apps[3].command: must be a list, not a string
dapr.yaml:17: apps[4].appDirPath: ~/x is in the home directory, but the environment does not name one: set HOME
dapr.yaml:18: apps[4].env: must be a mapping, not a list`, "FOLDER", dir))
}

func TestInvalidRunFiles(t *testing.T) {
	for text, want := range map[string]string{
		"{":                          "dapr.yaml:1: invalid YAML, here or just below",
		"apps: [{appDirPath: node}]": `dapr.yaml:1: version: missing: write "version: 1"`,
		"version: one\napps: [{appDirPath: node}]": "dapr.yaml:1: version: must be a whole number, not a string",
		"version: 1":               "dapr.yaml:1: apps: missing",
		"version: 1\napps: {a: b}": "dapr.yaml:2: apps: must be a list, not a mapping",
		"version: 1\napps: [{}]":   "dapr.yaml:2: apps[0].appDirPath: missing",
		"version: 1\napps: [{appDirPath: node, appPort: 70000}]":                                                         "apps[0].appPort: 70000 is out of range: use a port from 1 to 65535",
		"version: 1\napps: [{appDirPath: node, containerImagePullPolicy: Often}]":                                        `"Often" is not one of Always, IfNotPresent, Never`,
		"version: 1\napps: [{appDirPath: node}, {appDirPath: ./node}]":                                                   `apps[1].appID: "node" is also the id of apps[0]`,
		"version: 1\napps: [{appDirPath: node, watchIgnore: [a, '[b']}]":                                                 `apps[0].watchIgnore[1]: "[b" is not a pattern`,
		"version: 1\napps: [{appDirPath: node, terminal: true}, {appDirPath: ., appID: b, terminal: true}]":              "apps[1].terminal: node has the terminal already",
		"version: 1\napps: [{appDirPath: node, dependsOn: [orders]}]":                                                    "apps[0].dependsOn.orders: there is no app orders in this file",
		"version: 1\napps: [{appDirPath: node, dependsOn: {node: read}}]":                                                `"read" is not one of started, healthy, completed`,
		"version: 1\napps: [{appDirPath: node, appID: a, dependsOn: [b]}, {appDirPath: node, appID: b, dependsOn: [a]}]": "apps[1].dependsOn.a: a also waits for b: remove one of the two",
	} {
		_, err := Source{Path: write(t, text)}.Read(nil)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "\n", text)
	}
}

func TestManifests(t *testing.T) {
	app := App{
		RunOptions: runner.RunOptions{
			AppID: "nodeapp", Dir: t.TempDir(), AppPort: 3000, MetricsPort: 9091, UnixDomainSocket: "/tmp/s", Env: []string{"A=1", "B=2"},
			AppProtocol: "grpc", AppSSL: true,
			LogLevel: "debug",
			Sidecar: sidecaroption.Texts{
				"app-max-concurrency": "5", "enable-app-health-check": "true", "app-health-check-path": "/ready",
				"app-health-probe-interval": "1", "app-health-probe-timeout": "2", "app-health-threshold": "4",
				"enable-api-logging": "true", "enable-profiling": "true", "max-body-size": "16Mi", "read-buffer-size": "8Ki",
			},
		},
		Image: "r/node:1", PullPolicy: "Always", CreateService: true,
	}
	objects, err := app.WriteManifests("appconfig")
	require.NoError(t, err)
	require.Len(t, objects, 2)
	files := app.Manifests()
	require.Equal(t, []string{
		filepath.Join(app.Dir, ".dapr", "deploy", "deployment.yaml"), filepath.Join(app.Dir, ".dapr", "deploy", "service.yaml"),
	}, files)
	for i, name := range []string{"deployment.yaml", "service.yaml"} {
		text, err := os.ReadFile(files[i])
		require.NoError(t, err)
		golden.Equal(t, name, string(text))
		info, err := os.Stat(files[i])
		require.NoError(t, err)
		if runtime.GOOS != "windows" {
			require.Equal(t, os.FileMode(0o600), info.Mode(), "it may have secrets from an envFile")
		}
	}

	app.CreateService = false
	objects, err = app.WriteManifests("")
	require.NoError(t, err)
	require.Len(t, objects, 1)
	require.NoFileExists(t, files[1], "one of an earlier run")
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	require.NotContains(t, string(text), "dapr.io/config")

	_, err = App{RunOptions: runner.RunOptions{Dir: app.Dir}}.WriteManifests("")
	require.EqualError(t, err, "containerImage is missing: write the container image of the app")
	_, err = App{RunOptions: runner.RunOptions{Dir: app.Dir}, Image: "x", CreateService: true}.WriteManifests("")
	require.EqualError(t, err, "createService needs appPort, the port that the app listens on")
}
