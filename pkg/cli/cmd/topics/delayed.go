package topics

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdDelayed(opts *options) *cobra.Command {
	var key string
	var limit int
	cmd := &cobra.Command{
		Use:   "delayed [TOPIC]",
		Short: "Show the events that were published for later",
		Long: `Count the events that were published with deliverAfter or deliverAt and that the broker does
not have yet. With a topic, list those that are due first. --app-id chooses the publisher.
"dapr scheduler list" shows the keys and times of all delayed events.

INSTANCES is 0 for a publisher that does not run. Its events wait until it starts. In a
cluster, you see them if you may forward ports to the pods of the scheduler.`,
		Example: `  dapr topics delayed
  dapr topics delayed reminders --first 100
  dapr topics delayed reminders --key cart-ann --output json`,
		Args: cmdutil.ArgsAsInUse(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case limit < 1 || limit > topicapi.MaxLimit:
				return cmdutil.FlagErrorf("--first is %d, but must be from 1 to %d", limit, topicapi.MaxLimit)
			case len(args) == 0 && key != "":
				return cmdutil.FlagErrorf("--key needs the topic of the event")
			}
			l, err := opts.findDelayed(cmd.Context(), args)
			if err != nil {
				return err
			}
			if len(args) > 0 {
				return opts.listDelayed(cmd.Context(), l, key, limit)
			}
			switch {
			case cmdutil.IsData(opts.output):
				err = cmdutil.WriteData(opts.IOStreams.Out, opts.output, l.Topics)
			case len(l.Topics) > 0:
				err = opts.showDelayed(l.Topics)
			case len(l.Problems) == 0:
				opts.Status.Info("No delayed events found.")
			}
			for _, problem := range l.Problems {
				err = errors.Join(err, errors.New(problem))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "Show only the event with this key")
	cmd.Flags().IntVar(&limit, "first", topicapi.DefaultLimit, fmt.Sprintf("Number of events to list, at most %d", topicapi.MaxLimit))
	cmdutil.CommandLineOnly(cmd.Flags(), "key")
	return cmd
}

func newCmdCancel(opts *options) *cobra.Command {
	var all, yes bool
	cmd := &cobra.Command{
		Use:   "cancel TOPIC [KEY...]",
		Short: "Cancel delayed events",
		Long: `Cancel the delayed events with the keys that "dapr topics delayed TOPIC" shows. With --all,
cancel all that one app has published to the topic; the command then asks for confirmation.`,
		Example: `  dapr topics cancel reminders cart-ann
  dapr topics cancel reminders --all --app-id shop --yes`,
		Args: cmdutil.ArgsAsInUse(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys := args[1:]
			if all == (len(keys) > 0) {
				return cmdutil.FlagErrorf("give either the keys of the events or --all")
			}
			l, err := opts.findDelayed(cmd.Context(), args)
			if err != nil {
				return err
			}
			t, err := l.One(args[0])
			if err != nil {
				return err
			}
			of := printable.Line(fmt.Sprintf(" of %s in the topic %s", t.AppID, t.Topic))
			if all && !yes {
				if err := cmdutil.ConfirmRemoval(opts.IOStreams, amount(&topicapi.Count{Events: t.Events}, "delayed event")+of); err != nil {
					return err
				}
			}
			done, err := t.Cancel(cmd.Context(), keys)
			switch {
			case err != nil:
				return err
			case cmdutil.IsData(opts.output):
				err = cmdutil.WriteData(opts.IOStreams.Out, opts.output, done)
			case done.Events > 0 || all:
				opts.Status.Success("Canceled %s%s", amount(&topicapi.Count{Events: done.Events}, "delayed event"), of)
			}
			for _, key := range done.Missing {
				err = errors.Join(err, fmt.Errorf("there is no delayed event %q%s; it may have been published already", key, of))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "Cancel all delayed events of the topic")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	cmdutil.CommandLineOnly(cmd.Flags(), "all")
	return cmd
}

// delayed lists the selected topics with delayed events, also those of apps that do not run.
func (opts *options) delayed(ctx context.Context, running sidecars.Set, sel topics.Selection) (delayedevents.Listing, error) {
	src, err := opts.Source(opts.namespace)
	if err != nil {
		return delayedevents.Listing{}, err
	}
	if err := src.Place().Reach(ctx); err != nil {
		return delayedevents.Listing{}, err
	}
	return delayedevents.List(ctx, src, running, sel), nil
}

// findDelayed selects the topic in the arguments, if there is one. It needs the sidecars or the scheduler.
func (opts *options) findDelayed(ctx context.Context, args []string) (delayedevents.Listing, error) {
	if len(args) > 0 {
		if opts.selection.Topic = args[0]; args[0] == "" {
			return delayedevents.Listing{}, cmdutil.FlagErrorf(`the topic is empty; "dapr topics delayed" lists all`)
		}
	}
	running, noSidecars := opts.sidecars(ctx)
	l, err := opts.delayed(ctx, running, opts.selection)
	switch {
	case err != nil:
		return l, err
	case noSidecars != nil && l.Unreached != nil && len(l.Topics) == 0:
		return l, fmt.Errorf("%w. The delayed events of apps that do not run are unknown: %w", noSidecars, l.Unreached)
	case noSidecars != nil && len(l.Topics) == 0:
		return l, noSidecars
	case l.Unreached != nil:
		opts.note("The delayed events of apps that do not run are left out: " + l.Unreached.Error())
	}
	return l, nil
}

func (opts *options) listDelayed(ctx context.Context, l delayedevents.Listing, key string, limit int) error {
	page := topicapi.DelayedPage{Events: []topicapi.DelayedEvent{}}
	if len(l.Topics)+len(l.Problems) > 0 {
		t, err := l.One(opts.selection.Topic)
		if err != nil {
			return err
		}
		if page, err = t.Page(ctx, key, limit); err != nil {
			return err
		}
		defer opts.noteDelayed(t)
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, page)
	}
	if len(page.Events) == 0 {
		opts.Status.Info("No such delayed events found in the topic %s.", printable.Line(opts.selection.Topic))
		return nil
	}
	t := cmdutil.Table{Headers: []string{"KEY", "DUE", "ID", "TRACE ID", "DATA"}}
	for _, e := range page.Events {
		t.Rows = append(t.Rows, []string{e.Key, e.Due.Local().Format(time.DateTime), e.ID, e.TraceID, shortData(topicapi.Event{Data: e.Data, Binary: e.Binary})})
	}
	if int64(len(page.Events)) < page.Total {
		defer opts.note(fmt.Sprintf("These are the first %d of %d events", len(page.Events), page.Total))
	}
	return t.Write(opts.IOStreams.Out)
}

func (opts *options) showDelayed(all []delayedevents.Topic) error {
	t := cmdutil.Table{Headers: []string{"PUBSUB", "TOPIC", "PUBLISHER", "INSTANCES", "DELAYED", "NEXT"}}
	now := opts.Now().Add(testclock.TimelineFor(opts.Layout, opts.Kubernetes).Offset())
	for _, d := range all {
		next := "in " + opts.Remaining(d.Next.Sub(now))
		if d.Next.Before(now) {
			next = cmdutil.Age(now.Sub(d.Next)) + " late"
		}
		t.Rows = append(t.Rows, []string{d.PubSub, d.Topic, d.AppID, strconv.Itoa(d.Instances), strconv.FormatInt(d.Events, 10), next})
	}
	err := t.Write(opts.IOStreams.Out)
	opts.noteDelayed(all...)
	return err
}

// noteDelayed says why the events of topics are not published, if something is in the way. It names each cause once.
func (opts *options) noteDelayed(all ...delayedevents.Topic) {
	said := make(map[string]bool)
	for _, t := range all {
		var note string
		switch {
		case t.Problem != "" && t.Instances == 0:
			note = t.AppID + ": " + t.Problem
		case t.Problem != "":
			note = fmt.Sprintf("%s retries its due events for the topic %s: %s", t.AppID, t.Topic, t.Problem)
		case t.Instances == 0:
			note = t.AppID + " does not run, so its delayed events wait until it starts"
		}
		if note != "" && !said[note] {
			said[note] = true
			opts.note(note)
		}
	}
}
