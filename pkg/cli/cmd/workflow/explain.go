package workflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdExplain(opts *options) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "explain ID",
		Short: "Show what a workflow instance waits for",
		Long: `Show what a workflow instance waits for, since when, and what would unblock it: a timer, an
event, an activity, a child, or a worker with the right code. For an instance that has
ended, show its output, or why it has failed and whether a retry would continue it. Show each
activity or child whose last attempt has failed, with its error and stack trace, the earlier
retries, and the events that no step has consumed. If the instance is traced, show the ID
for "dapr trace", and what another app has printed while it failed an activity's call.
--output json has long values in full.`,
		Example: `  dapr workflow explain a1
  dapr workflow explain a1 --kubernetes --app-id shop --output json`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withApp(cmd.Context(), func(app *workflows.App) error {
				e, err := opts.explain(cmd.Context(), app, args[0])
				if err != nil {
					return err
				}
				if cmdutil.IsData(output) {
					return cmdutil.WriteData(opts.IOStreams.Out, output, e)
				}
				_, err = fmt.Fprint(opts.IOStreams.Out, opts.explanation(e, opts.sameApp(cmd)))
				return err
			})
		},
	}
	cmdutil.OutputFlag(cmd, &output, "", "json", "yaml")
	return cmd
}

// explained is an explanation with what the instance's trace and the logs add to it.
type explained struct {
	workflowapi.Explanation
	FailedCall *attention.FailedCall `json:"failedCall,omitempty"`
}

func (opts *options) explain(ctx context.Context, app *workflows.App, id string) (explained, error) {
	e, err := app.Explain(ctx, id)
	if err != nil {
		return explained{}, err
	}
	src, err := opts.Source(opts.namespace)
	if err != nil {
		return explained{}, err
	}
	return explained{e, attention.FindFailedCall(ctx, src, e)}, nil
}

// sameApp returns the flags with which cmd has chosen its app, each with a space after it.
func (opts *options) sameApp(cmd *cobra.Command) string {
	var b strings.Builder
	if opts.Addresses != nil {
		b.WriteString("--sidecars=" + opts.Addresses.String() + " ")
	}
	names := []string{"kubernetes", "kubeconfig", "context", "namespace", "app-id"}
	if opts.Environment != nil {
		names = []string{cmdutil.EnvironmentFlag, "kubeconfig", "context", "app-id"}
	}
	for _, name := range names {
		switch f := cmd.Flag(name); {
		case !f.Changed || f.Value.String() == "":
		case f.Value.String() == f.NoOptDefVal:
			b.WriteString("--" + name + " ")
		default:
			b.WriteString("--" + name + "=" + f.Value.String() + " ")
		}
	}
	return b.String()
}

