// Package topics implements "dapr topics", "dapr publish" and "dapr subscribe".
package topics

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

type options struct {
	*cmdutil.Factory

	namespace string
	selection topics.Selection
	output    string
}

// NewCmdTopics returns the command "dapr topics" with its subcommands.
func NewCmdTopics(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "topics",
		Short: "Show waiting and delayed events and dead letters, and replay or remove them",
		Long: `List the subscribers of all topics, with their waiting events, the age of the oldest one,
and their dead letters. INSTANCES is 0 for a subscriber that does not run. The local
broker, NATS JetStream and Redis can show their events. For other brokers, only the
subscribers are listed. If events were published for later, a second table counts them.

The commands query the running sidecars of the namespace, and send the API token in
DAPR_API_TOKEN. In a cluster, you need permission to forward ports to the pods of the apps.`,
		Example: `  dapr topics
  dapr topics peek orders --dead-letters
  dapr topics replay orders --kubernetes --app-id shop`,
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return opts.list(cmd.Context()) },
	}
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, f, "Query the sidecars in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the apps")
	flags.StringVarP(&opts.selection.AppID, "app-id", "a", "", "Choose the subscriptions of this app")
	flags.StringVarP(&opts.selection.PubSub, "pubsub", "p", "", "Choose the topics of this component")
	cmdutil.SchedulerFlag(flags, f)
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	cmd.AddCommand(newCmdPeek(opts), newCmdReplay(opts), newCmdPurge(opts), newCmdUnsubscribe(opts), newCmdDelayed(opts), newCmdCancel(opts))
	for _, c := range append([]*cobra.Command{cmd}, cmd.Commands()...) {
		cmdutil.ClusterFlags(c, f)
		cmdutil.OutputFlag(c, &opts.output, "", "json", "yaml")
	}
	return cmd
}

// sidecars returns those that the flags choose.
func (opts *options) sidecars(ctx context.Context) (sidecars.Set, error) {
	src, err := opts.Source(opts.namespace)
	if err != nil {
		return nil, err
	}
	return src.Sidecars(ctx, "")
}

// choose selects a topic, and returns the sidecars.
func (opts *options) choose(ctx context.Context, topic string) (sidecars.Set, error) {
	if opts.selection.Topic = topic; topic == "" {
		return nil, cmdutil.FlagErrorf(`the topic is empty; "dapr topics" lists all`)
	}
	return opts.sidecars(ctx)
}

func (opts *options) list(ctx context.Context) error {
	sidecars, noSidecars := opts.sidecars(ctx)
	var later delayedevents.Listing
	if !cmdutil.IsData(opts.output) {
		later, _ = opts.delayed(ctx, sidecars, opts.selection) // "dapr topics delayed" says what is in the way
	}
	if noSidecars != nil && len(later.Topics) == 0 {
		return noSidecars
	}
	subscribers, failed := topics.List(ctx, sidecars, opts.selection)
	var err error
	switch {
	case len(subscribers) == 0 && (failed != nil || len(later.Topics) > 0):
	case cmdutil.IsData(opts.output):
		err = cmdutil.WriteData(opts.IOStreams.Out, opts.output, subscribers)
	case len(subscribers) == 0:
		opts.Status.Info("%s", sidecars.Explain("No subscribers found.", instances.DefaultPubSub))
	default:
		err = opts.showSubscribers(subscribers)
	}
	if err == nil && len(later.Topics) > 0 {
		if len(subscribers) > 0 {
			fmt.Fprintln(opts.IOStreams.Out)
		}
		err = opts.showDelayed(later.Topics)
	}
	if err != nil {
		return err
	}
	return failed
}

func (opts *options) showSubscribers(subscribers []topics.Subscriber) error {
	t := cmdutil.Table{Headers: []string{"PUBSUB", "TOPIC", "APP ID", "INSTANCES", "WAITING", "OLDEST", "DEAD LETTERS", "DEAD-LETTER TOPIC"}}
	var problems []string
	clock := testclock.TimelineFor(opts.Layout, opts.Kubernetes)
	for _, s := range subscribers {
		oldest, dead := "", ""
		if s.Waiting != nil && !s.Waiting.Oldest.IsZero() {
			oldest = cmdutil.Age(max(clock.Since(s.Waiting.Oldest), 0))
		}
		if s.DeadLetterTopic != "" || s.Instances == 0 {
			dead = number(s.DeadLetters)
		}
		t.Rows = append(t.Rows, []string{s.PubSub, s.Topic, s.AppID, strconv.Itoa(s.Instances), number(s.Waiting), oldest, dead, s.DeadLetterTopic})
		if problem := s.PubSub + ": " + s.Problem; s.Problem != "" && !slices.Contains(problems, problem) {
			problems = append(problems, problem)
		}
	}
	err := t.Write(opts.IOStreams.Out)
	for _, problem := range problems {
		opts.note(problem)
	}
	return err
}

// note writes a remark about a table, where it does not disturb a program that reads the table.
func (opts *options) note(text string) {
	opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "%s", printable.Line(text))
}

func number(c *topicapi.Count) string {
	switch {
	case c == nil:
		return "?"
	case c.AtLeast:
		return strconv.FormatInt(c.Events, 10) + "+"
	}
	return strconv.FormatInt(c.Events, 10)
}

// amount returns a number with its noun, such as "1 dead letter".
func amount(c *topicapi.Count, noun string) string {
	if n := number(c); n != "1" {
		return n + " " + noun + "s"
	}
	return "1 " + noun
}
