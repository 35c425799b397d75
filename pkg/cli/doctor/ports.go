package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// wellKnown are the default ports of a daprd that is started directly, and of SDKs.
var wellKnown = []struct {
	port int
	use  string
}{
	{3500, "HTTP API"},
	{50001, "gRPC API"},
	{9090, "metrics"},
	{50005, "placement"},
	{50006, "scheduler"},
}

// checkPorts reports which programs use the default ports.
func checkPorts(ctx context.Context, m *Machine) ([]Finding, error) {
	running, err := m.alive()
	if err != nil {
		return nil, err
	}
	ours := make(map[int]string)
	for _, i := range running {
		for _, p := range portsOf(i) {
			ours[p.port] = i.AppID
		}
	}
	var found []Finding
	var free []string
	for _, w := range wellKnown {
		app, isOurs := ours[w.port]
		switch {
		case !m.responds(ctx, onLoopback(w.port)):
			free = append(free, strconv.Itoa(w.port))
		case isOurs:
			found = append(found, info("the sidecar of %s has port %d (%s)", app, w.port, w.use))
		default:
			found = append(found, info("port %d (%s) is taken%s", w.port, w.use, m.takenBy(w.port)).
				WithEffect("\"dapr run\" chooses free ports, unless you ask for this one").
				WithFix("nothing, or give that program another port"))
		}
	}
	if len(free) == len(wellKnown) {
		found = append(found, okay("the usual ports are free: %s", few(free)))
	}
	return found, nil
}

func onLoopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// takenBy returns the end of the sentence "port … is taken".
func (m *Machine) takenBy(port int) string {
	if name, pid, ok := m.PortOwner(port); ok {
		return fmt.Sprintf(" by %s (process %d)", name, pid)
	}
	return ""
}

// claim is a port that a sidecar uses according to the registry.
type claim struct {
	port int
	use  string
}

func portsOf(i instances.Instance) []claim {
	claims := []claim{{i.HTTPPort, "HTTP API"}, {i.GRPCPort, "gRPC API"}, {i.MetricsPort, "metrics"}}
	if _, port, err := net.SplitHostPort(i.Address); err == nil {
		if n, err := strconv.Atoi(port); err == nil {
			claims = append(claims, claim{n, "calls from other sidecars"})
		}
	}
	return slices.DeleteFunc(claims, func(c claim) bool { return c.port == 0 })
}

// checkSidecars checks that every running sidecar is ready, and that it and its app
// listen on their ports.
func checkSidecars(ctx context.Context, m *Machine) ([]Finding, error) {
	running, err := m.alive()
	if err != nil {
		return nil, err
	}
	var found []Finding
	for _, i := range running {
		bad := m.listens(ctx, i)
		if len(bad) == 0 {
			bad = m.ready(ctx, i)
		}
		bad = append(bad, m.checkApp(ctx, i)...)
		if len(bad) == 0 {
			bad = append(bad, okay("the sidecar of %s (process %d) is ready", i.AppID, i.PID))
		}
		found = append(found, about(i, bad)...)
	}
	return found, nil
}

// about gives the findings the namespace of a sidecar.
func about(i instances.Instance, found []Finding) []Finding {
	for n := range found {
		found[n].Namespace = cmp.Or(i.Namespace, "default")
	}
	return found
}

