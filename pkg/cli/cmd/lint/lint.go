// Package lint implements "dapr lint".
package lint

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/lint"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type lintOptions struct {
	*cmdutil.Factory

	paths      []string
	output     string
	strict     bool
	kubernetes bool
}

// NewCmdLint returns the command "dapr lint".
func NewCmdLint(f *cmdutil.Factory) *cobra.Command {
	opts := &lintOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "lint [PATH]...",
		Short: "Find mistakes in resource files and run files",
		Long: `Check resource files, such as components, and run files, such as dapr.yaml. A PATH is a
file, or a directory with its subdirectories. The default is the current directory. The
command needs no running app, no runtime and no network.

With a run file, it also checks the resources and the Configurations of its apps.

It finds unknown fields, types and settings, and says which ones you may have meant. It
also finds settings that are missing, two resources with the same name, scopes that match
no app of a run file, and secrets, policies and middleware that do not exist. Only the
sidecar checks the conditions of subscriptions and circuit breakers, and the names of APIs
in a Configuration.

It checks the values of settings with the sidecar's own code, which stops before it
connects or creates a file. This leaves out values from secrets and variables, and the
drivers that check their settings only while they connect.

It warns of files and directories that a component needs and would not find. A relative
path is resolved against the directory of each app of a run file, against that of an
isolated run file itself, or else against the current directory.

For a component that is meant for a cluster, it warns instead if the data would stay in a
pod. That applies to all files with --kubernetes, and otherwise to those beside a workload
that requests a sidecar, in a Kustomization, or in a chart's templates, unless a run file
loads them. Include the workloads in the paths, because they show the volumes.

For each environment of a project, it reports what "dapr deploy -e" would refuse before it
contacts the cluster.

Each line of the output names the file and the line, so that editors can open it. The
exit code is 1 when there are errors. Warnings do not change it, unless --strict makes
them errors.`,
		Example: `  dapr lint
  dapr lint resources/ dapr.yaml

  # Check the resources for a cluster
  dapr lint --kubernetes deploy/

  # Print the mistakes as JSON, for a script
  dapr lint --output json`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.paths = args
			if len(args) == 0 {
				opts.paths = []string{"."}
			}
			return lintRun(cmd.Context(), opts)
		},
	}
	cmd.Flags().BoolVar(&opts.strict, "strict", false, "Treat every warning as an error")
	cmd.Flags().BoolVarP(&opts.kubernetes, "kubernetes", "k", false, "Check the resources for use in Kubernetes, without contacting a cluster")
	cmdutil.CommandLineOnly(cmd.Flags(), "kubernetes") // the variable chooses where apps run, not what files are for
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

// mistake is part of the command's output. The JSON names are a contract with the tools that
// read it.
type mistake struct {
	File string `json:"file"`
	// Line is 0 if the mistake concerns the whole file.
	Line int `json:"line"`
	// Severity is "error" or "warning".
	Severity string `json:"severity"`
	Kind     string `json:"kind,omitempty"`
	Name     string `json:"name,omitempty"`
	Field    string `json:"field,omitempty"`
	Message  string `json:"message"`
}

func lintRun(ctx context.Context, opts *lintOptions) error {
	home, _ := opts.Env.Home() // without a home, "~/" in a run file is a mistake
	check := lint.Check
	if opts.kubernetes && opts.Environment == nil { // A deployment replaces the local stores of a project.
		check = lint.CheckForCluster
	}
	result, err := check(opts.Env, opts.paths, home)
	if err != nil {
		return err
	}
	if err := opts.checkValues(ctx, result); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "%v", err)
	}
	opts.checkEnvironments(ctx, result)
	mistakes, errors, warnings := make([]mistake, len(result.Mistakes)), 0, 0
	for i, m := range result.Mistakes {
		mistakes[i] = mistake{File: m.File, Line: m.Line, Severity: "error", Kind: m.Kind, Name: m.Name, Field: m.Field, Message: m.Message}
		if m.Harmless && m.Meant == "" && !opts.strict {
			mistakes[i].Severity = "warning"
			warnings++
		} else {
			errors++
		}
	}
	switch {
	case opts.output != "":
		err = cmdutil.WriteData(opts.IOStreams.Out, opts.output, mistakes)
	case result.Files == 0 && len(mistakes) == 0:
		return fmt.Errorf("no resource file and no run file in %s", strings.Join(opts.paths, ", "))
	default:
		for _, m := range mistakes {
			fmt.Fprintln(opts.IOStreams.Out, m)
		}
		opts.summary(result.Files, errors, warnings)
	}
	if err == nil && errors > 0 {
		return cmdutil.ErrSilent
	}
	return err
}

func (opts *lintOptions) checkValues(ctx context.Context, result *lint.Result) error {
	source, err := opts.Programs()
	if err != nil {
		return err
	}
	l, _ := opts.Layout() // only a dapr without programs looks there
	return lint.AddRejectedValues(ctx, result, l, source)
}

// String returns "file:line: severity: field: message".
func (m mistake) String() string {
	place, field := m.File, m.Field
	if m.Line > 0 {
		place += ":" + strconv.Itoa(m.Line)
	}
	if field != "" {
		field += ": "
	}
	return printable.Line(fmt.Sprintf("%s: %s: %s%s", place, m.Severity, field, m.Message))
}

func (opts *lintOptions) summary(files, errors, warnings int) {
	found := fmt.Sprintf("%s and %s in %s", quantity.Count(errors, "error"), quantity.Count(warnings, "warning"), quantity.Count(files, "file"))
	switch {
	case errors > 0:
		opts.Status.Failure("%s", found)
	case warnings > 0:
		opts.Status.Warning("%s", found)
	default:
		opts.Status.Success("No mistakes in %s", quantity.Count(files, "file"))
	}
}
