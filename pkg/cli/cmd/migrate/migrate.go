// Package migrate implements "dapr migrate".
package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/cli/installer/migration"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type options struct {
	*cmdutil.Factory
	migration migration.Options

	dryRun, undo, yes bool
	timeout           int // seconds
	registry          string
	set               []string
}

// NewCmdMigrate returns the command "dapr migrate".
func NewCmdMigrate(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Move a Kubernetes cluster from Dapr to Hyperdapr",
		Long: `Move a running Kubernetes cluster from Dapr to Hyperdapr.

The command first checks resources, chart values and annotations, and uses short-lived
pods to test whether each app would start with the new sidecar. It prints a plan with each
app's expected pause and the defaults that change. It then saves a backup, replaces the
control plane, carries jobs and reminders over, restarts the apps, and recovers their
workflows. The certificate authority and Dapr's volumes stay.

If the command fails or is killed, run it again. Until the command has given the apps
access to the new scheduler, --undo rolls back to Dapr. At any time, --undo --dry-run
lists what you use that Dapr does not support: fields of resources, delayed events, and
jobs that start workflows.`,
		Example: `  # Show the plan
  dapr migrate --kubernetes --dry-run

  dapr migrate --kubernetes --image-registry registry.example.com/team`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.check(); err != nil {
				return err
			}
			return opts.run(cmd.Context())
		},
	}
	flags, o := cmd.Flags(), &opts.migration
	cmdutil.KubernetesFlag(flags, f, "Move a Kubernetes cluster (required)")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "Check and print the plan, and change nothing")
	flags.BoolVar(&opts.undo, "undo", false, "Return to Dapr from a migration that is not finished")
	flags.BoolVarP(&opts.yes, "yes", "y", false, "Begin without asking")
	flags.BoolVar(&o.Force, "force", false, "Continue despite problems with resources, apps or individual jobs")
	flags.StringVarP(&o.Namespace, "namespace", "n", "", "Namespace of the control plane (default: found automatically)")
	flags.StringVar(&o.Folder, "backup-dir", "", "New directory for the backup (default: dapr-migration-TIME in this directory)")
	flags.StringVar(&o.Etcd, "etcd-endpoint", "", "HOST:PORT of your own etcd, if Dapr's scheduler uses one")
	flags.StringArrayVar(&o.Skip, "skip-app", nil, "App that gets no rolling update and is not waited for, as NAMESPACE/ID (repeatable)")
	flags.IntVar(&opts.timeout, "timeout", 300, "Timeout of each step, and of each app's restart, in seconds")
	flags.StringArrayVar(&opts.set, "set", nil, "Value for the Helm chart, as name=value; null removes a value of Dapr's installation (repeatable)")
	for _, name := range []string{"undo", "yes", "force"} {
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.RegistryFlag(flags, &opts.registry, image.DefaultRegistry)
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func (opts *options) check() (err error) {
	o := &opts.migration
	switch _, _, invalid := net.SplitHostPort(o.Etcd); {
	case !opts.Kubernetes:
		return cmdutil.FlagErrorf(`--kubernetes (-k) is required; in self-hosted mode, "dapr init" takes over Dapr's files`)
	case o.Etcd != "" && invalid != nil:
		return cmdutil.FlagErrorf("--etcd-endpoint %q is not HOST:PORT", o.Etcd)
	}
	if o.Folder != "" {
		if o.Folder, err = filepath.Abs(o.Folder); err != nil {
			return err
		}
	}
	o.Change = func(v helm.Values) error { return chartflags.Apply(v, opts.registry, opts.set) }
	if err := o.Change(helm.Values{}); err != nil {
		return err
	}
	o.Timeout = time.Duration(opts.timeout) * time.Second
	return cmdutil.CheckTimeout(opts.timeout)
}

func (opts *options) run(ctx context.Context) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	m, err := migration.Find(ctx, cluster, opts.migration, opts.Status)
	if opts.undo && opts.dryRun && (errors.Is(err, migration.ErrNoDapr) || err == nil && m.Begun()) {
		return opts.checkWayBack(ctx, cluster, m)
	}
	if errors.Is(err, migration.ErrNoDapr) {
		return fmt.Errorf(`%w in %s, and no unfinished migration; "dapr status -k" shows what runs, and "dapr init -k" installs this program`, err, cluster)
	}
	switch {
	case err != nil:
		return err
	case opts.undo && !m.Begun():
		return fmt.Errorf("there is nothing to undo: the namespace %s has Dapr, and no migration has begun", m.Namespace)
	case opts.undo:
		if err := m.Undo(ctx); err != nil {
			return err
		}
		opts.Status.Success("The namespace %s has Dapr again, with its jobs and reminders", m.Namespace)
		return nil
	case m.Begun() && opts.dryRun:
		opts.Status.Info("The migration in the namespace %s is not finished", m.Namespace)
		fmt.Fprintln(opts.IOStreams.Out, m.State())
		return nil
	case m.Begun():
		opts.Status.Info("Continuing the migration in the namespace %s", m.Namespace)
	default:
		if err := opts.begin(ctx, m, cluster.String()); err != nil || opts.dryRun {
			return err
		}
	}
	notes, err := m.Run(ctx)
	if err != nil {
		return err
	}
	for _, note := range notes {
		opts.Status.Info("%s", note)
	}
	opts.Status.Info("Dapr's volume claims stay in the namespace %s. Delete them and the backup when you no longer need a way back", m.Namespace)
	opts.Status.Success("Success! The cluster has moved from Dapr. To check it: dapr doctor -k")
	return nil
}

