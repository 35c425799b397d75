package root

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

// sidecarsVariable sets --sidecars.
const sidecarsVariable = addressed.Variable

var (
	// otherTargets are the flags that choose the sidecars in another way.
	otherTargets = []string{"kubernetes", "unix-domain-socket", "kept"}
	// mayLookRemote lists the commands whose users could expect sidecarsVariable to have an effect, where they lack its flag.
	mayLookRemote = []string{"components", "jobs", "logs", "mcp", "mcpservers", "restart", "scheduler", "state", "status", "stop", "trace"}
	// takeOnlyApp lists the commands that need no --app-id if they find only one app.
	takeOnlyApp = []string{"state", "workflow", "search", "vector", "binarystore"}
)

func wordsOf(cmd *cobra.Command) []string { return strings.Fields(cmd.CommandPath())[1:] }

// addSidecarsFlag defines --sidecars for the commands that support it.
func addSidecarsFlag(cmd *cobra.Command) {
	callsSidecars := !cmd.HasSubCommands() || cmd.Name() == "topics"
	if callsSidecars && addressed.Supports(wordsOf(cmd)) {
		cmd.Flags().StringSlice(addressed.Flag, nil, "Use the sidecars with these HTTP addresses, such as localhost:3500,localhost:3501")
	}
	for _, sub := range cmd.Commands() {
		addSidecarsFlag(sub)
	}
}

// useAddresses gives the Factory the sidecars of --sidecars.
func useAddresses(cmd *cobra.Command, f *cmdutil.Factory) error {
	flag := cmd.Flags().Lookup(addressed.Flag)
	if flag == nil {
		warnOfIgnoredAddresses(cmd, f)
		return nil
	}
	list, err := addressed.New(flag.Value.(pflag.SliceValue).GetSlice(), f.Env.Get("DAPR_API_TOKEN"))
	if err != nil {
		return cmdutil.FlagErrorf("--sidecars or %s: %w", sidecarsVariable, err)
	}
	if list == nil {
		return nil
	}
	for _, name := range otherTargets {
		switch other := cmd.Flags().Lookup(name); {
		case other == nil || other.Value.String() == other.DefValue:
		case cmdutil.Typed(other) == cmdutil.Typed(flag):
			return cmdutil.FlagErrorf("--sidecars and --%s are both set: give one of them on the command line", name)
		case cmdutil.Typed(other):
			return nil
		default:
			_ = other.Value.Set(other.DefValue) // A default is valid.
		}
	}
	f.Addresses = list
	return nil
}

// followAddresses takes the namespace from the sidecars of --sidecars, and reports those that fail.
func followAddresses(cmd *cobra.Command, f *cmdutil.Factory) error {
	if group := wordsOf(cmd)[0]; group == "list" || group == "doctor" {
		return nil // They report each address, whatever its namespace.
	}
	usable, failures, _ := f.Addresses.Usable(cmd.Context())
	if len(usable) == 0 {
		return nil // The command reports it, after its own checks of the flags.
	}
	followNamespace(cmd, usable)
	return reportFailures(cmd, f, failures)
}

func warnOfIgnoredAddresses(cmd *cobra.Command, f *cmdutil.Factory) {
	mayMislead := cmd.HasParent() && slices.Contains(mayLookRemote, wordsOf(cmd)[0]) && !addressed.Supports(wordsOf(cmd))
	if mayMislead && f.Env.Get(sidecarsVariable) != "" && !f.Kubernetes {
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "%q ignores %s, because it needs more than a sidecar's API", cmd.CommandPath(), sidecarsVariable)
	}
}

// followNamespace sets --namespace, unless it is typed, if all sidecars that the command can mean have the same one.
func followNamespace(cmd *cobra.Command, usable []addressed.Sidecar) {
	var namespaces []string
	for _, s := range usable {
		if id := flagText(cmd, "app-id"); id == "" || id == s.AppID {
			namespaces = append(namespaces, s.Namespace)
		}
	}
	if flag := cmd.Flags().Lookup("namespace"); flag != nil && !cmdutil.Typed(flag) && len(slices.Compact(namespaces)) == 1 {
		_ = flag.Value.Set(namespaces[0]) // The flag takes any text.
	}
}

// reportFailures warns of the addresses that a command leaves out, or returns an error if it cannot do without them.
func reportFailures(cmd *cobra.Command, f *cmdutil.Factory, failures []string) error {
	for _, failure := range failures {
		switch {
		case cmd.Name() == "reencrypt":
			return &cmdutil.ExitError{Code: exitFailure, Err: errors.New("each replica must report its encryption keys: " + failure)}
		case slices.Contains(takeOnlyApp, wordsOf(cmd)[0]) && flagText(cmd, "app-id") == "":
			return &cmdutil.ExitError{Code: exitFailure, Err: errors.New("choose the app with --app-id, because one address cannot name its app: " + failure)}
		}
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "Leaving out %s", failure)
	}
	return nil
}
