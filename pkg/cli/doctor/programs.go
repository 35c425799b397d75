package doctor

import (
	"context"
	"os"

	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkVersion compares the versions of the installed runtime and of the CLI.
func checkVersion(ctx context.Context, m *Machine) ([]Finding, error) {
	if m.Layout.CheckOwner() != nil && exists(m.Layout.Daprd()) {
		return nil, nil // checkDir reports it
	}
	installed, err := install.InstalledVersion(m.Layout)
	if err != nil {
		return nil, err
	}
	cli := m.Source.Version
	response := install.RuntimeVersion(ctx, m.Layout, m.Env)
	switch {
	case installed == "" && response == "n/a":
		return []Finding{info("the CLI has version %s, and no runtime is installed", cli).WithFix("dapr init")}, nil
	case installed == "":
		return []Finding{warn("%s has version %s, and was not installed by this dapr (%s)", m.Layout.Daprd(), response, cli).
			WithEffect("\"dapr init\" replaces it").WithFix("dapr init")}, nil
	case response == "n/a":
		return []Finding{problem("the installed %s does not run", m.Layout.Daprd()).WithFix(fixCommand)}, nil
	case response != cli:
		return []Finding{info("the CLI has version %s, the runtime %s", cli, response).
			WithEffect("the next \"dapr run\" installs the CLI's version; running apps use it after a restart").WithFix("dapr init")}, nil
	}
	return []Finding{okay("the CLI and the runtime have version %s", cli)}, nil
}

// checkPayload checks the programs inside the CLI.
func checkPayload(ctx context.Context, m *Machine) ([]Finding, error) {
	n, err := m.Source.VerifyPayload(ctx)
	switch {
	case err != nil:
		return []Finding{problem("a program inside this dapr is damaged: %v", err).
			WithEffect("it can neither be installed nor repaired").WithFix("download and install dapr again")}, nil
	case n == 0:
		return []Finding{info("this dapr was built without the runtime's programs; it uses those in %s", m.Source.Beside)}, nil
	}
	return []Finding{okay("the %s inside this dapr are intact", quantity.Count(n, "program"))}, nil
}

// checkPrograms checks that the installed programs have not changed.
func checkPrograms(_ context.Context, m *Machine) ([]Finding, error) {
	installed, err := install.Inspect(m.Layout, m.Source)
	if err != nil || installed.Version == "" {
		return nil, err
	}
	repair := func(ctx context.Context) (string, error) {
		if _, err := install.Repair(ctx, m.Layout, m.Source); err != nil {
			return "", err
		}
		return "installed the programs of version " + installed.Carried, nil
	}
	var found []Finding
	unchanged := 0
	for _, p := range installed.Programs {
		var f Finding
		switch p.Condition {
		case install.Missing:
			f = problem("%s is missing", p.Path)
		case install.Damaged:
			f = problem("%s has changed since it was installed: its SHA-256 differs", p.Path).
				WithEffect("it was damaged, or somebody has replaced it")
		case install.Foreign:
			f = warn("%s was not installed by this dapr", p.Path)
		default:
			unchanged++
			continue
		}
		found = append(found, f.WithFix(fixCommand).WithRepair(repair))
		repair = alreadyDone // one installation fixes all of them
	}
	if unchanged > 0 {
		found = append(found, okay("%s in %s unchanged since the installation", quantity.Count(unchanged, "program"), m.Layout.Bin()))
	}
	return found, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func alreadyDone(context.Context) (string, error) { return "fixed together with the previous one", nil }

// checkLeftovers looks for temporary files of an interrupted installation.
func checkLeftovers(_ context.Context, m *Machine) ([]Finding, error) {
	left, err := install.Leftovers(m.Layout)
	if err != nil {
		return nil, err
	}
	if len(left) == 0 {
		return []Finding{okay("no installation was interrupted")}, nil
	}
	return []Finding{warn("%s left by an interrupted installation: %s", quantity.Count(len(left), "file"), few(left)).
		WithEffect("they only use disk space").WithFix(fixCommand).
		WithRepair(func(context.Context) (string, error) {
			_, err := install.RemoveLeftovers(m.Layout)
			return "removed " + few(left), err
		})}, nil
}
