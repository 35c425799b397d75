// Package trace implements "dapr trace".
package trace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

type traceOptions struct {
	*cmdutil.Factory

	id     string
	query  local.TraceQuery
	follow bool
	output string
}

// NewCmdTrace returns the command "dapr trace".
func NewCmdTrace(f *cmdutil.Factory) *cobra.Command {
	opts := &traceOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "trace [ID]",
		Short: "Show the traces of the apps",
		Long: `Show the newest traces of the apps. A trace is what one request has
caused: calls of other apps, state, events. With an ID, or a prefix of one, show the spans
of that trace with their durations. A terminal shows the dashboard's titles, such as
"Invoke orders /new". A pipe and JSON get the exported names, such as CallLocal/orders/new.

The sidecars of "dapr run" send traces as spec.tracing of their Configuration says. The
Configuration that "dapr init" writes sends all traces to port 9411. If nothing listens
there, "dapr run" collects them and keeps them for a day. An app can send its own spans to
the same port, in the formats of Zipkin or OpenTelemetry. In a project's directory, or with
--namespace, show only the traces of that namespace, and elsewhere all of this machine.

With --environment or --kubernetes, show the traces of a namespace in a cluster. They come
from the trace store that "dapr deploy" runs beside a project, or from the Service of Zipkin
that a Configuration names.`,
		Example: `  # Show the newest traces
  dapr trace

  # Show the spans of one of them
  dapr trace 4bf92f35

  # Show traces with errors or slow spans as they arrive
  dapr trace --errors --follow
  dapr trace --slow 200ms --follow

  # Show the failed requests of a deployed project
  dapr trace -e production --errors`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if opts.query.Limit < 0 || opts.query.Limit > maxLimit {
				return cmdutil.FlagErrorf("--limit %d: use a number from 1 to %d, or 0 for all", opts.query.Limit, maxLimit)
			}
			run := listRun
			if len(args) > 0 {
				run = oneRun
				opts.id = strings.ToLower(args[0])
				if opts.id == "" || strings.Trim(opts.id, "0123456789abcdef") != "" {
					return cmdutil.FlagErrorf("%q is not the ID of a trace: \"dapr trace\" lists them", args[0])
				}
			}
			src, err := opts.source(cmdutil.MachineNamespace(cmd))
			if err != nil {
				return err
			}
			err = run(cmd.Context(), opts, src)
			if errors.Is(err, source.ErrNoZipkin) {
				return fmt.Errorf(`the namespace %s has no trace store, and sends no traces to a Zipkin in the cluster: give the apps' namespace with --namespace. `+
					`"dapr deploy" adds a trace store, unless the project names another collector or turns tracing off`, src.Namespace)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.query.AppID, "app", "a", "", "Show traces of this app only")
	flags.BoolVar(&opts.query.Failed, "errors", false, "Show traces with errors only")
	flags.DurationVar(&opts.query.Longer, "slow", 0, "Show only traces with a span that took at least this time, such as 200ms")
	flags.IntVarP(&opts.query.Limit, "limit", "n", 20, "Show at most this number of traces, or 0 for all, up to "+strconv.Itoa(maxLimit))
	flags.BoolVarP(&opts.follow, "follow", "f", false, "Show new traces as they come")
	cmdutil.KubernetesFlag(flags, f, "Show the traces of a namespace in the current Kubernetes cluster")
	cmdutil.CommandLineOnly(flags, "kubernetes") // DAPR_KUBERNETES has never moved this command to a cluster.
	flags.String("namespace", "default", "Namespace of the apps")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.OutputFlag(cmd, &opts.output, "", "json")
	_ = cmd.RegisterFlagCompletionFunc("app", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	return cmd
}

// source returns a namespace, or all of this machine if neither the command line nor a project chooses one.
func (opts *traceOptions) source(namespace sidecarapi.Namespace) (source.Source, error) {
	src, err := opts.Source(namespace.Name)
	if src.OnMachine() && !namespace.Only {
		src.Namespace = ""
	}
	return src, err
}

// maxLimit is how many traces a trace store returns at most.
const maxLimit = 1000

// settled is the age at which a trace is shown by --follow. Its last spans have arrived then.
const settled = 3 * time.Second

func listRun(ctx context.Context, opts *traceOptions, src source.Source) error {
	all := opts.query.Limit == 0
	if all {
		opts.query.Limit = maxLimit
	}
	traces, err := newest(ctx, src, opts.query)
	if all && len(traces) == maxLimit {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "These are the newest %d traces; --app-id, --errors and --slow find older ones", maxLimit)
	}
	if errors.Is(err, local.ErrNoTraces) || err == nil && len(traces) == 0 {
		opts.noTraces(src)
	} else if err != nil {
		return err
	}
	opts.noteUntraced(ctx, src) // also beside the traces of other apps, or of earlier runs
	if opts.output == "json" && !opts.follow {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, traces)
	}
	slices.Reverse(traces) // the newest one stands last, next to the prompt
	if err := write(opts, traces); err != nil || !opts.follow {
		return err
	}
	seen := make(map[string]time.Time)
	for _, t := range traces {
		seen[t[0].TraceID] = begin(t)
	}
	for tick := time.NewTicker(time.Second); ; {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			query := opts.query
			query.Since, query.Limit = now.Add(-time.Minute), maxLimit
			found, err := newest(ctx, src, query)
			if ctx.Err() != nil {
				continue // the next round ends the command
			}
			if err != nil && !errors.Is(err, local.ErrNoTraces) {
				return err
			}
			found = slices.DeleteFunc(found, func(t []zipkin.Span) bool {
				_, known := seen[t[0].TraceID]
				return known || now.Sub(begin(t)) < settled
			})
			slices.Reverse(found)
			for _, t := range found {
				seen[t[0].TraceID] = begin(t)
			}
			for id, at := range seen {
				if now.Sub(at) > 2*time.Minute {
					delete(seen, id)
				}
			}
			if err := write(opts, found); err != nil {
				return err
			}
		}
	}
}

