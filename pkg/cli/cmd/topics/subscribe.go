package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// This file implements "dapr subscribe".

type subscribeOptions struct {
	*cmdutil.Factory

	call          sidecarapi.Call
	pubsub, topic string
	count         int
	output        string
}

// NewCmdSubscribe returns the command "dapr subscribe".
func NewCmdSubscribe(f *cmdutil.Factory) *cobra.Command {
	opts := &subscribeOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "subscribe",
		Short: "Show the events of a topic as they pass",
		Long: `Show the events of a topic as they pass through the sidecar of an app on this machine:
those that the app receives or, if it is not subscribed to the topic, those that it
publishes. You see copies. The app still gets every event, and the broker does not know
that you watch.

Each line has the time, type, id and data of an event. With --output json, it is the
whole CloudEvent. An event that is delivered again appears again.

The command ends with the sidecar, after --count events, or when you press Ctrl-C.`,
		Example: `  # Show the events of the topic orders that the app stock receives
  dapr subscribe --app-id stock --pubsub pubsub --topic orders

  # Print the data of the next event
  dapr subscribe -a stock -p pubsub -t orders --count 1 --output json | jq .data`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if opts.count < 0 {
				return cmdutil.FlagErrorf("--count %d is below 0: use the number of events, or 0 for no limit", opts.count)
			}
			return subscribeRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.call.AppID, "app-id", "a", "", "ID of the app (required)")
	flags.StringVarP(&opts.pubsub, "pubsub", "p", "", "Name of the pub/sub component; not needed if the app has only one")
	flags.StringVarP(&opts.topic, "topic", "t", "", "Topic of the events (required)")
	flags.IntVarP(&opts.count, "count", "n", 0, "End after this number of events; 0 means no limit")
	flags.StringVarP(&opts.call.SocketDir, "unix-domain-socket", "u", "", "Directory of the sidecar's unix domain sockets")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json")
	for _, required := range []string{"app-id", "topic"} {
		_ = cmd.MarkFlagRequired(required) // fails only for an undefined flag
	}
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f))
	return cmd
}

func subscribeRun(ctx context.Context, opts *subscribeOptions) error {
	src, err := opts.Source(cmp.Or(opts.call.Namespace.Name, "default"))
	if err != nil {
		return err
	}
	client, stop, err := src.Connect(ctx, opts.call)
	if err != nil {
		return err
	}
	defer stop()
	if opts.pubsub == "" {
		if opts.pubsub, err = cmdutil.OnlyPubSub(ctx, client, opts.call.AppID); err != nil {
			return err
		}
	}
	lines, err := client.Subscribe(ctx, opts.pubsub, opts.topic)
	if err != nil {
		return err
	}
	defer lines.Close()
	opts.note(cmdutil.Info, "Events of the topic %s that pass through the sidecar of %s appear here. Press Ctrl-C to end.", opts.topic, opts.call.AppID)
	events := json.NewDecoder(lines)
	for shown := 0; opts.count == 0 || shown < opts.count; {
		var line json.RawMessage
		if events.Decode(&line) != nil {
			if ctx.Err() == nil {
				opts.note(cmdutil.Info, "The sidecar of %s has ended.", opts.call.AppID)
			}
			return nil
		}
		var missed int
		if json.Unmarshal(line, &missed) == nil {
			opts.note(cmdutil.Warning, "%d events are not shown, because they came too fast", missed)
			continue
		}
		if opts.output != "json" {
			line = []byte(describe(line, opts.Now()))
		}
		if _, err := fmt.Fprintf(opts.IOStreams.Out, "%s\n", line); err != nil {
			return err
		}
		shown++
	}
	return nil
}

// note prints a status line beside the events, which other programs may read.
func (opts *subscribeOptions) note(kind cmdutil.Status, format string, args ...any) {
	opts.Status.Line(opts.IOStreams.ErrOut, kind, fmt.Sprintf(format, args...))
}

// describe returns an event as a line for a terminal. now is the time of events without one.
func describe(line []byte, now time.Time) string {
	var event struct {
		Time, Type, ID string
		Data           json.RawMessage
		Base64         json.RawMessage `json:"data_base64"`
	}
	if json.Unmarshal(line, &event) != nil || event.ID == "" { // from a program without a sidecar
		event.Data = line
	}
	if at, err := time.Parse(time.RFC3339, event.Time); err == nil {
		now = at
	}
	data := event.Data
	if data == nil {
		data = event.Base64
	}
	return printable.Line(fmt.Sprintf("%s  %s  %s  %s", now.Local().Format(time.TimeOnly), cmp.Or(event.Type, "-"), cmp.Or(event.ID, "-"), data))
}
