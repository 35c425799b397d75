package cmdutil

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// This file implements a hidden command, which "dapr run" starts. It stops the run if "dapr
// run" is killed. On Windows, it sends an app a stop request.

// WatchdogCommand is the name of the command.
const WatchdogCommand = "__watchdog"

// NewCmdWatchdog returns the command.
func NewCmdWatchdog(f *Factory) *cobra.Command {
	return &cobra.Command{
		Use:    WatchdogCommand,
		Hidden: true,
		Args:   NoArgs,
		// This overrides the root command's hook, because a broken configuration file must not matter here.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The watchdog ignores signals. Those meant for "dapr run" may reach it too, and it must not exit
			// before "dapr run" does.
			f.TakeSignals()
			return process.Watch(context.WithoutCancel(cmd.Context()), f.IOStreams.In)
		},
	}
}
