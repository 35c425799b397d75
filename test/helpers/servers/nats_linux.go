package servers

import (
	"net"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// NATSCluster is three NATS servers with JetStream, each in its own process.
type NATSCluster struct {
	// URLs has the address of each server, nats://host:port. The name of a server is its index.
	URLs     []string
	commands []*exec.Cmd
}

// NewNATSCluster starts a cluster. natstest.Cluster also creates a stream.
func NewNATSCluster(tb testing.TB) *NATSCluster {
	tb.Helper()
	const size = 3
	program := find(tb, "nats-server", "/usr/sbin")
	c := &NATSCluster{commands: make([]*exec.Cmd, size)}
	var routes []string
	for range size {
		routes = append(routes, "nats://"+net.JoinHostPort("127.0.0.1", FreePort(tb)))
	}
	for i, route := range routes {
		address := start(tb, "", func(dir, port string) *exec.Cmd {
			c.commands[i] = exec.Command(program, "-js", "-sd", dir, "-n", strconv.Itoa(i), "-a", "127.0.0.1", "-p", port,
				"--cluster_name", "test", "--cluster", route, "--routes", strings.Join(routes, ","))
			return c.commands[i]
		}, func(address string) error { return talk(address, "", "INFO") })
		c.URLs = append(c.URLs, "nats://"+address)
	}
	return c
}

// Hang stops the process of the server with the name until the test ends. Its kernel still accepts connections and data.
func (c *NATSCluster) Hang(tb testing.TB, name string) {
	tb.Helper()
	i, err := strconv.Atoi(name)
	if err != nil {
		tb.Fatal(err)
	}
	process := c.commands[i].Process
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = process.Signal(syscall.SIGCONT) })
}
