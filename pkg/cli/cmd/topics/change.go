package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdReplay(opts *options) *cobra.Command {
	var by string
	cmd := &cobra.Command{
		Use:   "replay TOPIC [ID...]",
		Short: "Redeliver dead letters to the app that failed to process them",
		Long: `Redeliver dead letters to the app that failed to process them, the oldest first: all, or
those with the IDs or positions. TOPIC is the topic of the subscription, or its
dead-letter topic. Other subscribers get nothing.

An event stays a dead letter until the app has processed it. Nothing is lost if the app
fails again or you interrupt the command, but the app can get the last event twice.`,
		Example: `  dapr topics replay orders
  dapr topics replay orders 5f0c6d1e-8a42-4b7e-9d3a-2c1f7e6b9a10 --app-id shop`,
		Args: cmdutil.ArgsAsInUse(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkBy(by, args[1:]); err != nil {
				return err
			}
			sub, err := opts.find(cmd.Context(), args[0], true)
			if err != nil {
				return err
			}
			results, err := sub.By(by).Replay(cmd.Context(), args[1:])
			return errors.Join(opts.showResults(sub, "Replayed", results, err), err)
		},
	}
	byFlag(cmd, &by)
	return cmd
}

func byFlag(cmd *cobra.Command, by *string) {
	cmd.Flags().StringVar(by, "by", "", "What each ID is: id or position (default: either)")
	cmdutil.CommandLineOnly(cmd.Flags(), "by")
}

func checkBy(by string, ids []string) error {
	switch {
	case by == "":
		return nil
	case by != topicapi.ByID && by != topicapi.ByPosition:
		return cmdutil.FlagErrorf("--by is %q: use %s or %s", by, topicapi.ByID, topicapi.ByPosition)
	case len(ids) == 0:
		return cmdutil.FlagErrorf("--by needs the %s of a dead letter after the topic; leave it out for all of them", by)
	}
	return nil
}

func newCmdPurge(opts *options) *cobra.Command {
	var yes, dead bool
	var by string
	cmd := &cobra.Command{
		Use:   "purge TOPIC [ID...]",
		Short: "Remove the waiting events or the dead letters of one subscriber",
		Long: `Remove all events that wait for one subscriber, including those that it repeatedly fails
to process. Other subscribers keep theirs. With --dead-letters, discard its dead letters
instead: all, or those with the IDs or positions. The command asks for confirmation.`,
		Example: `  dapr topics purge orders --app-id shop
  dapr topics purge orders --dead-letters --yes`,
		Args: cmdutil.ArgsAsInUse(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ids := args[1:]
			if len(ids) > 0 && !dead {
				return cmdutil.FlagErrorf("only dead letters can be chosen by id: add --dead-letters, or leave out the ids to remove all waiting events")
			}
			if err := checkBy(by, ids); err != nil {
				return err
			}
			sub, err := opts.find(cmd.Context(), args[0], dead)
			if err != nil {
				return err
			}
			count, noun := sub.Waiting, "waiting event"
			if dead {
				count, noun = sub.DeadLetters, "dead letter"
			}
			if len(ids) > 0 {
				count = &topicapi.Count{Events: int64(len(ids))}
			}
			if !yes && count != nil {
				err = cmdutil.ConfirmRemoval(opts.IOStreams, amount(count, noun)+of(sub))
			} else if !yes {
				err = errors.New(sub.Problem)
			}
			if err != nil {
				return err
			}
			if dead {
				results, err := sub.By(by).Discard(cmd.Context(), ids)
				return errors.Join(opts.showResults(sub, "Removed", results, err), err)
			}
			return opts.purge(cmd.Context(), sub)
		},
	}
	cmd.Flags().BoolVar(&dead, "dead-letters", false, "Remove dead letters, so that they cannot be replayed")
	byFlag(cmd, &by)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	return cmd
}

func (opts *options) find(ctx context.Context, topic string, deadLetters bool) (topics.Subscriber, error) {
	sidecars, err := opts.choose(ctx, topic)
	if err != nil {
		return topics.Subscriber{}, err
	}
	return topics.Find(ctx, sidecars, opts.selection, deadLetters)
}

func of(sub topics.Subscriber) string {
	return printable.Line(fmt.Sprintf(" of %s in the topic %s", sub.AppID, sub.Topic))
}

func (opts *options) purge(ctx context.Context, sub topics.Subscriber) error {
	purged, err := sub.Purge(ctx)
	if err != nil {
		return err
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, purged)
	}
	opts.Status.Success("Removed %s%s", amount(&topicapi.Count{Events: purged.Removed, AtLeast: purged.AtLeast}, "waiting event"), of(sub))
	return nil
}

// showResults prints what became of dead letters. The caller reports the failure.
func (opts *options) showResults(sub topics.Subscriber, verb string, results []topicapi.Result, failure error) error {
	switch {
	case len(results) == 0 && failure != nil:
		return nil //nolint:nilerr // the caller reports it
	case cmdutil.IsData(opts.output):
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, results)
	case len(results) == 0:
		opts.Status.Info("There are no dead letters%s.", of(sub))
		return nil
	}
	failed := cmdutil.Table{Headers: []string{"POSITION", "ID", "ERROR"}}
	for _, r := range results {
		if r.Error != "" {
			failed.Rows = append(failed.Rows, []string{r.Position, r.ID, r.Error})
		}
	}
	if done := len(results) - len(failed.Rows); done > 0 {
		opts.Status.Success("%s %s%s", verb, amount(&topicapi.Count{Events: int64(done)}, "dead letter"), of(sub))
	}
	if len(failed.Rows) == 0 {
		return nil
	}
	return failed.Write(opts.IOStreams.Out)
}
