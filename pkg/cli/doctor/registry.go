package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// checkRegistry looks for registry entries and sockets of sidecars that have ended.
func checkRegistry(_ context.Context, m *Machine) ([]Finding, error) {
	entries, err := instances.Inspect(m.Layout.Instances())
	if err != nil {
		return nil, err
	}
	var found []Finding
	var stale, sockets []string
	for _, e := range entries {
		switch {
		case e.Alive && e.Err != nil && !errors.Is(e.Err, fs.ErrNotExist):
			found = append(found, problem("the registry entry of a running sidecar cannot be read: %v", e.Err).
				WithEffect("\"dapr list\" fails, and so do calls to its app").WithFix("restart the app; if it does not stop, end process %s", pidOf(e.Path)))
		case e.Alive:
		default:
			stale = append(stale, filepath.Base(e.Path))
			sockets = append(sockets, staleSockets(e.Instance)...)
		}
	}
	if len(stale)+len(sockets) > 0 {
		text := fmt.Sprintf("%s of sidecars that are gone: %s", entriesOf(len(stale)), few(stale))
		if len(sockets) > 0 {
			text += fmt.Sprintf("; and their sockets: %s", few(sockets))
		}
		found = append(found, warn("%s", text).WithEffect("they were killed, and so was the \"dapr run\" that cleans up").WithFix(fixCommand).
			WithRepair(func(context.Context) (string, error) {
				var errs []error
				for _, s := range sockets {
					errs = append(errs, os.Remove(s))
				}
				_, err := instances.List(m.Layout.Instances()) // removes the entries of sidecars that have ended
				return "removed " + few(append(stale, sockets...)), errors.Join(append(errs, err)...)
			}))
	}
	if len(found) == 0 {
		found = append(found, okay("no entry or socket is of a sidecar that is gone"))
	}
	return found, nil
}

func entriesOf(n int) string {
	if n == 1 {
		return "1 registry entry"
	}
	return fmt.Sprintf("%d registry entries", n)
}

// pidOf returns the process id in the name of a registry entry.
func pidOf(path string) string { return path[strings.LastIndex(path, "@")+1:] }

// staleSockets returns the sockets of a sidecar that do not respond.
func staleSockets(i instances.Instance) []string {
	if i.SocketDir == "" {
		return nil
	}
	var stale []string
	for _, face := range []string{"http", "grpc"} {
		path := socket.UnixPath(i.SocketDir, i.AppID, face)
		if dead, err := socket.StaleUnix(path); err == nil && dead {
			stale = append(stale, path)
		}
	}
	return stale
}

// checkProcesses looks for sidecars whose "dapr run" has ended, and for those that are
// not in the registry.
func checkProcesses(_ context.Context, m *Machine) ([]Finding, error) {
	running, err := m.alive()
	if err != nil {
		return nil, err
	}
	known := make(map[int]bool)
	var found []Finding
	for _, i := range running {
		known[i.PID] = true
		if m.Abandoned(i) {
			found = append(found, warn("the sidecar of %s (process %d) still runs, but the \"dapr run\" that started it has ended", i.AppID, i.PID).
				WithEffect("it keeps running when its app ends").WithFix("dapr stop --app-id %s", i.AppID))
		}
	}
	for _, program := range []string{m.Layout.Daprd(), m.Layout.DaprdAll()} {
		pids, err := m.Processes(program)
		if err != nil {
			return nil, err
		}
		for _, pid := range pids {
			if known[pid] {
				continue
			}
			if f, ok := m.ofTest(pid, process.CommandOf(pid)); ok {
				found = append(found, f)
			} else {
				found = append(found, warn("process %d is a sidecar of %s that is not in the registry", pid, program).
					WithEffect("\"dapr list\" and \"dapr stop\" do not know it, and other apps cannot call its app").WithFix("end process %d", pid))
			}
		}
	}
	if len(found) == 0 {
		found = append(found, okay("no sidecar is abandoned; %d run", len(running)))
	}
	return found, nil
}