// newest returns the traces of a query, each with at least one span.
func newest(ctx context.Context, src source.Source, q local.TraceQuery) ([][]zipkin.Span, error) {
	traces, err := src.Place().Traces(ctx, q)
	for _, spans := range traces {
		sortSpans(spans)
	}
	return slices.DeleteFunc(traces, func(spans []zipkin.Span) bool { return len(spans) == 0 }), err
}

// sortSpans puts spans into the order in which they began, because Zipkin returns them in any order.
func sortSpans(spans []zipkin.Span) {
	slices.SortStableFunc(spans, func(a, b zipkin.Span) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
}

// tracedElsewhere is the advice for sidecars that "dapr run" has not started.
const tracedElsewhere = "Sidecars in containers or on other machines send their traces to the collector in spec.tracing of their Configuration"

// noTraces says where traces come from. The line is not a part of JSON output.
func (opts *traceOptions) noTraces(src source.Source) {
	l := src.Layout
	text := `No traces found. The apps of "dapr run" make them when they call each other, use state or publish events. ` +
		`A Configuration of your own needs the spec.tracing of ` + l.Config()
	switch {
	case src.InCluster():
		text = `No traces found in the namespace ` + src.Namespace + `. Spans arrive a few seconds after their request, if it is sampled: ` +
			`the value traces.samplingRate of "dapr deploy" sets the share`
	case opts.Env.Get(addressed.Variable) != "":
		text = `No traces found on this machine. ` + tracedElsewhere
	case !install.Initialised(l):
		text = `No traces found. The runtime is not installed in ` + l.Root + `; run "dapr init". ` + tracedElsewhere
	case opts.query.Failed || opts.query.Longer > 0:
		text = `No traces found that match. Leave out --errors and --slow to see whether the apps are traced`
	}
	w := opts.IOStreams.Out
	if opts.output == "json" {
		w = opts.IOStreams.ErrOut
	}
	opts.Status.Line(w, cmdutil.Info, text)
}

// noteUntraced names the running apps whose traces do not come to this machine.
func (opts *traceOptions) noteUntraced(ctx context.Context, src source.Source) {
	if !src.OnMachine() {
		return
	}
	running, _ := sidecars.Finder{Layout: src.Layout}.List(ctx, src.Namespace) // the traces do not depend on it
	running = slices.DeleteFunc(running, func(s sidecars.Sidecar) bool { return opts.query.AppID != "" && s.AppID != opts.query.AppID })
	if why := running.Explain("", instances.DefaultTraces); why != "" {
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Info, why)
	}
}

