package root

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// followProject sets --namespace, unless it is typed, to that of the project in the working directory. Elsewhere it
// chooses a running project, if nothing else can be meant.
func followProject(cmd *cobra.Command, args []string, f *cmdutil.Factory) error {
	flag := cmd.Flags().Lookup("namespace")
	usesDefault := flag != nil && !cmdutil.Typed(flag) && flag.DefValue == "default"
	if !usesDefault || flagText(cmd, "run-file") != "" {
		return nil
	}
	l, err := f.Layout()
	if err != nil || isTestEnvironment(l) {
		return nil //nolint:nilerr // A command that needs the runtime directory reports it.
	}
	p, found, err := project.Enclosing(l, ".")
	if err != nil {
		return &cmdutil.ExitError{Code: exitFailure, Err: err}
	}
	if found {
		cmdutil.SetProjectNamespace(cmd, p.Namespace)
		return nil
	}
	appID := namedApp(cmd, args)
	if cmd.Name() == "delete-all" && appID == "" {
		return nil // A script that cleans up after the stopped apps of default must not empty a project.
	}
	active, _ := project.ActiveApps(l) // A command that needs the registry reports it.
	meant := project.Meant(active, flag.Value.String(), appID)
	if others := project.Shadowed(active, meant, appID); len(others) > 0 {
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "Using the app %s of the namespace %s. It also runs in a project: choose that with --namespace %s",
			appID, meant, strings.Join(others, " or "))
	}
	return flag.Value.Set(meant)
}

// isTestEnvironment reports whether a runtime directory is one of "dapr test". Its apps share nothing with others, so
// they do not run in their project's namespace.
func isTestEnvironment(l layout.Layout) bool {
	return strings.HasPrefix(filepath.Base(filepath.Dir(l.Root)), testclock.RunPrefix) || layout.Exists(testapi.KeptAppsFolder(l.Root))
}
