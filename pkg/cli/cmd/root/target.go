package root

import (
	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// resolveTarget turns the flags into the place and the namespace in which a command acts. It runs before each command,
// and leaves its result in the Factory's Target and in the flag --namespace.
func resolveTarget(cmd *cobra.Command, args []string, f *cmdutil.Factory) error {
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
