package workflow

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// The flags of this file refuse a wrong value while the command line is read. That includes an empty filter, as from
// an unset variable in a script, which would select every instance.

// parsedFlag is a flag whose values go to a function.
type parsedFlag struct {
	text  string
	parse func(string) error
}

func (f *parsedFlag) String() string { return f.text }

func (*parsedFlag) Type() string { return "string" }

func (f *parsedFlag) Set(text string) error {
	f.text = text
	return f.parse(text)
}

func defineParsed(cmd *cobra.Command, name, shorthand, usage string, parse func(string) error) {
	cmd.Flags().VarP(&parsedFlag{parse: parse}, name, shorthand, usage)
	cmdutil.CommandLineOnly(cmd.Flags(), name)
}

func dataFlag(cmd *cobra.Command, p **string, name, shorthand, usage string) {
	defineParsed(cmd, name, shorthand, usage+", as JSON; plain text is sent as a JSON string", func(text string) error {
		if text == "" {
			return nil
		}
		data, err := workflows.ParseData(text)
		if errors.As(err, new(*json.SyntaxError)) {
			return fmt.Errorf("%w; check that the shell keeps its quotes", err)
		}
		*p = &data
		return err
	})
}

func (opts *options) ageFlag(cmd *cobra.Command, p *time.Time, name, shorthand, usage string) {
	opts.timeFlag(cmd, p, name, shorthand, usage, workflows.ParseAge)
}

func statusFlag(cmd *cobra.Command, p *[]string, name, shorthand, usage string) {
	known := workflowapi.Statuses()
	defineParsed(cmd, name, shorthand, usage, func(text string) error {
		statuses := spelling.List(strings.ToUpper(text))
		unknown := func(status string) bool { return !slices.Contains(known, status) }
		if len(statuses) == 0 || slices.ContainsFunc(statuses, unknown) {
			return fmt.Errorf("use one or more of %s", strings.Join(known, ", "))
		}
		*p = append(*p, statuses...)
		return nil
	})
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(known, cobra.ShellCompDirectiveNoFileComp)) // fails only for an undefined flag
}

func textFlag(cmd *cobra.Command, p *string, name, shorthand, usage, what string) {
	defineParsed(cmd, name, shorthand, usage, func(text string) error {
		if *p = text; text == "" {
			return errors.New("give " + what)
		}
		return nil
	})
}

func (opts *options) filterFlags(cmd *cobra.Command, q *workflowapi.Query) {
	textFlag(cmd, &q.Name, "filter-name", "w", "Only instances of the workflow with this name", "the name of a workflow")
	textFlag(cmd, &q.Key, "filter-key", "", "Only instances with this key, such as a tenant", "the key of some instances")
	textFlag(cmd, &q.IDPrefix, "filter-id-prefix", "", "Only instances whose ID begins with this text", "the beginning of an instance ID")
	statusFlag(cmd, &q.Statuses, "filter-status", "s", "Only instances with one of these statuses, such as FAILED,STALLED")
	opts.ageFlag(cmd, &q.CreatedAfter, "filter-max-age", "m", "Only instances created within this duration, such as 90m or 7d, or after this time")
	opts.ageFlag(cmd, &q.CreatedBefore, "filter-min-age", "", "Only instances older than this duration, or created before this time")
}

func errorFlag(cmd *cobra.Command, p *string) {
	textFlag(cmd, p, "filter-error", "", "Only instances whose error contains this text, or is in the dashboard's group with this ID", "a part of an error")
}

// databaseFlags defines the flags with which Dapr's command reads the state store, and more that have no effect.
func (opts *options) databaseFlags(cmd *cobra.Command, more ...cmdutil.IgnoredFlag) {
	const why = "the sidecar reads the state store"
	ignored := []cmdutil.IgnoredFlag{{Name: "connection-string", Why: why}, {Name: "table-name", Why: why}}
	for _, f := range ignored {
		cmd.Flags().StringP(f.Name, f.Name[:1], "", "Accepted without effect: "+f.Why)
	}
	cmdutil.DefineIgnored(cmd.Flags(), more)
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		for _, note := range cmdutil.IgnoredNotes(cmd.Flags(), append(ignored, more...)) {
			opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Info, note)
		}
	}
}
