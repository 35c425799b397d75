package topics

import (
	"context"
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// A table has shownData characters of an event's data, and shownReason of the reason for its last failure.
const shownData, shownReason = 80, 200

func newCmdPeek(opts *options) *cobra.Command {
	var q topics.Query
	var dead, all bool
	cmd := &cobra.Command{
		Use:   "peek TOPIC",
		Short: "Read waiting events or dead letters without consuming them",
		Long: `Read the events that wait for a subscriber, or its dead letters, the oldest first. Nothing
is consumed. A topic without a subscriber shows its dead letters if it is the dead-letter
topic of one subscription, and otherwise all events that the broker has.

An event that the subscriber has failed has its number of attempts and the last reason.

The table shortens the data; --output json is exact.`,
		Example: `  dapr topics peek orders --app-id shop
  dapr topics peek orders --dead-letters --output json
  dapr topics peek orders --all --limit 100 --after 4711`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case q.Limit < 0 || q.Limit > topicapi.MaxLimit:
				return cmdutil.FlagErrorf("--limit is %d, but must be from 1 to %d, or 0 for all", q.Limit, topicapi.MaxLimit)
			case dead && all:
				return cmdutil.FlagErrorf("give either --dead-letters or --all")
			case dead:
				q.Of = topicapi.DeadLetters
			case all:
				q.Of = topicapi.Stored
			}
			sidecars, err := opts.choose(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			q.Selection = opts.selection
			page, err := peek(cmd.Context(), sidecars, q)
			if err != nil {
				return err
			}
			if cmdutil.IsData(opts.output) {
				return cmdutil.WriteData(opts.IOStreams.Out, opts.output, page)
			}
			return opts.showPage(page)
		},
	}
	cmd.Flags().BoolVar(&dead, "dead-letters", false, "Read the dead letters of the subscriber")
	cmd.Flags().BoolVar(&all, "all", false, "Read all events that the broker has, also processed ones")
	cmd.Flags().IntVar(&q.Limit, "limit", topicapi.DefaultLimit, "Maximum number of events to read, or 0 for all")
	cmd.Flags().StringVar(&q.After, "after", "", "Begin after the event at this position")
	return cmd
}

// peek reads one page, or all events as one page if the limit is 0.
func peek(ctx context.Context, all sidecars.Set, q topics.Query) (topics.Page, error) {
	if q.Limit > 0 {
		return topics.Peek(ctx, all, q)
	}
	q.Limit = topicapi.MaxLimit
	for events := []topicapi.Event{}; ; {
		page, err := topics.Peek(ctx, all, q)
		events = append(events, page.Events...)
		if err != nil || page.Next == "" || page.Next == q.After {
			page.Events = events
			return page, err
		}
		q.Of, q.After = page.Of, page.Next
	}
}

func (opts *options) showPage(page topics.Page) error {
	if page.Next != "" {
		defer opts.note("For the next page, add --after " + page.Next)
	}
	if len(page.Events) == 0 {
		what := map[string]string{topicapi.Waiting: "waiting events", topicapi.DeadLetters: "dead letters", topicapi.Stored: "events"}[page.Of]
		opts.Status.Info("No %s found in the topic %s.", what, printable.Line(opts.selection.Topic))
		return nil
	}
	t := cmdutil.Table{Headers: []string{"POSITION", "ID", "TIME", "TRACE ID", "FROM TOPIC", "FAILED BY", "ATTEMPTS", "REASON", "NOTE", "DATA"}}
	for _, e := range page.Events {
		var origin topicapi.Origin
		if e.Origin != nil {
			origin = *e.Origin
		}
		reason, attempts := origin.Summary(), origin.Attempts
		if e.Failure != nil {
			reason, attempts = printable.Fit(strings.TrimSpace(e.Failure.Reason), shownReason, "…"), e.Failure.Attempts
		}
		if len(e.Drops) > 0 {
			reason = printable.Fit(e.DropSummary(), shownReason, "…")
		}
		note := ""
		if e.MaybeDone {
			note = "maybe done"
		}
		t.Rows = append(t.Rows, []string{
			e.Position, e.ID, e.Time.Local().Format(time.DateTime), e.TraceID, origin.Topic, origin.AppID, unlessZero(attempts), reason, note, shortData(e),
		})
	}
	return t.Write(opts.IOStreams.Out)
}

func unlessZero(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

func shortData(e topicapi.Event) string {
	data := string(e.Data)
	if e.Binary != nil {
		data = "base64:" + base64.StdEncoding.EncodeToString(e.Binary)
	}
	return printable.Fit(strings.TrimSpace(data), shownData, "…")
}
