package root

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
)

// resolveTarget turns the flags into the place and the namespace in which a command acts. It runs before each command,
// and leaves its result in the Factory's Target and in the flag --namespace.
func resolveTarget(cmd *cobra.Command, args []string, f *cmdutil.Factory) error {
	f.OpenEnvironment = func(ctx context.Context, name string) (*environment.Environment, error) {
		return openEnvironment(ctx, cmd, args, f, name)
	}
	if isPromote(cmd) && len(args) == 2 {
		if isTyped(cmd, cmdutil.EnvironmentFlag) {
			return cmdutil.FlagErrorf("the arguments name both environments: leave out --environment")
		}
		cmdutil.SetAsTyped(cmd, cmdutil.EnvironmentFlag, args[1])
	}
	if isTyped(cmd, cmdutil.EnvironmentFlag) {
		return followEnvironment(cmd, args, f)
	}
	if isOn(cmd, cmdutil.NewClusterFlagName) {
		return cmdutil.FlagErrorf("--new-cluster needs --environment")
	}
	if err := useAddresses(cmd, f); err != nil {
		return err
	}
	switch {
	case f.Addresses != nil:
		return followAddresses(cmd, f)
	case f.Kubernetes:
		followContext(cmd, args, f)
		return nil
	}
	return followProject(cmd, args, f)
}