// explanation adds appFlags to the commands that the sidecar suggests, so that they reach the same app.
func (opts *options) explanation(e explained, appFlags string) string {
	var b strings.Builder
	field := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%-15s%s\n", name+":", printable.Line(value))
		}
	}
	field("Instance", e.ID)
	field("Workflow", e.Name)
	field("Key", e.Key)
	field("Ordering key", e.OrderingKey)
	field("Parent", e.Parent)
	field("Run of", e.RunOf)
	field("Events of", e.EventsOf)
	field("Failed before", e.LastFailedRun)
	field("Status", e.Status)
	field("Rerun as", e.RerunAs)
	field("Custom status", cut(e.CustomStatus))
	field("Created", opts.moment(e.Created))
	field("Last change", opts.moment(e.Updated))
	field("Trace", e.TraceID)
	if e.Input != nil {
		field("Input", cut(*e.Input))
	}
	if e.Output != nil {
		field("Output", cut(*e.Output))
	}
	field("Failure", e.Failure)
	field("Stalled by", e.StallError)
	field("  type", cmp.Or(e.ErrorType, e.StallErrorType))
	writeStack(&b, e.StackTrace)
	for _, failed := range e.FailedSteps {
		title := "Failed step"
		if failed.Fatal {
			title = "Caused by"
		}
		for s := &failed; s != nil; s = s.Cause {
			b.WriteString("\n")
			field(title, describeStep(s))
			field("  failed", opts.moment(s.Time))
			field("  error", s.ErrorMessage)
			field("  type", s.ErrorType)
			writeStack(&b, s.StackTrace)
		}
	}
	if e.MoreFailedSteps > 0 {
		fmt.Fprintf(&b, "\n%d more steps have failed; \"dapr workflow history\" shows all tasks.\n", e.MoreFailedSteps)
	}
	if call := e.FailedCall; call != nil {
		b.WriteString("\n")
		field("Failed call", "from the activity "+call.Activity+" to the app "+call.AppID+" ("+call.Call+")")
		field("  time", opts.moment(call.Time))
		field("  error", call.Error)
		writeLines(&b, "  its log:", call.Lines)
	}
	if e.MoreRetries > 0 {
		fmt.Fprintf(&b, "\n%d earlier retries are not shown.\n", e.MoreRetries)
	}
	for _, retry := range e.Retries {
		b.WriteString("\n")
		field("Retried", opts.moment(retry.Time))
		field("  after", cmp.Or(retry.ErrorMessage, retry.ErrorType))
		field("  steps", describeRetriedSteps(retry))
	}
	for _, name := range e.StillHeld {
		b.WriteString("\n")
		field("Still held", "the activity "+name+", which has not run since a retry held it")
	}
	withFlags := func(remedy string) string {
		return strings.Join(workflows.SplitRemedy(remedy), "dapr workflow "+appFlags)
	}
	if e.Remedy != "" {
		b.WriteString("\n")
		field("To go on", withFlags(e.Remedy))
	}
	for _, w := range e.Waits {
		b.WriteString("\n")
		field("Waits for", w.What)
		field("  since", opts.moment(w.Since))
		field("  until", opts.moment(w.Until))
		field("  to unblock", withFlags(w.Remedy))
	}
	if e.More > 0 {
		fmt.Fprintf(&b, "\nIt waits for %d more; \"dapr workflow history\" shows all tasks.\n", e.More)
	}
	for _, u := range e.Unconsumed {
		b.WriteString("\n")
		text := "the event " + u.Name
		if u.Count > 1 {
			text += fmt.Sprintf(", %d times", u.Count)
		}
		field("Unconsumed", text)
		field("  arrived", opts.moment(u.Time))
		field("  note", u.Note)
	}
	return b.String()
}

func describeStep(s *workflowapi.FailedStep) string {
	text := "the activity " + s.Name
	if s.Kind == workflows.ChildStep {
		text = "the child workflow " + s.Name + " with the ID " + s.InstanceID
	}
	if s.AppID != "" {
		text += " in the app " + s.AppID
	}
	if s.Attempts > 1 {
		text += fmt.Sprintf(", after %d attempts", s.Attempts)
	}
	return fmt.Sprintf("%s (event ID %d)", text, s.EventID)
}

func describeRetriedSteps(retry workflowapi.EarlierRetry) string {
	var steps []string
	for _, s := range retry.Steps {
		steps = append(steps, fmt.Sprintf("%s (event ID %d)", s.Name, s.EventID))
	}
	if retry.MoreSteps > 0 {
		steps = append(steps, fmt.Sprintf("and %d more", retry.MoreSteps))
	}
	return strings.Join(steps, ", ")
}

// maxStackLines limits a stack trace in the text. Its middle is left out: the cause is first in some languages, and
// last in others.
const maxStackLines = 40

func writeStack(b *strings.Builder, stack string) {
	if strings.TrimSpace(stack) == "" {
		return
	}
	lines := strings.Split(strings.TrimRight(stack, "\r\n"), "\n")
	if extra := len(lines) - maxStackLines; extra > 1 {
		lines = slices.Replace(lines, maxStackLines/2, maxStackLines/2+extra, fmt.Sprintf("… %d more lines", extra))
	}
	writeLines(b, "  stack:", lines)
}

func writeLines(b *strings.Builder, title string, lines []string) {
	for _, line := range lines {
		fmt.Fprintf(b, "%-15s%s\n", title, printable.Line(strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "    ")))
		title = ""
	}
}

// moment returns a time with its distance from now, or "" for the zero time.
func (opts *options) moment(t time.Time) string {
	switch ahead := t.Sub(opts.Now()); {
	case t.IsZero():
		return ""
	case ahead > 0:
		return stamp(t) + ", in " + opts.Remaining(ahead)
	default:
		return stamp(t) + ", " + opts.age(t) + " ago"
	}
}
