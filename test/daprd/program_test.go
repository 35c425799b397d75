package daprd

import (
	"bytes"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// needsAll is a component whose driver only the program daprd-all has.
func needsAll(t *testing.T, name string) string {
	t.Helper()
	return component(name, "bindings.mqtt3", "url=mqtt://"+servers.MQTT(t), "topic=orders", "consumerID=shop")
}

// runs returns the name of the program that the process runs now.
func runs(p *rig.Process) string {
	p.T.Helper()
	path, err := os.Readlink("/proc/" + strconv.Itoa(p.Cmd.Process.Pid) + "/exe")
	if err != nil {
		p.T.Skip("this system does not show the program of a process: ", err)
	}
	return filepath.Base(path)
}

// The program daprd-all takes over if a component needs it, and only then.
func TestProgram(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		rig.Given
		want string
	}{
		"usual components": {rig.Given{Resources: store("mem")}, "daprd"},
		"another driver":   {rig.Given{Resources: store("mem") + needsAll(t, "orders")}, "daprd-all"},
		"an unknown type":  {rig.Given{Resources: component("orders", "bindings.mqt3")}, "daprd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.Program = rig.DaprdWithAll
			s := start(t, "shop", tt.Given)
			require.Equal(t, tt.want, runs(s.Process))
			taken := s.Lines("takes over this process")
			if tt.want == "daprd" {
				require.Empty(t, taken)
				return
			}
			require.Len(t, taken, 1)
			require.Contains(t, taken[0], "component orders (bindings.mqtt3/v1) needs its driver")
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/bindings/orders", `{"operation": "create", "data": "1"}`).Status)
		})
	}
}

// The ports that "dapr run" has opened must reach daprd-all.
func TestProgramTakesInheritedPorts(t *testing.T) {
	t.Parallel()
	l, err := freeport.Listen("127.0.0.1", 0, "")
	require.NoError(t, err)
	address := l.Addr().String()
	cmd := commandWith(t, rig.Program(t, rig.DaprdWithAll), needsAll(t, "orders"), "--dapr-http-port", strconv.Itoa(freeport.Port(l)))
	release, err := freeport.Inherit(cmd, map[string]net.Listener{"http": l})
	require.NoError(t, err)
	p := rig.Run(t, cmd)
	release()
	eventually.True(t, func() bool {
		// The port is never closed, so each call waits until a server responds.
		a, err := rig.Request(http.DefaultClient, http.MethodGet, "http://"+address+"/v1.0/healthz/outbound", "")
		require.NoError(t, err)
		return a.Status == http.StatusNoContent
	}, "the sidecar is ready")
	require.Equal(t, "daprd-all", runs(p))
}

func TestProgramIsMissing(t *testing.T) {
	t.Parallel()
	path := rig.Program(t, "daprd")
	p := rig.Run(t, commandWith(t, path, needsAll(t, "orders")))
	p.WaitLog("dapr initialized")
	wrong := p.Lines("bindings.mqtt3")
	require.Len(t, wrong, 1)
	require.Contains(t, wrong[0], "component orders: only the program daprd-all has a driver for type bindings.mqtt3, which is not installed: ")
	require.Contains(t, wrong[0], path+"-all")
	require.Regexp(t, `install it with .?"dapr init`, wrong[0])
}

// A template can call every method of every type, so the linker would keep all of them.
func TestProgramRunsNoTemplates(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(rig.Program(t, rig.PlainDaprd))
	require.NoError(t, err)
	require.False(t, bytes.Contains(data, []byte("text/template.(*state).evalField")), "daprd is a third larger than it must be: go build -ldflags=-dumpdep ./cmd/daprd shows what calls this function")
}

// commandWith returns the command of a sidecar with resources.
func commandWith(t *testing.T, program, resources string, args ...string) *exec.Cmd {
	t.Helper()
	home := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(home, "resources.yaml"), []byte(resources), 0o600))
	cmd := exec.Command(program, append([]string{
		"--app-id", "shop", "--resources-path", home, "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0", "--dapr-listen-addresses", "127.0.0.1",
	}, args...)...)
	cmd.Env = []string{"HOME=" + home, "DAPR_SAME_USER_ONLY=true"}
	return cmd
}

func TestProgramStaysOnReload(t *testing.T) {
	t.Parallel()
	s := start(t, "shop", rig.Given{Resources: store("mem"), Program: rig.DaprdWithAll})
	s.write("orders.yaml", needsAll(t, "orders"))
	s.reload()
	wrong := s.Lines("bindings.mqtt3")
	require.Len(t, wrong, 1)
	require.Contains(t, wrong[0], "only the program daprd-all has a driver for type bindings.mqtt3; restart the app")
	require.Equal(t, "daprd", runs(s.Process))
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
}
