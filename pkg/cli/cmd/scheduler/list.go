package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func newCmdList(opts *options) *cobra.Command {
	var output, kind, appID string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List jobs and reminders",
		Long: `List the jobs and reminders of a namespace: first yours, then delayed events, and then
the reminders of the workflow engine. BEGIN is the due time or, without one, the time of
creation. COUNT is the number of completed firings. NEXT is the time of the next firing,
and WORKFLOW is the workflow that the job starts.

When its output is not a terminal, "dapr scheduler" prints the table of Dapr's CLI: it
omits these two columns, and sorts all rows by BEGIN. JSON and YAML have that order too,
and also include the number of failed attempts of the next firing.`,
		Example: `  dapr scheduler list
  dapr scheduler list --filter actor --output wide
  dapr scheduler list --kubernetes --namespace shop --output json`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return opts.use(cmd.Context(), func(s schedules.Scheduler) error {
				if opts.throughSidecars && (kind == schedules.Workflow || kind == schedules.Activity) {
					return tenant.ErrWorkflows
				}
				if opts.throughSidecars && kind == schedules.Event {
					return fmt.Errorf(`this list needs %w, or use "dapr topics delayed"`, tenant.ErrNeedsScheduler)
				}
				jobs, err := s.List(cmd.Context(), opts.namespace, kind)
				if err != nil {
					return err
				}
				jobs = slices.DeleteFunc(jobs, func(j schedules.Job) bool { return appID != "" && !isOf(appID, j) })
				if !cmdutil.IsData(output) && !opts.forDaprScripts() {
					slices.SortStableFunc(jobs, func(a, b schedules.Job) int { return rank(a) - rank(b) })
				}
				return opts.show(output, jobs)
			})
		},
	}
	outputFlag(cmd, &output)
	cmd.Flags().StringVarP(&appID, "app-id", "a", "", "List only the jobs and workflow timers of this app; reminders belong to actor types, not to apps")
	cmdutil.CommandLineOnly(cmd.Flags(), "app-id")                                     // scripts set DAPR_APP_ID for other commands
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(opts.Factory)) // fails only for an undefined flag
	cmdutil.EnumVar(cmd, &kind, "filter", "", schedules.All, "Kind of jobs",
		schedules.All, schedules.App, schedules.Actor, schedules.Workflow, schedules.Activity, schedules.Event)
	return cmd
}

func isOf(appID string, j schedules.Job) bool {
	kind, rest, _ := strings.Cut(j.Name, "/")
	return kind != schedules.Actor && strings.HasPrefix(rest, appID+"/")
}

// rank puts the few jobs that users have scheduled before the many that the sidecar keeps for them.
func rank(j schedules.Job) int {
	kind, rest, _ := strings.Cut(j.Name, "/")
	switch kind {
	case schedules.App:
		return 0
	case schedules.Actor:
		if !reservedactor.Is(rest) {
			return 0
		}
	case schedules.Event:
		return 1
	}
	return 2
}

func newCmdGet(opts *options) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:     "get NAME...",
		Aliases: []string{"g", "ge"},
		Short:   "Show jobs and reminders by their names",
		Example: `  dapr scheduler get app/shop/cleanup
  dapr scheduler get actor/Cart/ann/expire --output yaml`,
		Args: cmdutil.ArgsAsInUse(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return opts.useKeys(cmd.Context(), names, func(s schedules.Scheduler, keys []schedulerapi.Key) (err error) {
				jobs := make([]schedules.Job, len(keys))
				for i, key := range keys {
					if jobs[i], err = s.Get(cmd.Context(), key); err != nil {
						return err
					}
				}
				return opts.show(output, jobs)
			})
		},
	}
	outputFlag(cmd, &output)
	return cmd
}

func outputFlag(cmd *cobra.Command, output *string) {
	cmdutil.OutputFlag(cmd, output, "table", "table", "wide", "yaml", "json")
}

// forDaprScripts reports whether a script for Dapr's CLI may read the table. Those compare whole lines, and count columns.
func (opts *options) forDaprScripts() bool { return !opts.jobs && !opts.IOStreams.IsStdoutTTY() }

