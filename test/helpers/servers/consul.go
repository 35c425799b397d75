package servers

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// ConsulAgent is an agent of Consul that is its own server, and keeps its data in memory.
type ConsulAgent struct {
	// Address is the host:port of the HTTP API.
	Address string

	cmd *exec.Cmd
}

// Consul starts an agent.
func Consul(tb testing.TB) *ConsulAgent {
	tb.Helper()
	a := &ConsulAgent{Address: "127.0.0.1:" + FreePort(tb)}
	a.Start(tb)
	return a
}

// Start starts the agent again after Kill, at the same address and without services.
func (a *ConsulAgent) Start(tb testing.TB) {
	tb.Helper()
	program := find(tb, "consul", inProject(tb, ".cache/bin"))
	_, httpPort, _ := net.SplitHostPort(a.Address)
	start(tb, "", func(_, port string) *exec.Cmd {
		a.cmd = exec.Command(program, "agent", "-dev", "-node", "test", "-bind", "127.0.0.1", "-client", "127.0.0.1", "-log-level", "warn",
			"-http-port", httpPort, "-server-port", port, "-serf-lan-port", FreePort(tb), "-serf-wan-port=-1", "-dns-port=-1", "-grpc-port=-1",
			"-hcl", "disable_update_check = true", "-hcl", "connect { enabled = false }")
		return a.cmd
	}, func(string) error {
		return talk(a.Address, "GET /v1/catalog/nodes HTTP/1.0\r\n\r\n", "HTTP/1.0 200") // it needs a leader
	})
}

// Kill ends the agent at once.
func (a *ConsulAgent) Kill(tb testing.TB) {
	tb.Helper()
	eventually.True(tb, func() bool { return errors.Is(a.cmd.Process.Kill(), os.ErrProcessDone) }, "Consul ends")
}
