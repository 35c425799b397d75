// Package doctor implements "dapr doctor".
package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type doctorOptions struct {
	*cmdutil.Factory

	production bool
	fix        bool
	noWait     bool
	namespace  string
	output     string
}

// NewCmdDoctor returns the command "dapr doctor".
func NewCmdDoctor(f *cmdutil.Factory) *cobra.Command {
	opts := &doctorOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Find problems and say how to fix them",
		Long: `Check the runtime on this machine: its directory, programs, resources and ports,
leftovers of killed programs, and the system's clock, disk and network. No data
leaves the machine.

With --kubernetes, check a cluster: the services of the control plane, versions,
certificates, CustomResourceDefinitions, whether pods get their sidecars, and the
secrets and stores that components use. If you may not see the whole cluster,
check your namespace. --namespace leaves out the apps of all other namespaces.

With --sidecars, check that each address has a sidecar, such as one in a container.

In all modes, the command also lists what needs attention in the running apps, as the
dashboard does: work that keeps failing, stopped backlogs, and lost or unconsumed events.
These findings are warnings, unless every call fails or a component's server is down.

With --production, also warn where the cluster departs from the production guide:
replicas and their nodes, memory requests, mTLS, NetworkPolicies, monitoring and
the scheduler's backup.

Each finding names the problem, its effect and a fix. With --fix, the command
makes the fixes that cannot lose data, and checks again. Without it, nothing is
changed.

The exit code is 1 when there are errors, such as an app without a ready replica
or in a crash loop. Otherwise it is 2 if a check has timed out or failed. Other warnings
do not change it. The last line names what could not be checked.

The command waits for apps that start or restart: 30 seconds, up to two minutes for a
build, or about a minute in a cluster. There it reads each pod's API token from its
Secret if you may, and otherwise uses DAPR_API_TOKEN.`,
		Example: `  dapr doctor
  dapr doctor --fix

  # Check the current Kubernetes cluster
  dapr doctor --kubernetes
  dapr doctor --kubernetes --production

  # Print the findings as JSON, for a script
  dapr doctor --output json`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return doctorRun(cmd.Context(), opts)
		},
	}
	cmdutil.KubernetesFlag(cmd.Flags(), f, "Check the current Kubernetes cluster")
	cmd.Flags().BoolVar(&opts.production, "production", false, "With -k: also check the cluster against the production guide")
	cmd.Flags().BoolVar(&opts.fix, "fix", false, "Make the fixes that cannot lose data, and check again")
	cmd.Flags().BoolVar(&opts.noWait, "no-wait", false, "Report apps that are starting as not checked, instead of waiting for them")
	cmd.Flags().StringVarP(&opts.namespace, "namespace", "n", "", "With -k: check only the apps of this namespace (default: all that you may see)")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml", "table")
	return cmd
}

// report is the command's output. The JSON names are a contract with the tools that
// read it.
type report struct {
	// Scope is "machine", "cluster" or "sidecars".
	Scope    string           `json:"scope"`
	Findings []doctor.Finding `json:"findings"`
	// Repaired lists the fixes of --fix. They were made before the findings.
	Repaired []doctor.Repaired `json:"repaired"`
	Summary  doctor.Summary    `json:"summary"`
}

func doctorRun(ctx context.Context, opts *doctorOptions) error {
	ctx = symptom.MarkIntrospection(ctx)
	scope, examine, err := opts.target()
	if err != nil {
		return err
	}
	r := report{Scope: scope, Findings: examine(ctx), Repaired: []doctor.Repaired{}}
	if opts.fix {
		if r.Repaired = doctor.Repair(ctx, r.Findings); len(r.Repaired) > 0 {
			r.Findings = examine(ctx)
		} else {
			r.Repaired = []doctor.Repaired{}
		}
	}
	ofApps := opts.attention(ctx)
	if apps := startingApps(ofApps); len(apps) > 0 && !opts.noWait {
		opts.announceWait(strings.Join(apps, ", "))
		ofApps = awaitStarts(ctx, opts.attention)
		r.Findings = examine(ctx)
	}
	r.Findings = append(r.Findings, ofApps...)
	if err := ctx.Err(); err != nil {
		return err // an incomplete report would look like a complete one
	}
	for i := range r.Findings {
		r.Findings[i].Fix = opts.Status.Rewritten(r.Findings[i].Fix)
	}
	r.Summary = doctor.Summarize(r.Findings)
	if err := opts.show(r); err != nil {
		return err
	}
	return r.exit()
}

// exitInconclusive is the exit code without errors if a check has got no answer.
const exitInconclusive = 2

// exit returns the error that sets the exit code. What the user may not see, or has not waited for, is only an info.
func (r report) exit() error {
	isInconclusive := func(f doctor.Finding) bool { return f.NotChecked != "" && f.Level == doctor.Warning }
	switch {
	case r.Summary.Errors > 0:
		return cmdutil.ErrSilent
	case slices.ContainsFunc(r.Findings, isInconclusive):
		return &cmdutil.ExitError{Code: exitInconclusive}
	}
	return nil
}

