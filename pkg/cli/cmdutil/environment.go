package cmdutil

import (
	"github.com/spf13/cobra"
)

const (
	// EnvironmentFlag is the name of -e. The root command adds it to each command that has -k or --context.
	EnvironmentFlag = "environment"
	// NewClusterFlagName is the name of the flag that NewClusterFlag defines.
	NewClusterFlagName = "new-cluster"
)

// NewClusterFlag defines --new-cluster, for a command that can give an environment its cluster. Factory.Cluster then
// returns the cluster of --context, or the current one, if that flag is given or the environment has none yet. The command
// must call Factory.SaveEnvironment before it changes that cluster.
func NewClusterFlag(cmd *cobra.Command) {
	cmd.Flags().Bool(NewClusterFlagName, false, "With -e: move the environment to the cluster of --context, or to the current one, without its data")
	CommandLineOnly(cmd.Flags(), NewClusterFlagName)
}

// SaveEnvironment writes what the command has chosen into the file of the Environment, and says so if that changes it.
// It does nothing without -e.
func (f *Factory) SaveEnvironment() error {
	if f.Environment == nil {
		return nil
	}
	changed, err := f.Environment.Save()
	if changed {
		f.Status.Info("Wrote %s. Commit it, so that -e %s means the same to everyone", f.Environment.File(), f.Environment.Name)
	}
	return err
}
