package workflow

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// tableRows is the default of --limit for a table.
	tableRows = 1000
	// cellLength is the most characters of a value from an app in a cell of a table.
	cellLength = 100
)

// listed is an instance in JSON. The names are a contract with the tools that read them.
type listed struct {
	Namespace    string    `json:"namespace"`
	AppID        string    `json:"appID"`
	Name         string    `json:"name"`
	ID           string    `json:"instanceID"`
	Created      time.Time `json:"created"`
	Updated      time.Time `json:"lastUpdate"`
	Status       string    `json:"runtimeStatus"`
	CustomStatus string    `json:"customStatus"`
	Failure      string    `json:"failureMessage"`
	Key          string    `json:"key,omitempty"`
	OrderingKey  string    `json:"orderingKey,omitempty"`
	RerunAs      string    `json:"rerunAs,omitempty"`
	// Queue is set only for a queued instance.
	Queue *workflowapi.QueuePlace `json:"queue,omitempty"`
	// UnderDapr is set only with --stranded.
	UnderDapr []string `json:"underDapr,omitempty"`
}

func newCmdList(opts *options) *cobra.Command {
	var q workflowapi.Query
	var output, withError string
	var stranded bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List workflow instances",
		Long: `List the workflow instances of an app, the oldest first.

A table has at most 1000 rows, and the other formats have all instances. If a limit
truncates the list, it has the newest instances, and the command prints the --page token
for the rest.`,
		Example: `  dapr workflow list
  dapr workflow list --filter-status FAILED,STALLED --filter-max-age 1d --output wide
  dapr workflow list --filter-key acme --filter-id-prefix invoice-
  dapr workflow list --kubernetes --app-id shop --filter-name order --output json`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.Limit < 0 {
				return cmdutil.FlagErrorf("--limit is %d, but must be 1 or more, or 0 for all instances", q.Limit)
			}
			if !cmd.Flags().Changed("limit") && !stranded && (output == "table" || output == "wide") {
				q.Limit = tableRows
			}
			q.Brief = output == "ids" && !stranded
			return opts.withApp(cmd.Context(), func(app *workflows.App) error {
				found, token, err := app.ListWithError(cmd.Context(), q, withError)
				var losses workflows.Losses
				// An app without a store for workflows can use other features that Dapr lacks, such as a broadcast.
				lacksWorkflows := sidecarapi.ErrorCode(err) == attention.CodeNoWorkflows
				if stranded && lacksWorkflows {
					losses, _ = app.Losses(cmd.Context(), nil) // only an instance can make it fail
					opts.warnOfFeatures(losses)
				}
				if err == nil && stranded {
					losses, err = app.Losses(cmd.Context(), found)
					found = losses.Instances
				}
				if err != nil {
					return err
				}
				err = opts.showInstances(app, found, losses.Why, output)
				opts.warnOfFeatures(losses)
				if token != "" {
					opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "There may be more instances: --limit 0 lists all, and the next are on --page %s", token)
				}
				return err
			})
		},
	}
	opts.filterFlags(cmd, &q)
	errorFlag(cmd, &withError)
	cmd.Flags().IntVar(&q.Limit, "limit", 0, "Maximum number of instances to list, or 0 for all (default: 1000 in a table, else all)")
	cmd.Flags().StringVar(&q.Token, "page", "", "Continue a list with the same filters, from the token that it has printed")
	cmd.Flags().BoolVar(&stranded, "stranded", false, "List only instances that would never finish after a migration back to Dapr, and warn of the features that Dapr lacks")
	cmdutil.CommandLineOnly(cmd.Flags(), "page")
	cmdutil.OutputFlag(cmd, &output, "table", "table", "wide", "json", "yaml", "ids")
	opts.databaseFlags(cmd)
	return cmd
}

func (opts *options) warnOfFeatures(losses workflows.Losses) {
	for _, feature := range losses.Features {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "The app uses what Dapr lacks: %s", printable.Line(feature))
	}
	for _, what := range losses.Unchecked {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "Could not check %s", printable.Line(what))
	}
}

// showInstances takes the reasons of --stranded, or nil.
func (opts *options) showInstances(app *workflows.App, instances []workflowapi.Instance, underDapr map[string][]string, output string) error {
	var t cmdutil.Table
	switch {
	case cmdutil.IsData(output):
		items := make([]listed, len(instances))
		for n, i := range instances {
			items[n] = listed{app.Namespace, app.ID, i.Name, i.ID, i.Created, i.Updated, i.Status, i.CustomStatus, i.Failure, i.Key, i.OrderingKey, i.RerunAs, i.Queue, underDapr[i.ID]}
		}
		return cmdutil.WriteData(opts.IOStreams.Out, output, items)
	case output == "ids":
		out := bufio.NewWriter(opts.IOStreams.Out)
		for _, i := range instances {
			fmt.Fprintln(out, printable.Line(i.ID))
		}
		return out.Flush()
	case len(instances) == 0:
		kind := cmdutil.Failure // scripts compare the whole line, and expect the exit code 0
		if opts.IOStreams.IsStderrTTY() {
			kind = cmdutil.Info
		}
		opts.Status.Linef(opts.IOStreams.ErrOut, kind, "No workflow found in namespace %q for app ID %q", app.Namespace, app.ID)
		return nil
	case output == "wide":
		t.Headers = []string{"NAMESPACE", "APP ID", "NAME", "INSTANCE ID", "CREATED", "LAST UPDATE", "STATUS", "CUSTOM STATUS", "FAILURE MESSAGE"}
		for _, i := range instances {
			t.Rows = append(t.Rows, []string{app.Namespace, app.ID, i.Name, i.ID, stamp(i.Created), stamp(i.Updated), i.Status, cut(i.CustomStatus), cut(i.Failure)})
		}
	default:
		t.Headers = []string{"NAME", "ID", "STATUS", "CUSTOM STATUS", "AGE"}
		for _, i := range instances {
			t.Rows = append(t.Rows, []string{i.Name, i.ID, i.Status, cut(i.CustomStatus), opts.age(i.Created)})
		}
	}
	// Optional columns come last, so that the others keep their places.
	optional := func(header string, cell func(workflowapi.Instance) string) {
		if slices.ContainsFunc(instances, func(i workflowapi.Instance) bool { return cell(i) != "" }) {
			t.Headers = append(t.Headers, header)
			for n, i := range instances {
				t.Rows[n] = append(t.Rows[n], cell(i))
			}
		}
	}
	optional("KEY", func(i workflowapi.Instance) string { return cut(i.Key) })
	optional("QUEUE", workflowapi.Instance.QueueText)
	if underDapr != nil && opts.IOStreams.IsStdoutTTY() { // scripts count the columns
		t.Headers = append(t.Headers, "UNDER DAPR")
		for n, i := range instances {
			t.Rows[n] = append(t.Rows[n], fmt.Sprintf("%.*s", 3*cellLength, strings.Join(underDapr[i.ID], "; ")))
		}
	}
	return t.Write(opts.IOStreams.Out)
}

// stamp and age return "" for the zero time, which an unreadable instance has.
func stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func (opts *options) age(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return cmdutil.Age(max(0, opts.Now().Sub(t)))
}

func cut(s string) string { return printable.Cut(s, cellLength, "...") }
