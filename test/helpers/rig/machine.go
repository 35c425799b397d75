package rig

import (
	"cmp"
	"path/filepath"
	"testing"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// Machine is a home directory with the local service, which has placement and the scheduler.
type Machine struct {
	T            *testing.T
	Home, Folder string
	// Service is "controlplane local".
	Service *Process
	env     []string
	// programs is the directory of another build, or empty for the checkout's.
	programs string
}

// NewMachine starts the local service with more arguments.
func NewMachine(t *testing.T, args ...string) *Machine {
	t.Helper()
	return NewMachineWith(t, nil, args...)
}

// NewMachineWith is NewMachine with variables for the local service.
func NewMachineWith(t *testing.T, env []string, args ...string) *Machine {
	t.Helper()
	return (&Machine{T: t, env: env}).boot(args)
}

// NewMachineOf is NewMachine with the controlplane and the daprd of a directory, whose path is absolute.
func NewMachineOf(t *testing.T, programs string) *Machine {
	t.Helper()
	return (&Machine{T: t, programs: programs}).boot(nil)
}

func (m *Machine) boot(args []string) *Machine {
	m.T.Helper()
	m.Home = m.T.TempDir()
	m.Folder = localservice.Folder(filepath.Join(m.Home, ".dapr", "data"))
	m.StartService(args...)
	return m
}

// StartService starts the local service, also after its end. Running sidecars connect to it.
func (m *Machine) StartService(args ...string) {
	m.T.Helper()
	// With the default, a stall of three seconds would end the leases, and so deactivate all actors.
	m.Service = Spawn(m.T, m.Home, filepath.Join(m.programs, "controlplane"), append([]string{"local", "--folder", m.Folder, "--placement-timeout", "1m"}, args...), m.env)
	m.Service.Await("the local service is ready", func() bool {
		s, err := localservice.Read(m.Folder)
		return err == nil && s.API != "" && s.PID == m.Service.Cmd.Process.Pid
	})
}

// Start starts a sidecar that uses the local service as under "dapr run", unless its arguments name other
// services. It waits until the app could call the sidecar.
func (m *Machine) Start(appID string, g Given) *Sidecar {
	m.T.Helper()
	g.Env = append([]string{localservice.FolderEnv + "=" + m.Folder}, g.Env...)
	g.Home = m.Home
	g.Program = cmp.Or(g.Program, filepath.Join(m.programs, "daprd"))
	return StartSidecar(m.T, appID, g)
}
