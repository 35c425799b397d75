package dockerfiles

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/test/helpers/baseimages"
	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const (
	root = "../.."
	// startTimeout is how long an app may take to link or compile, on a busy machine.
	startTimeout = 5 * time.Minute
	// appHost is not the default of any app. An app that listens there, and only there, has read APP_HOST.
	appHost = "127.0.0.2"
	// assignedUser is such as OpenShift gives to a pod, with the group 0.
	assignedUser = "1000680000"
)

// private are files of a developer that no image may have.
var private = []string{".env", "prod.env", ".env.local", "secrets.json", "nested/.env", "nested/secrets.json", ".dapr/state", ".git/config", "resources/own.yaml"}

// app is an entry of the run file.
type app struct {
	AppID, AppDirPath string
	Command           []string
}

// user returns that of the image for one app, and an assigned one for the other.
func (a app) user() string {
	if a.AppID == "billing" {
		return assignedUser
	}
	return "65532"
}

// project is a new project. Its image is called shop.
type project struct {
	*dockerengine.Engine
	bin, dir string
	runFile  struct {
		Common struct{ Env map[string]string }
		Apps   []app
	}
}

func newProject(t *testing.T, language string) *project {
	t.Helper()
	p := &project{Engine: dockerengine.Start(t, root), dir: t.TempDir()}
	var err error
	p.bin, err = programs.BuildPlain(root, "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane")
	require.NoError(t, err)
	p.sh(t, `HOME=$PWD "$1/dapr" new shop --language "$2"`, p.bin, language)
	p.dir = filepath.Join(p.dir, "shop")
	text, err := os.ReadFile(filepath.Join(p.dir, "dapr.yaml"))
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &p.runFile))
	require.Len(t, p.runFile.Apps, 2)
	return p
}

func (p *project) sh(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = p.dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
}

// build builds the image, and starts the container pod, whose network has only the loopback device.
func (p *project) build(t *testing.T) {
	t.Helper()
	p.sh(t, `for file; do mkdir -p "$(dirname "$file")"; echo private >"$file"; done`, private...)
	p.sh(t, "chmod -R go= .") // as with the umask 077
	p.ProvideBases(t, filepath.Join(p.dir, "Dockerfile"))
	p.Docker(t, "build", "--tag", "shop", p.dir)
	p.Docker(t, "run", "--detach", "--name", "pod", "--network", "none", "--user", "0", "--volume", p.bin+":/dapr:ro",
		"--env", "DAPR_RUNTIME_PATH=/tmp", "--env", "DAPR_SAME_USER_ONLY=false", "--workdir", "/tmp", "shop", "sleep", "86400")
	for _, file := range private {
		_, err := p.TryDocker("exec", "pod", "test", "!", "-e", path.Join("/app", file))
		assert.NoError(t, err, "the image has %s", file)
	}
}

// start runs an app's command as in a restricted pod, and without the packages of the base image.
func (p *project) start(t *testing.T, a app, env ...string) *rig.Process {
	t.Helper()
	args := []string{
		"run", "--name", a.AppID, "--network", "container:pod", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
		"--tmpfs", baseimages.Packages, "--workdir", path.Join("/app", a.AppDirPath),
	}
	if a.user() == assignedUser {
		args = append(args, "--user", assignedUser+":0")
	}
	for name, value := range p.runFile.Common.Env {
		env = append(env, name+"="+value)
	}
	for _, variable := range env {
		args = append(args, "--env", variable)
	}
	return rig.Run(t, p.Command("docker", slices.Concat(args, []string{"shop"}, a.Command)...))
}

// awaitListener waits until an app listens on a port, and checks its address and its user.
func (p *project) awaitListener(t *testing.T, a app, process *rig.Process, port string) {
	t.Helper()
	connect := func(host string) error {
		_, err := p.TryDocker("exec", "pod", "nc", host, port, "-e", "true")
		return err
	}
	eventually.NoError(t, startTimeout, func() error {
		require.True(t, process.Running(), "%s has ended", a.AppID)
		return connect(appHost)
	})
	assert.ErrorContains(t, connect("127.0.0.1"), "refused", "%s listens only on %s", a.AppID, appHost)
	assert.Equal(t, a.user(), p.Docker(t, "exec", a.AppID, "stat", "-c", "%u", "/proc/1"))
}

func TestAppsFinishAnOrder(t *testing.T) {
	for _, language := range []string{"python", "javascript", "go", "java"} {
		t.Run(language, func(t *testing.T) {
			p := newProject(t, language)
			p.build(t)
			apps := map[string]*rig.Process{}
			for i, a := range p.runFile.Apps {
				port, httpPort, grpcPort := strconv.Itoa(8080+i), strconv.Itoa(3500+i), strconv.Itoa(5000+i)
				sidecar := rig.Run(t, p.Command("docker", "exec", "pod", "/dapr/dapr", "run", "--app-id", a.AppID,
					"--app-channel-address", appHost, "--app-port", port, "--dapr-http-port", httpPort, "--dapr-grpc-port", grpcPort))
				sidecar.Await("it listens", func() bool {
					_, err := p.TryDocker("exec", "pod", "nc", "127.0.0.1", grpcPort, "-e", "true")
					return err == nil
				})
				// Spring Boot reads SERVER_PORT, which "dapr run" sets too.
				apps[a.AppID] = p.start(t, a, "APP_HOST="+appHost, "APP_PORT="+port, "SERVER_PORT="+port, "DAPR_HTTP_PORT="+httpPort, "DAPR_GRPC_PORT="+grpcPort)
				p.awaitListener(t, a, apps[a.AppID], port)
				sidecar.WaitLog("dapr initialized")
			}
			eventually.NoError(t, eventually.Limit, func() error {
				_, err := p.TryDocker("exec", "pod", "/dapr/dapr", "invoke", "-a", "orders", "-m", "orders", "-d", `{"id": "a1", "item": "hat", "total": 20}`)
				return err
			})
			apps["billing"].WaitLog("Invoice for order a1: hat, 20")
		})
	}
}

// The tests have no NuGet packages, so each part of the C# project becomes an ASP.NET Core app without them.
func TestCSharpAppsStart(t *testing.T) {
	p := newProject(t, "csharp")
	program, err := filepath.Abs("testdata/Program.cs")
	require.NoError(t, err)
	p.sh(t, `rm */*.cs; cp "$1" Billing; cp "$1" Orders; sed -i '/PackageReference\|<Using/d' */*.csproj`, program)
	p.build(t)
	for i, a := range p.runFile.Apps {
		port := strconv.Itoa(8080 + i)
		url := "http://" + appHost + ":" + port
		// ASP.NET Core takes its address from this variable, which "dapr run" sets too.
		p.awaitListener(t, a, p.start(t, a, "DOTNET_URLS="+url), port)
		assert.Equal(t, "hello", p.Docker(t, "exec", "pod", "wget", "-q", "-O", "-", url+"/hello"))
	}
}
