package topics

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// This file implements "dapr publish".

// NewCmdPublish returns the command "dapr publish".
func NewCmdPublish(f *cmdutil.Factory) *cobra.Command {
	var call sidecarapi.Call
	var event sidecarapi.Event
	var data, dataFile, metadata, output string
	cmd := &cobra.Command{
		Use:   "publish",
		Short: "Publish an event to a topic",
		Long: `Publish an event to a topic, through the sidecar of an app that runs on this machine,
or with --kubernetes in a cluster.

The event is sent as JSON. If it is a complete CloudEvent, with id, source, specversion,
type and data, it is published as it is.`,
		Example: `  # Publish to the topic orders of the pub/sub component pubsub
  dapr publish --app-id shop --pubsub pubsub --topic orders --data '{"item":"hat"}'

  # Read the event from a file; "-" is standard input
  dapr publish --app-id shop --pubsub pubsub --topic orders --data-file order.json

  # Publish in a cluster, to the apps that the session cart-fix has joined
  dapr publish --kubernetes --app-id shop --pubsub pubsub --topic orders --data '{}' --session cart-fix

  # Publish in an hour, and then cancel that
  dapr publish --app-id shop --pubsub pubsub --topic orders --data '{}' --deliver-after 1h --deliver-key order-7
  dapr publish --app-id shop --pubsub pubsub --topic orders --deliver-key order-7 --deliver-cancel

  # Publish an event that expires after a minute
  dapr publish --app-id shop --pubsub pubsub --topic orders --data '{}' --metadata '{"ttlInSeconds":"60"}'`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if metadata != "" && json.Unmarshal([]byte(metadata), &event.Metadata) != nil {
				return cmdutil.FlagErrorf(`--metadata %s is not a JSON object with texts, such as {"ttlInSeconds":"60"}`, metadata)
			}
			if event.Session != "" {
				if err := joinapi.CheckName(event.Session); err != nil {
					return cmdutil.FlagErrorf("--session: %v", err)
				}
			}
			later, err := addDelay(cmd, &event, f.Now())
			if err != nil {
				return err
			}
			if call.Data, err = cmdutil.ReadData(cmd, f.IOStreams.In, data, dataFile); err != nil {
				return err
			}
			call.Namespace = cmdutil.MachineNamespace(cmd)
			src, err := f.Source(cmp.Or(call.Namespace.Name, "default"))
			if err != nil {
				return err
			}
			client, stop, err := src.Connect(cmd.Context(), call)
			if err != nil {
				return err
			}
			defer stop()
			if !cmd.Flags().Changed("pubsub") {
				if event.Pubsub, err = cmdutil.OnlyPubSub(cmd.Context(), client, call.AppID); err != nil {
					return err
				}
			}
			if err := client.Publish(cmd.Context(), event, call.Data); err != nil {
				return err
			}
			if begin := bytes.TrimSpace(call.Data); len(begin) > 0 && strings.ContainsRune("{[", rune(begin[0])) && !json.Valid(begin) {
				f.Status.Warning("The data is not valid JSON, so subscribers get it as text")
			}
			message := "Event published successfully"
			if later.Cancel {
				message = "The topic has no delayed event with this key any more"
			} else if !later.Due.IsZero() {
				message += ", for later delivery"
			}
			return f.Done(output, map[string]string{"pubsub": event.Pubsub, "topic": event.Topic}, "%s", message)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&call.AppID, "publish-app-id", "i", "", "ID of the app whose sidecar publishes the event (required)")
	flags.StringP("namespace", "n", "default", "Namespace of the app")
	flags.StringVarP(&event.Pubsub, "pubsub", "p", "", "Name of the pub/sub component; not needed if the app has only one")
	flags.StringVarP(&event.Topic, "topic", "t", "", "Topic of the event (required)")
	flags.StringVarP(&data, "data", "d", "", "The event, as JSON")
	flags.StringVarP(&dataFile, "data-file", "f", "", "File with the event, or - for standard input")
	flags.StringVarP(&call.SocketDir, "unix-domain-socket", "u", "", "Directory of the sidecar's unix domain sockets")
	flags.StringVarP(&metadata, "metadata", "m", "", "Options of the event, as a JSON object")
	flags.String(delayFlags[delayedevent.After], "", "Deliver the event after this time, such as 30s, 2h or 7d")
	flags.String(delayFlags[delayedevent.At], "", "Deliver the event at this time, such as 2030-01-31T09:00:00Z")
	flags.String(delayFlags[delayedevent.Key], "", "Key of a delayed event; it replaces the waiting one with the same key")
	flags.Bool(delayFlags[delayedevent.Cancel], false, "Publish nothing, and cancel the delayed event with --deliver-key")
	flags.StringVar(&event.Session, "session", "", `Mark the event for this session of "dapr run --join"`)
	cmdutil.KubernetesFlag(flags, f, "Publish through an app in the current Kubernetes cluster")
	cmdutil.CommandLineOnly(flags, "kubernetes") // scripts set DAPR_KUBERNETES for other commands, and publish on this machine
	cmdutil.TypedOutputFlag(cmd, &output, "json", "yaml")
	cmdutil.ClusterFlags(cmd, f)
	for _, required := range []string{"publish-app-id", "topic"} {
		_ = cmd.MarkFlagRequired(required) // fails only for an undefined flag
	}
	_ = cmd.RegisterFlagCompletionFunc("publish-app-id", cmdutil.CompleteAppIDs(f))
	return cmd
}

// delayFlags has the flag for each metadata entry of a delayed event.
var delayFlags = map[string]string{delayedevent.After: "deliver-after", delayedevent.At: "deliver-at", delayedevent.Key: "deliver-key", delayedevent.Cancel: "deliver-cancel"}

// addDelay adds the flags for a delayed event to the metadata, and returns what that asks for.
func addDelay(cmd *cobra.Command, event *sidecarapi.Event, now time.Time) (delayedevent.Request, error) {
	fromFlags := false
	for name, flag := range delayFlags {
		if !cmd.Flags().Changed(flag) {
			continue
		}
		if event.Metadata == nil {
			event.Metadata = make(map[string]string)
		}
		event.Metadata[name] = cmd.Flag(flag).Value.String()
		fromFlags = true
	}
	r, err := delayedevent.Parse(event.Metadata, now)
	if err != nil && fromFlags { // the sidecar judges --metadata, which a broker may read itself
		return r, cmdutil.FlagErrorf("%w", err)
	}
	return r, nil
}
