// Package watchdog implements a hidden command, which "dapr run" starts. It ends the run
// if "dapr run" is killed. On Windows, it asks an app to end.
package watchdog

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
)

// Name is the name of the command.
const Name = "__watchdog"

// NewCmdWatchdog returns the command.
func NewCmdWatchdog(f *cmdutil.Factory) *cobra.Command {
	return &cobra.Command{
		Use:    Name,
		Hidden: true,
		Args:   cmdutil.NoArgs,
		// Replaces the root's function: a broken configuration file must not matter here.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Ignore signals: those for "dapr run" may reach the watchdog too, which must
			// not end before it.
			f.TakeSignals()
			return process.Watch(context.WithoutCancel(cmd.Context()), f.IOStreams.In)
		},
	}
}