// checkWayBack takes the unfinished migration, or nil.
func (opts *options) checkWayBack(ctx context.Context, cluster *kubernetes.Client, m *migration.Migration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, opts.migration.Timeout)
	defer cancel()
	var losses []string
	namespace := opts.migration.Namespace
	if m != nil {
		namespace = m.Namespace
	}
	if m != nil && m.Undoable() {
		losses, err = m.Losses(ctx)
	} else {
		losses, err = migration.Losses(ctx, cluster, namespace)
	}
	for _, loss := range losses {
		opts.Status.Failure("%s", loss)
	}
	if len(losses) > 0 && err == nil {
		err = errors.New(`Dapr lacks these; see "Go back to Dapr" in the manual's page on migration`)
	}
	if err == nil {
		opts.Status.Success(`Found nothing that Dapr lacks. Check each app's workflows with "dapr workflow list --stranded -k"`)
	}
	return err
}

func (opts *options) begin(ctx context.Context, m *migration.Migration, cluster string) (err error) {
	if m.Folder == "" {
		if m.Folder, err = filepath.Abs("dapr-migration-" + opts.Now().Format("20060102-150405")); err != nil {
			return err
		}
	}
	done := opts.Status.Spin("Checking Dapr in the namespace " + m.Namespace + " of " + cluster)
	plan, err := m.Check(ctx)
	done(err)
	if err != nil {
		return err
	}
	if err := m.Try(ctx, plan); err != nil {
		return err
	}
	if err := opts.show(plan); err != nil {
		return err
	}
	if err := m.Blocked(plan); err != nil {
		return err
	}
	if opts.dryRun {
		opts.Status.Success("Nothing stands in the way, and nothing was changed")
		return nil
	}
	if err := opts.confirm(); err != nil {
		return err
	}
	return m.Begin(ctx, plan, opts.Now())
}

func (opts *options) confirm() error {
	if opts.yes {
		return nil
	}
	if !opts.IOStreams.IsStdinTTY() {
		return errors.New("nothing was changed: confirm this plan with --yes")
	}
	if yes, err := cmdutil.Confirm(opts.IOStreams.In, opts.IOStreams.Out, "Begin?"); yes || err != nil {
		return err
	}
	return errors.New("nothing was changed")
}

func (opts *options) show(p *migration.Plan) error {
	opts.Status.Info("Dapr %s has %s, %s, and %d jobs and reminders. The steps are:",
		p.From, quantity.Count(len(p.Apps), "app"), quantity.Count(p.Resources, "resource"), p.Jobs)
	for _, step := range migration.Steps() {
		fmt.Fprintf(opts.IOStreams.Out, "  - %s\n", step)
	}
	opts.Status.Info("Jobs, reminders and workflows pause for about %s, and no pod with a sidecar starts meanwhile. Actors pause for about %s",
		installer.AboutDuration(p.JobsPause), installer.AboutDuration(p.ActorsPause))
	table := cmdutil.Table{Headers: []string{"namespace", "app id", "pods", "restart", "expected pause", "because"}}
	for _, app := range p.Apps {
		pause := "none"
		if d := p.Pause(app); d > 0 {
			pause = "up to " + installer.AboutDuration(d)
		} else if app.Actors {
			pause = "only its actors"
		}
		restart := map[migration.Move]string{migration.Roll: "rolling", migration.Stop: "all pods at once", migration.Leave: "left to you"}[app.Move]
		table.Rows = append(table.Rows, []string{app.Namespace, app.ID, strconv.Itoa(app.Pods), restart, pause, app.Why})
	}
	if len(table.Rows) > 0 {
		if err := table.Write(opts.IOStreams.Out); err != nil {
			return err
		}
	}
	if len(p.Kept) > 0 {
		opts.Status.Info("These values keep Dapr's default, although a new installation has another: %s", strings.Join(p.Kept, ", "))
	}
	if len(p.Changed) > 0 {
		opts.Status.Info("These values change:")
	}
	for _, change := range p.Changed {
		fmt.Fprintf(opts.IOStreams.Out, "  - %s\n", change)
	}
	for _, warning := range p.Warnings {
		opts.Status.Warning("%s", warning)
	}
	for _, problem := range slices.Concat(p.Problems, p.Fatal) {
		opts.Status.Failure("%s", problem)
	}
	return nil
}