// target returns the scope to check and the function that checks it.
func (opts *doctorOptions) target() (scope string, examine func(context.Context) []doctor.Finding, err error) {
	if opts.Kubernetes {
		return "cluster", opts.examineCluster(), nil
	}
	if opts.production {
		return "", nil, cmdutil.FlagErrorf("--production checks a cluster: add --kubernetes")
	}
	if opts.Addresses != nil {
		return "sidecars", source.AtAddresses(opts.Addresses, "").Examine, nil
	}
	l, err := opts.Layout()
	if err != nil {
		return "", nil, err
	}
	programs, err := opts.Programs()
	if err != nil {
		return "", nil, err
	}
	return "machine", doctor.ThisMachine(l, programs, opts.Env, opts.Env.Get, opts.Now).Examine, nil
}

// examineCluster returns the function that checks the cluster. Without a usable
// kubeconfig the problem is a finding, so that it appears in JSON output too.
func (opts *doctorOptions) examineCluster() func(context.Context) []doctor.Finding {
	client, err := opts.Cluster()
	if err != nil {
		return func(context.Context) []doctor.Finding { return []doctor.Finding{doctor.Unreachable(err)} }
	}
	cluster := &doctor.Cluster{
		Client: client, ControlPlane: installer.New(client), Version: version.Version(), Now: opts.Now,
		Namespace: opts.namespace, Token: opts.Env.Get("DAPR_API_TOKEN"), Production: opts.production,
	}
	if !opts.noWait {
		cluster.OnWait = opts.announceWait
	}
	return cluster.Examine
}

func (opts *doctorOptions) announceWait(apps string) {
	if opts.output == "" {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "Waiting for the start of %s", apps)
	}
}

func (opts *doctorOptions) show(r report) error {
	switch opts.output {
	case "json", "yaml":
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, r)
	case "table":
		t := cmdutil.Table{Headers: []string{"CHECK", "LEVEL", "FOUND", "FIX"}}
		for _, f := range r.Findings {
			t.Rows = append(t.Rows, []string{f.Check, string(f.Level), f.Found, f.Fix})
		}
		return t.Write(opts.IOStreams.Out)
	}
	for _, done := range r.Repaired {
		if done.Error != "" {
			opts.line(cmdutil.Failure, "%s: the fix failed: %s", done.Check, opts.joined(done.Error))
			continue
		}
		opts.line(cmdutil.Success, "%s: %s", done.Check, done.Done)
	}
	for _, f := range r.Findings {
		opts.line(kinds[f.Level], "%s: %s%s%s%s", f.Check, opts.joined(f.Found), opts.more("", f.Why), opts.quoted(f.Lines), opts.more("fix: ", f.Fix))
	}
	opts.line(verdict(r.Summary), "%s%s", sentence(r.Summary, opts.fix), notChecked(r.Findings))
	return nil
}

// kinds maps the level of a finding to the kind of its status line.
var kinds = map[doctor.Level]cmdutil.Status{
	doctor.OK: cmdutil.Success, doctor.Info: cmdutil.Info, doctor.Warning: cmdutil.Warning, doctor.Error: cmdutil.Failure,
}

// line prints a status line. Failures go to the output stream too, so that a file
// gets the whole report.
func (opts *doctorOptions) line(kind cmdutil.Status, format string, args ...any) {
	opts.Status.Linef(opts.IOStreams.Out, kind, format, args...)
}

// joined returns the lines of an error, such as the refusal of a webhook, as one. JSON keeps them.
func (opts *doctorOptions) joined(text string) string {
	if opts.LogAsJSON || !strings.Contains(text, "\n") {
		return text
	}
	return strings.Join(strings.Fields(text), " ")
}

// more returns text that continues a status line: below it, or in the same line when
// status lines are JSON.
func (opts *doctorOptions) more(label, text string) printable.Lines {
	switch {
	case text == "":
		return ""
	case opts.LogAsJSON:
		return printable.Lines("; " + label + text)
	}
	return printable.Lines("\n      " + label + printable.Line(text))
}

// quoted returns the lines of an app's log, which continue a status line.
func (opts *doctorOptions) quoted(lines []string) (text printable.Lines) {
	for _, line := range lines {
		text += opts.more("| ", strings.ReplaceAll(line, "\t", "    "))
	}
	return text
}

func verdict(s doctor.Summary) cmdutil.Status {
	switch {
	case s.Errors > 0:
		return cmdutil.Failure
	case s.Warnings > 0, s.NotChecked > 0:
		return cmdutil.Warning
	}
	return cmdutil.Success
}

func sentence(s doctor.Summary, fixed bool) string {
	if s.Errors+s.Warnings+s.NotChecked == 0 {
		return "No problems found"
	}
	if s.Errors+s.Warnings == 0 {
		return "The result is incomplete"
	}
	text := fmt.Sprintf("%s, %s", number(s.Errors, "error"), number(s.Warnings, "warning"))
	if s.Fixable > 0 && !fixed {
		text += fmt.Sprintf("; --fix can fix %d of them", s.Fixable)
	}
	return text
}

// maxNotChecked is the number of names in the last line.
const maxNotChecked = 25

// notChecked returns the end of the last line, or "" if everything was checked.
func notChecked(findings []doctor.Finding) string {
	var names []string
	for _, f := range findings {
		if f.NotChecked != "" && !slices.Contains(names, f.NotChecked) {
			names = append(names, f.NotChecked)
		}
	}
	if len(names) == 0 {
		return ""
	}
	if more := len(names) - maxNotChecked; more > 0 {
		names = append(names[:maxNotChecked], fmt.Sprintf("and %d more", more))
	}
	return "; not checked: " + strings.Join(names, ", ")
}

func number(n int, noun string) string {
	if n == 0 {
		return "no " + noun + "s"
	}
	return quantity.Count(n, noun)
}
