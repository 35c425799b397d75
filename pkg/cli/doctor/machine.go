package doctor

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

// Machine is a machine to check. Tests replace the functions.
type Machine struct {
	Layout layout.Layout
	Source install.Source
	// Env is the environment of the CLI, and Getenv reads from it.
	Env    []string
	Getenv func(string) string
	Now    func() time.Time
	// UserID is the id of the user, or -1 on Windows.
	UserID int

	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Resolve returns the addresses of a host name.
	Resolve func(ctx context.Context, host string) ([]string, error)
	// PortOwner returns the program that listens on a port, if the system tells.
	PortOwner func(port int) (name string, pid int, ok bool)
	// PortsOf returns the ports on which processes listen, if the system tells. It may be nil.
	PortsOf func(pids []int) []int
	// Processes lists the running processes of a program file.
	Processes func(program string) ([]int, error)
	// DiskFree returns the free bytes on the disk of a path.
	DiskFree func(path string) (uint64, error)
	// Abandoned and Outbound are documented in package standalone.
	Abandoned func(instances.Instance) bool
	Outbound  func(context.Context, instances.Instance) (ready bool, reason string, err error)
}

// ThisMachine returns the machine that the program runs on.
func ThisMachine(l layout.Layout, s install.Source, env []string, getenv func(string) string, now func() time.Time) *Machine {
	return &Machine{
		Layout: l, Source: s, Env: env, Getenv: getenv, Now: now, UserID: os.Getuid(),
		Dial:      (&net.Dialer{Timeout: dialTimeout}).DialContext,
		Resolve:   net.DefaultResolver.LookupHost,
		PortOwner: freeport.Owner,
		PortsOf:   freeport.PortsOf,
		Processes: install.Processes,
		DiskFree:  disk.Free,
		Abandoned: apps.Abandoned,
		Outbound: func(ctx context.Context, i instances.Instance) (bool, string, error) {
			return sidecarapi.Of(i).Outbound(ctx)
		},
	}
}

const dialTimeout = 2 * time.Second

// machineChecks are the checks of a machine. Each may depend on those before it.
var machineChecks = []check[*Machine]{
	{"folder", checkDir},
	{"disk", checkDisk},
	{"clock", checkClock},
	{"loopback", checkLoopback},
	{"proxy", checkProxy},
	{"version", checkVersion},
	{"payload", checkPayload},
	{"programs", checkPrograms},
	{"leftovers", checkLeftovers},
	{"registry", checkRegistry},
	{"processes", checkProcesses},
	{"actor-stores", checkActorStores},
	{"ports", checkPorts},
	{"sidecars", checkSidecars},
	{"version-skew", checkRunningBuilds},
	{"resources", checkResources},
	{"resources-in-use", checkInUse},
	{"services", checkServices},
	{"encryption", checkEncryption},
	{"local", checkLocal},
	{"certificates", checkAuthority},
	{"jobs", checkJobs},
	{"logs", checkLogs},
	{"other-installation", checkOther},
}

// Examine runs all checks.
func (m *Machine) Examine(ctx context.Context) []Finding { return examine(ctx, m, machineChecks) }

// responds reports whether a server accepts connections at an address.
func (m *Machine) responds(ctx context.Context, address string) bool {
	return m.connect(ctx, address) == nil
}

// connect opens and closes a connection.
func (m *Machine) connect(ctx context.Context, address string) error {
	conn, err := m.Dial(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}

// alive returns the registry entries of running sidecars.
func (m *Machine) alive() ([]instances.Instance, error) {
	entries, err := instances.Inspect(m.Layout.Instances())
	if err != nil {
		return nil, err
	}
	var running []instances.Instance
	for _, e := range entries {
		if e.Alive && e.Err == nil {
			running = append(running, e.Instance)
		}
	}
	return running, nil
}

const fixCommand = "dapr doctor --fix"