func (opts *options) show(output string, jobs []schedules.Job) error {
	forScripts := opts.forDaprScripts()
	switch {
	case cmdutil.IsData(output) && opts.throughSidecars:
		return cmdutil.WriteData(opts.IOStreams.Out, output, withoutProgress(jobs))
	case cmdutil.IsData(output):
		return cmdutil.WriteData(opts.IOStreams.Out, output, jobs)
	case len(jobs) == 0:
		kind := cmdutil.Info
		if forScripts {
			kind = cmdutil.Failure
		}
		opts.Status.Linef(opts.IOStreams.ErrOut, kind, "No jobs found in namespace %q", opts.namespace)
		return nil
	case opts.throughSidecars:
		return definitionTable(jobs).Write(opts.IOStreams.Out)
	}
	begin, next := opts.timeFormats()
	t := shortTable(jobs, begin)
	if output == "wide" {
		t, next = wideTable(jobs), timeCell
	}
	t.Headers = append(t.Headers, "NEXT", "WORKFLOW")
	for i, j := range jobs {
		text := "" // a table leaves out a column without any text
		if j.Next != nil && !forScripts {
			text = next(j.Next)
		}
		workflow := ""
		if j.StartWorkflow != nil && !forScripts {
			workflow = j.StartWorkflow.Name
		}
		t.Rows[i] = append(t.Rows[i], text, workflow)
	}
	return t.Write(opts.IOStreams.Out)
}

// timeFormats returns the formats of BEGIN and NEXT in the short table. In a pipe, each time is one word, so that scripts
// can split the rows.
func (opts *options) timeFormats() (begin, next func(*time.Time) string) {
	now := opts.Now()
	signed := func(at *time.Time) string { return relative(at.Sub(now)) }
	if !opts.IOStreams.IsStdoutTTY() {
		return signed, signed
	}
	inWords := func(at *time.Time) string {
		if at.After(now) {
			return "in " + opts.Remaining(at.Sub(now))
		}
		return cmdutil.Age(now.Sub(*at)) + " ago"
	}
	return inWords, inWords
}

func shortTable(jobs []schedules.Job, begin func(*time.Time) string) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"NAME", "BEGIN", "COUNT", "LAST TRIGGER"}}
	for _, j := range jobs {
		t.Rows = append(t.Rows, []string{j.Name, begin(&j.Begin), cell(&j.Count), timeCell(j.LastTrigger)})
	}
	return t
}

func wideTable(jobs []schedules.Job) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"NAMESPACE", "NAME", "BEGIN", "EXPIRATION", "SCHEDULE", "DUE TIME", "TTL", "REPEATS", "COUNT", "LAST TRIGGER"}}
	for _, j := range jobs {
		t.Rows = append(t.Rows, []string{
			j.Namespace, j.Name, timeCell(&j.Begin), timeCell(j.Expiration), cell(j.Schedule), cell(j.DueTime), cell(j.TTL),
			cell(j.Repeats), cell(&j.Count), timeCell(j.LastTrigger),
		})
	}
	return t
}

// definitionTable has what sidecars know of jobs.
func definitionTable(jobs []schedules.Job) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"NAMESPACE", "NAME", "SCHEDULE", "DUE TIME", "TTL", "REPEATS"}}
	for _, j := range jobs {
		t.Rows = append(t.Rows, []string{j.Namespace, j.Name, cell(j.Schedule), cell(j.DueTime), cell(j.TTL), cell(j.Repeats)})
	}
	return t
}

// withoutProgress returns jobs whose progress is null, where zero would be wrong.
func withoutProgress(jobs []schedules.Job) any {
	type job struct {
		schedules.Job
		Begin    any `json:"begin"`
		Count    any `json:"count"`
		Attempts any `json:"attempts"`
	}
	all := make([]job, len(jobs))
	for i, j := range jobs {
		all[i].Job = j
	}
	return all
}

func cell[T any](value *T) string {
	if value == nil {
		return ""
	}
	return fmt.Sprint(*value)
}

func timeCell(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// relative returns a distance from now, such as +1.5h or -3.89s.
func relative(d time.Duration) string {
	switch {
	case d.Abs() < time.Second:
		return fmt.Sprintf("%+.1fms", d.Seconds()*1000)
	case d.Abs() < time.Minute:
		return fmt.Sprintf("%+.2fs", d.Seconds())
	case d.Abs() < time.Hour:
		return fmt.Sprintf("%+.1fm", d.Minutes())
	default:
		return fmt.Sprintf("%+.1fh", d.Hours())
	}
}

func countOf(jobs int) string {
	if jobs == 1 {
		return "1 job"
	}
	return strconv.Itoa(jobs) + " jobs"
}