// nameOf returns the title of a span for a terminal, and otherwise the name for which scripts search.
func (opts *traceOptions) nameOf(s zipkin.Span) string {
	if opts.IOStreams.IsStdoutTTY() {
		return tracetree.Title(s)
	}
	return s.Name
}

func begin(t []zipkin.Span) time.Time { return time.UnixMicro(t[0].Timestamp) }

// columns is the form of a line: time, ID, duration, number of steps, name, apps and error.
const columns = "%-8s  %-8s  %8s  %5s  %-40s  %s\n"

func write(opts *traceOptions, traces [][]zipkin.Span) error {
	out := opts.IOStreams.Out
	if opts.output == "json" {
		for _, t := range traces {
			if err := cmdutil.WriteData(out, opts.output, t); err != nil {
				return err
			}
		}
		return nil
	}
	if len(traces) == 0 {
		return nil
	}
	if _, err := fmt.Fprintf(out, columns, "TIME", "ID", "DURATION", "STEPS", "CALL", "APPS"); err != nil {
		return err
	}
	for _, t := range traces {
		first := t[0]
		var apps []string
		failed := ""
		var end int64
		for _, s := range t {
			if !slices.Contains(apps, s.Service()) {
				apps = append(apps, s.Service())
			}
			if message, ok := s.Tags[zipkin.ErrorTag]; ok && failed == "" {
				failed = "  " + message
			}
			end = max(end, s.Timestamp+s.Duration)
		}
		line := printable.Sprintf(columns, begin(t).Local().Format(time.TimeOnly), first.TraceID[:min(8, len(first.TraceID))], duration(end-first.Timestamp),
			fmt.Sprint(len(t)), printable.Line(opts.nameOf(first)), strings.Join(apps, ", ")+failed)
		if _, err := io.WriteString(out, line); err != nil {
			return err
		}
	}
	return nil
}

// duration formats microseconds with three digits.
func duration(micros int64) string {
	d := time.Duration(micros) * time.Microsecond
	switch {
	case d < time.Millisecond:
		return d.String()
	case d < time.Second:
		return fmt.Sprintf("%.3gms", float64(micros)/1000)
	}
	return fmt.Sprintf("%.3gs", d.Seconds())
}

func oneRun(ctx context.Context, opts *traceOptions, src source.Source) error {
	spans, err := src.Place().Trace(ctx, opts.id)
	if err != nil {
		opts.noteUntraced(ctx, src)
		return err
	}
	if len(spans) == 0 {
		return errors.New("there is no trace with this id")
	}
	sortSpans(spans)
	if opts.output == "json" {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, spans)
	}
	return writeTree(opts.IOStreams.Out, spans, opts.nameOf)
}

// writeTree prints each step below the one that caused it. The spans are in the order in which
// they began.
func writeTree(out io.Writer, spans []zipkin.Span, nameOf func(zipkin.Span) string) error {
	known := make(map[string]bool, len(spans))
	for _, s := range spans {
		known[s.ID] = true
	}
	if _, err := fmt.Fprintf(out, "Trace %s, %s\n%8s  %8s\n", printable.Line(spans[0].TraceID), begin(spans).Local().Format(time.DateTime), "BEGIN", "DURATION"); err != nil {
		return err
	}
	written := make([]bool, len(spans)) // a wrong client can make a circle
	var below func(parent string, indent string) error
	below = func(parent, indent string) error {
		for i, s := range spans {
			isRoot := s.ParentID == "" || !known[s.ParentID] || s.ParentID == s.ID
			if written[i] || parent == "" && !isRoot || parent != "" && (isRoot || s.ParentID != parent) {
				continue
			}
			written[i] = true
			failed := ""
			if message, ok := s.Tags[zipkin.ErrorTag]; ok {
				failed = "  error: " + message
			}
			usage, said := describeCall(s)
			lines := []string{fmt.Sprintf("%8s  %8s  %s%s  %s%s", "+"+duration(s.Timestamp-spans[0].Timestamp), duration(s.Duration), indent, s.Service(), nameOf(s), usage+failed)}
			for _, text := range said {
				lines = append(lines, fmt.Sprintf("%20s%s  | %s", "", indent, text))
			}
			for _, line := range lines {
				if _, err := fmt.Fprintln(out, printable.Line(line)); err != nil {
					return err
				}
			}
			if err := below(s.ID, indent+"  "); err != nil {
				return err
			}
		}
		return nil
	}
	return below("", "")
}
