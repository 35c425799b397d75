package root

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/sourceflags"
)

// keepNamespace lists the commands that followContext leaves alone.
var keepNamespace = []string{
	"dapr stop",                  // It undoes "dapr run", which chooses the namespace.
	"dapr dashboard", "dapr mcp", // They choose when they connect.
	"dapr scheduler export", "dapr scheduler import", "dapr scheduler recover", // They cover all namespaces.
}

// followContext sets --namespace to that of the kubeconfig's context, if a command with -k would miss its app in the
// namespace default.
func followContext(cmd *cobra.Command, args []string, f *cmdutil.Factory) {
	flag := cmd.Flags().Lookup("namespace")
	usesDefault := flag != nil && !flag.Changed && flag.DefValue == "default"
	if !usesDefault || slices.Contains(keepNamespace, cmd.CommandPath()) {
		return
	}
	appID := namedApp(cmd, args)
	if cmd.Name() == "delete-all" && appID == "" {
		return // A script that cleans up after the removed apps of default must not empty another namespace.
	}
	cluster, err := f.Cluster()
	if err != nil {
		return // The command reports it, after its own checks of the flags.
	}
	if why := sourceflags.WhyContext(cmd.Context(), cluster, appID); why != "" {
		_ = cmd.Flags().Set(flag.Name, cluster.Namespace()) // The flag takes any text.
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Info, "Using the namespace %s of your context, because %s", cluster.Namespace(), why)
	}
}

// namedApp returns the first app that a command line names, or "".
func namedApp(cmd *cobra.Command, args []string) string {
	if id := flagText(cmd, "app-id"); id != "" {
		return id
	}
	first := flagText(cmd, "filter")
	if len(args) > 0 {
		first = args[0]
	}
	switch strings.Fields(cmd.CommandPath())[1] {
	case "logs", "restart", "stop":
		if !strings.ContainsAny(first, `./\`) { // Otherwise it is a run file.
			return first
		}
	case "scheduler", "jobs":
		if parts := strings.Split(first, "/"); len(parts) > 1 && parts[0] != "actor" {
			return parts[1]
		}
	}
	return ""
}

// flagText returns "" if the command has no such flag.
func flagText(cmd *cobra.Command, name string) string {
	if flag := cmd.Flags().Lookup(name); flag != nil {
		return flag.Value.String()
	}
	return ""
}
