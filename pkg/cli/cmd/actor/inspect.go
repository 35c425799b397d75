package actor

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

const (
	defaultLimit = 1000
	// maxLimit is what a sidecar lists at most.
	maxLimit = 100_000
)

func newCmdList(opts *options) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use:   "list [TYPE]",
		Short: "List the active actors",
		Long: `List the active actors, or those of one type. An actor that is not active still has its
state and its reminders. HOST is the pod or, on this machine, the process ID of the sidecar.
PENDING counts the calls that run or wait for their turn.

If a sidecar does not respond, the command lists the actors of the others, and fails.`,
		Example: `  dapr actor list
  dapr actor list Cart --kubernetes --app-id shop --output json`,
		Args: cmdutil.ArgsAsInUse(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 || limit > maxLimit {
				return cmdutil.FlagErrorf("--limit is %d, but must be from 1 to %d, or 0 for all", limit, maxLimit)
			}
			limit = cmp.Or(limit, maxLimit)
			found, err := opts.sidecars(cmd.Context())
			if err != nil {
				return err
			}
			listing, failed := actors.List(cmd.Context(), found, optional(args, 0), limit)
			if failed != nil && len(listing.Actors) == 0 {
				return failed
			}
			if err := opts.showActors(found, listing, limit); err != nil {
				return err
			}
			return failed
		},
	}
	cmd.Flags().IntVar(&limit, "limit", defaultLimit, "Maximum number of actors to list, or 0 for all, up to "+strconv.Itoa(maxLimit))
	return cmd
}

func optional(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

func (opts *options) showActors(found sidecars.Set, l actors.Listing, limit int) error {
	none := found.Explain("No actors are hosted.", instances.DefaultActorState)
	if types := slices.DeleteFunc(l.Types, actors.IsInternal); len(types) > 0 {
		none = "No actors are active. Hosted types: " + strings.Join(types, ", ")
	}
	err := showList(opts, l.Actors, none, []string{"TYPE", "ID", "APP ID", "HOST", "PENDING", "TIMERS", "IDLE"}, func(a actors.Actor) []string {
		idle := time.Duration(a.IdleSeconds * float64(time.Second))
		return []string{a.Type, a.ID, a.AppID, a.Name, strconv.Itoa(a.Pending), strconv.Itoa(a.Timers), cmdutil.Age(idle)}
	})
	if len(l.Actors) == limit && l.Total > limit {
		more := "--limit lists more"
		if limit == maxLimit {
			more = "name a type or --app-id to see others"
		}
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "These are the first %d of %d active actors; %s", limit, l.Total, more)
	}
	return err
}

func newCmdState(opts *options) *cobra.Command {
	return &cobra.Command{
		Use:   "state TYPE ID [KEY...]",
		Short: "Show the state of an actor",
		Long: `Show the state of an actor as its store has it, without activating the actor. Without
keys, show all values; this needs a store that can list its keys. A table collapses
whitespace, and shows binary values in base64; --output json is exact.`,
		Example: `  dapr actor state Cart ann
  dapr actor state Cart ann items --output json`,
		Args: cmdutil.ArgsAsInUse(2, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := opts.sidecars(cmd.Context())
			if err != nil {
				return err
			}
			values, err := actors.State(cmd.Context(), found, args[0], args[1], args[2:])
			if err != nil {
				return err
			}
			none := fmt.Sprintf("No values found for the actor %s/%s.", args[0], args[1])
			return showList(opts, values, none, []string{"KEY", "EXPIRES", "VALUE"}, func(v sidecarapi.ActorValue) []string {
				if v.Binary != nil {
					return []string{v.Key, v.Expires, "base64:" + base64.StdEncoding.EncodeToString(v.Binary)}
				}
				return []string{v.Key, v.Expires, string(v.Value)}
			})
		},
	}
}

func newCmdReminders(opts *options) *cobra.Command {
	return &cobra.Command{
		Use:   "reminders TYPE [ID]",
		Short: "List the reminders of an actor type, or of one actor",
		Long: `List the reminders of an actor type, or of one actor, with their data. "dapr scheduler"
shows how often they have fired, and deletes them.`,
		Example: `  dapr actor reminders Cart
  dapr actor reminders Cart ann --output json`,
		Args: cmdutil.ArgsAsInUse(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := opts.sidecars(cmd.Context())
			if err != nil {
				return err
			}
			reminders, err := actors.Reminders(cmd.Context(), found, args[0], optional(args, 1))
			if err != nil {
				return err
			}
			none := fmt.Sprintf("No reminders found for %s.", strings.Join(args, "/"))
			return showList(opts, reminders, none, []string{"ID", "NAME", "DUE TIME", "PERIOD", "TTL", "DATA"}, func(r sidecarapi.Reminder) []string {
				return []string{r.ActorID, r.Name, r.DueTime, r.Period, r.TTL, string(r.Data)}
			})
		},
	}
}
