// Package sdks runs small apps that use Dapr's official SDKs beside real sidecars.
package sdks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/rueidis"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// world is placement, the scheduler, Redis and the components of testdata/components.yaml, which all its apps share.
type world struct {
	*rig.Machine
	// redis is the address of the server, as host:port.
	redis      string
	components string
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{Machine: rig.NewMachine(t), redis: servers.Redis(t)}
	template, err := os.ReadFile("testdata/components.yaml")
	require.NoError(t, err)
	files := t.TempDir()
	w.components = os.Expand(string(template), func(name string) string { return map[string]string{"REDIS": w.redis, "FILES": files}[name] })
	for name, content := range map[string]string{"secrets.json": `{"password": "sesame", "token": "abc"}`, "key": strings.Repeat("#", 32)} {
		require.NoError(t, os.WriteFile(filepath.Join(files, name), []byte(content), 0o600))
	}

	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{w.redis}, SelectDB: 1, DisableCache: true})
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.Do(t.Context(), client.B().Set().Key("colour").Value("blue||2").Build()).Error())
	return w
}

// app is a sidecar, and the way to start programs that use it.
type app struct {
	*rig.Sidecar
	home string
	env  []string
}

// newApp starts a sidecar with the world's components, and with g.Resources. The protocol is spoken on the app's
// port: "http", "grpc", or "" for an app that has no port.
func (w *world) newApp(id, protocol string, g rig.Given) *app {
	w.T.Helper()
	env := []string{"APP_ID=" + id, "REDIS_ADDRESS=" + w.redis, "PATH=" + os.Getenv("PATH")}
	if protocol != "" {
		g.AppPort = servers.FreePortNumber(w.T)
		g.Args = append([]string{"--app-protocol", protocol}, g.Args...)
		env = append(env, "APP_PROTOCOL="+protocol, "APP_PORT="+strconv.Itoa(g.AppPort))
	}
	g.Resources = w.components + "---\n" + g.Resources
	s := w.Start(id, g)
	env = append(env, fmt.Sprint("DAPR_HTTP_PORT=", s.HTTPPort), fmt.Sprint("DAPR_GRPC_PORT=", s.GRPCPort))
	return &app{Sidecar: s, home: w.Home, env: env}
}

// spawn starts a program, whose path is absolute, with the variables that "dapr run" sets, REDIS_ADDRESS and env.
// Its output is shown if t fails.
func (a *app) spawn(t *testing.T, command []string, env ...string) *rig.Process {
	t.Helper()
	return rig.Spawn(t, a.home, command[0], command[1:], slices.Concat(a.env, env))
}

// installed returns the absolute path of a file that .ci/deps installs in the directory .cache.
func installed(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", ".cache", path))
	require.NoError(t, err)
	require.FileExists(t, path, "run make deps")
	return path
}

// python returns the command that runs a script of the directory python with the packages of requirements-NAME.txt.
func python(t *testing.T, name, script string, args ...string) []string {
	t.Helper()
	if name != "1.19" {
		tier.Second(t, "needs the packages of requirements-"+name+".txt")
	}
	script, err := filepath.Abs(filepath.Join("python", script))
	require.NoError(t, err)
	// The go command repeats a cached test unless a file that the test has opened has changed.
	_, err = os.ReadDir("python")
	require.NoError(t, err)
	// -B writes no bytecode into the repository, and -u does not buffer the output.
	return append([]string{installed(t, "python/"+name+"/bin/python"), "-B", "-u", script}, args...)
}

// javascript returns the command that runs a script with the SDK 3.18 or 3.19, whose workflow engines share no code.
func javascript(t *testing.T, version, script string) []string {
	t.Helper()
	env, err := exec.LookPath("env")
	require.NoError(t, err)
	project, err := filepath.Abs(map[string]string{"3.18": "javascript/package.json", "3.19": "../docs/package.json"}[version])
	require.NoError(t, err)
	script, err = filepath.Abs(filepath.Join("javascript", script))
	require.NoError(t, err)
	require.FileExists(t, project) // for the cache of the go command
	require.FileExists(t, script)
	return []string{env, "SDK_PROJECT=" + project, "node", script}
}