// checkApp returns a finding if an app has exited, or does not listen on its port.
func (m *Machine) checkApp(ctx context.Context, i instances.Instance) []Finding {
	var err error
	if i.AppPort > 0 {
		err = m.connect(ctx, onLoopback(i.AppPort))
	}
	i = m.reread(i) // a restart may have begun since the registry was read
	history := apps.HistoryOf(i)
	code, exited := i.AppExitCode()
	switch {
	case exited && history.IsStarting(m.Now()):
		return []Finding{info("the app %s exited with code %d, and starts again", i.AppID, code)}
	case exited:
		return []Finding{appExited(i.AppID, code)}
	case err == nil:
		return nil
	case history.Loops(m.Now()):
		return []Finding{warn("the app %s does not listen on port %d, because it keeps crashing", i.AppID, i.AppPort).
			WithFix("fix the cause; for details: dapr logs --app-id %s", i.AppID)}
	case history.InTime(m.Now()):
		return []Finding{info("the app %s does not listen on port %d yet, because it is starting", i.AppID, i.AppPort)}
	}
	return []Finding{because(err, warn("the app %s does not listen on port %d", i.AppID, i.AppPort)).WithEffect("calls to it fail, and its workflows wait after each start").
		WithFix("make the app listen there, give its real port with \"dapr run --app-id %s --app-port PORT\", or remove that flag if it never listens", i.AppID)}
}

// reread returns the current entry of a sidecar, or the given one if it has ended.
func (m *Machine) reread(i instances.Instance) instances.Instance {
	running, _ := m.alive() // the caller has just read them
	if at := slices.IndexFunc(running, func(other instances.Instance) bool { return other.PID == i.PID }); at >= 0 {
		return running[at]
	}
	return i
}

// appExited returns the finding for an app that waits for its next start.
func appExited(appID string, code int) Finding {
	if code == 0 {
		return info("the app %s exited with code 0, and waits for its next start", appID)
	}
	return warn("the app %s exited with code %d", appID, code).
		WithEffect("only its sidecar runs, until \"watch\" or \"restart\" starts the app again").
		WithFix("fix the cause; for details: dapr logs --app-id %s", appID)
}

// listens returns findings for ports on which a sidecar should listen but does not.
func (m *Machine) listens(ctx context.Context, i instances.Instance) []Finding {
	var found []Finding
	var own []int
	if m.PortsOf != nil {
		own = m.PortsOf([]int{i.PID})
	}
	for _, c := range portsOf(i) {
		if slices.Contains(own, c.port) {
			continue // PortOwner searches all processes, and their number grows with that of the apps
		}
		name, pid, known := m.PortOwner(c.port)
		switch {
		case known && pid != i.PID:
			found = append(found, problem("the sidecar of %s (process %d) should listen on port %d (%s), but %s (process %d) does", i.AppID, i.PID, c.port, c.use, name, pid).
				WithEffect("calls reach the wrong program").WithFix("dapr stop --app-id %s, and run it again", i.AppID))
		case !known && !m.responds(ctx, onLoopback(c.port)):
			found = append(found, problem("the sidecar of %s (process %d) does not respond on port %d (%s)", i.AppID, i.PID, c.port, c.use).
				WithEffect("it hangs, or has not finished starting").WithFix("dapr logs --app-id %s; dapr stop --app-id %s, and run it again", i.AppID, i.AppID))
		}
	}
	return found
}

// ready returns a finding if a sidecar is not ready.
func (m *Machine) ready(ctx context.Context, i instances.Instance) []Finding {
	ready, reason, err := m.Outbound(ctx, i)
	switch {
	case err != nil:
		return []Finding{ofSilence(problem("the sidecar of %s (process %d) does not respond: %v", i.AppID, i.PID, err)).
			WithFix("dapr logs --app-id %s; dapr stop --app-id %s, and run it again", i.AppID, i.AppID)}
	case !ready:
		return []Finding{warn("the sidecar of %s is not ready: %s", i.AppID, reason).
			WithEffect("it keeps trying").WithFix("fix the cause; for details: dapr logs --app-id %s", i.AppID)}
	case i.Extended["outdated"] != "":
		return []Finding{warn("the sidecar of %s uses an old version, because the new one cannot be opened: %s", i.AppID, i.Extended["outdated"]).
			WithEffect("calls still reach the old server").WithFix("fix the cause; for details: dapr logs --app-id %s", i.AppID)}
	}
	return notOpen(i)
}
