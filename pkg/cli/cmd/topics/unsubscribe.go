package topics

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdUnsubscribe(opts *options) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "unsubscribe TOPIC",
		Short: "Remove a subscriber that is gone for good, with its waiting events",
		Long: `A broker keeps each event until all subscribers have acknowledged it, also those that do
not run. After you have removed an app or its subscription for good, remove the subscriber
from the broker, which would otherwise fill up. Any running sidecar that may subscribe to
the topic can do that. The command asks for confirmation.`,
		Example: `  dapr topics unsubscribe orders --app-id old-billing`,
		Args:    cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			sidecars, err := opts.choose(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			sub, err := topics.FindStopped(cmd.Context(), sidecars, opts.selection)
			if err != nil {
				return err
			}
			if sub.Waiting == nil {
				return errors.New(sub.Problem)
			}
			subscriber := printable.Line("the subscriber " + sub.AppID + " of the topic " + sub.Topic)
			if !yes {
				if err := cmdutil.ConfirmRemoval(opts.IOStreams, subscriber+" and its "+amount(sub.Waiting, "waiting event")); err != nil {
					return err
				}
			}
			removed, err := sub.Unsubscribe(cmd.Context())
			if err != nil {
				return err
			}
			if cmdutil.IsData(opts.output) {
				return cmdutil.WriteData(opts.IOStreams.Out, opts.output, removed)
			}
			opts.Status.Success("Removed %s and its %s", subscriber, amount(&topicapi.Count{Events: removed.Removed, AtLeast: removed.AtLeast}, "waiting event"))
			return nil
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	return cmd
}
