package deploy

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// NewCmdUndeploy returns the command "dapr undeploy".
func NewCmdUndeploy(f *cmdutil.Factory) *cobra.Command {
	t := &target{Factory: f}
	var deleteData bool
	cmd := &cobra.Command{
		Use:   "undeploy",
		Short: "Remove a project from a cluster, and keep its data",
		Long: `Stop the apps that "dapr deploy" has installed, and remove their release. The volumes,
passwords, secrets, jobs and reminders stay, so the next deployment continues where the
apps have stopped.

--delete-data is a separate step after that, and asks first. It does not touch your own
servers, the namespace or the control plane.`,
		Example: `  dapr undeploy -f shop
  dapr undeploy -f shop --delete-data`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return t.undeploy(cmd.Context(), deleteData) },
	}
	t.define(cmd)
	cmd.Flags().BoolVar(&deleteData, "delete-data", false, "Delete the data that an earlier removal has kept")
	cmdutil.CommandLineOnly(cmd.Flags(), "delete-data")
	return cmd
}

func (t *target) undeploy(ctx context.Context, deleteData bool) error {
	name, err := t.projectName()
	if err != nil {
		return err
	}
	if deleteData {
		return t.deleteData(ctx, name)
	}
	r, err := t.open(ctx, name, "Removing")
	if err != nil {
		return err
	}
	removed, err := r.Remove(ctx)
	switch {
	case err != nil:
		return err
	case removed:
		t.Status.Success("Removed %s. Its data stays until you repeat this command with --delete-data", name)
	default:
		t.Status.Info("%s is not deployed there", name)
	}
	return nil
}

func (t *target) deleteData(ctx context.Context, name string) error {
	r, err := t.open(ctx, name, "Deleting the data of")
	if err != nil {
		return err
	}
	deleted, err := r.DeleteData(ctx)
	switch {
	case err != nil:
		return err
	case deleted:
		t.Status.Success("Deleted the data of %s", name)
	default:
		t.Status.Info("%s has no data there", name)
	}
	return nil
}
