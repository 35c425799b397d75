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

	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/test/servers"
)

// needsAll is a component whose driver only the program daprd-all has.
func needsAll(t *testing.T, name string) string {
	t.Helper()
	return component(name, "bindings.mqtt3", "url=mqtt://"+servers.MQTT(t), "topic=orders", "consumerID=shop")
}

// runs returns the name of the program that the process runs now.
func (p *process) runs() string {
	p.t.Helper()
	path, err := os.Readlink("/proc/" + strconv.Itoa(p.cmd.Process.Pid) + "/exe")
	if err != nil {
		p.t.Skip("this system does not show the program of a process: ", err)
	}
	return filepath.Base(path)
}

// The program daprd-all takes over if a component needs it, and only then.
func TestProgram(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		given
		want string
	}{
		"usual components": {given{resources: store("mem")}, "daprd"},
		"another driver":   {given{resources: store("mem") + needsAll(t, "orders")}, "daprd-all"},
		"an unknown type":  {given{resources: component("orders", "bindings.mqt3")}, "daprd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.program = daprdWithAll
			s := start(t, "shop", tt.given)
			require.Equal(t, tt.want, s.runs())
			taken := s.lines("takes over this process")
			if tt.want == "daprd" {
				require.Empty(t, taken)
				return
			}
			require.Len(t, taken, 1)
			require.Contains(t, taken[0], "component orders (bindings.mqtt3/v1) needs its driver")
			require.Equal(t, http.StatusNoContent, s.call(http.MethodPost, "/v1.0/bindings/orders", `{"operation": "create", "data": "1"}`).status)
		})
	}
}

// The ports that "dapr run" has opened must reach daprd-all.
func TestProgramTakesInheritedPorts(t *testing.T) {
	t.Parallel()
	l, err := freeport.Listen("127.0.0.1", 0, "")
	require.NoError(t, err)
	address := l.Addr().String()
	cmd := commandWith(t, daprdWithAll.path(t), needsAll(t, "orders"), "--dapr-http-port", strconv.Itoa(freeport.Port(l)))
	release, err := freeport.Inherit(cmd, map[string]net.Listener{"http": l})
	require.NoError(t, err)
	p := run(t, cmd)
	release()
	eventually(t, "the sidecar does not become ready", func() bool {
		// The port is never closed, so each call waits until a server answers.
		a, err := request(http.DefaultClient, http.MethodGet, "http://"+address+"/v1.0/healthz/outbound", "")
		require.NoError(t, err)
		return a.status == http.StatusNoContent
	})
	require.Equal(t, "daprd-all", p.runs())
}

func TestProgramIsMissing(t *testing.T) {
	t.Parallel()
	path := daprdAlone.path(t)
	p := run(t, commandWith(t, path, needsAll(t, "orders")))
	p.waitLog("dapr initialized")
	wrong := p.lines("bindings.mqtt3")
	require.Len(t, wrong, 1)
	require.Contains(t, wrong[0], "component orders: only the program daprd-all has a driver for type bindings.mqtt3, which is not installed: ")
	require.Contains(t, wrong[0], path+"-all")
}

// A template can call every method of every type, so the linker would keep all of them.
func TestProgramRunsNoTemplates(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(plainDaprd.path(t))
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
	s := start(t, "shop", given{resources: store("mem"), program: daprdWithAll})
	s.write("orders.yaml", needsAll(t, "orders"))
	s.reload()
	wrong := s.lines("bindings.mqtt3")
	require.Len(t, wrong, 1)
	require.Contains(t, wrong[0], "only the program daprd-all has a driver for type bindings.mqtt3; restart the app")
	require.Equal(t, "daprd", s.runs())
	require.Equal(t, http.StatusNoContent, s.call(http.MethodGet, "/v1.0/state/mem/k", "").status)
}
