// Package upgrade implements "dapr upgrade".
package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// startTime is how long an upgrade that changes nothing waits for services that are not ready.
const startTime = 30 * time.Second

type upgradeOptions struct {
	*cmdutil.Factory

	dryRun     bool
	force      bool
	namespace  string
	timeout    int // seconds
	version    string
	registry   string
	variant    string
	fromFiles  helm.Values
	set, unset []string
	ha         *bool // nil keeps the setting
}

// NewCmdUpgrade returns the command "dapr upgrade".
func NewCmdUpgrade(f *cmdutil.Factory) *cobra.Command {
	opts := &upgradeOptions{Factory: f}
	var ha bool
	var files []string
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Upgrade or reconfigure the control plane of a Kubernetes cluster",
		Long: `Upgrade the control plane of a Kubernetes cluster to the version of this program.

The command first prints a plan: the images, CustomResourceDefinitions and objects
that change, each pause, and what a rollback cannot restore. The control plane keeps its
settings and its certificate authority. No app restarts, but without high availability,
actors, workflows and jobs pause while placement and the scheduler restart. If the new
control plane is not ready in time, the command restores the old one and fails.

If the image changes, the command first tries it in short-lived pods, also with --dry-run.
It changes nothing if the pods of the control plane or of an app would not start.

If you set or clear dapr_scheduler.postgresql.secretName, the command checks the database,
and moves the scheduler's jobs there or back to etcd. If it is interrupted, repeat it.

To upgrade the runtime on this machine, use "dapr init".`,
		Example: `  # Show the plan
  dapr upgrade --kubernetes --dry-run

  dapr upgrade --kubernetes

  # Change a setting
  dapr upgrade --kubernetes --set global.logAsJson=true`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.check(); err != nil {
				return err
			}
			if cmd.Flags().Changed("enable-ha") {
				opts.ha = &ha
			}
			var err error
			if opts.fromFiles, err = chartflags.ReadFiles(files); err != nil {
				return err
			}
			return upgradeRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	cmdutil.KubernetesFlag(flags, f, "Upgrade the control plane of a Kubernetes cluster (required)")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "Print the plan, and change nothing")
	flags.BoolVar(&opts.force, "force", false, "Upgrade without testing the new image or the scheduler's database")
	cmdutil.CommandLineOnly(flags, "force")
	flags.StringVarP(&opts.namespace, "namespace", "n", "", "Namespace of the control plane (default: found automatically)")
	flags.IntVar(&opts.timeout, "timeout", 300, "Timeout of the upgrade in seconds; a rollback gets the same time again")
	flags.StringVar(&opts.version, "runtime-version", "latest", "Version to upgrade to; only the version of this program is possible")
	flags.BoolVar(&ha, "enable-ha", false, "Run three pods of each service (default: as before)")
	flags.StringArrayVar(&files, "values", nil, "YAML file with values for the Helm chart; other flags override it, and values that it lacks stay as before (repeatable)")
	cmdutil.CommandLineOnly(flags, "values")
	flags.StringArrayVar(&opts.set, "set", nil, "Value for the Helm chart, as name=value (repeatable)")
	flags.StringArrayVar(&opts.unset, "unset", nil, "Name of a value that was set earlier, and that returns to the chart's default (repeatable)")
	cmdutil.CommandLineOnly(flags, "unset")
	cmdutil.RegistryFlag(flags, &opts.registry, "as before")
	cmdutil.VariantFlag(flags, &opts.variant)
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func (opts *upgradeOptions) check() error {
	if !opts.Kubernetes {
		return cmdutil.FlagErrorf("--kubernetes (-k) is required; to upgrade the runtime on this machine, use \"dapr init\"")
	}
	if err := cmdutil.CheckVersion(opts.version, version.Version()); err != nil {
		return err
	}
	if err := cmdutil.CheckVariant(opts.variant); err != nil {
		return err
	}
	return cmdutil.CheckTimeout(opts.timeout)
}

func upgradeRun(ctx context.Context, opts *upgradeOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	controlPlane := installer.New(cluster)
	done := opts.Status.Spin("Planning the upgrade of " + controlPlane.Cluster.String())
	plan, err := controlPlane.PlanUpgrade(ctx, installer.UpgradeOptions{
		Namespace: opts.namespace,
		Change:    opts.change,
		Unset:     opts.unset,
		Timeout:   time.Duration(opts.timeout) * time.Second,
	})
	done(err)
	if err != nil {
		return err
	}
	if plan.Empty() {
		for _, warning := range plan.Warnings {
			opts.Status.Warning("%s", warning)
		}
		if down := notRunning(ctx, cluster, plan.Namespace); len(down) > 0 {
			return fmt.Errorf(`the namespace %s already has version %s with these settings, but not all of it works: %s; see "dapr doctor -k"`,
				plan.Namespace, plan.To, strings.Join(down, ", "))
		}
		opts.Status.Success("Nothing to do: the namespace %s already has version %s with these settings", plan.Namespace, plan.To)
		return nil
	}
	show(opts.Status, plan)
	if len(plan.Images) > 0 && !opts.force {
		if err := opts.try(ctx, controlPlane, plan); err != nil {
			return err
		}
	}
	if !opts.force {
		if err := controlPlane.TryDatabase(ctx, plan, opts.Status); err != nil {
			return err
		}
	}
	if opts.dryRun {
		return nil
	}
	if err := controlPlane.Upgrade(ctx, plan, opts.Status); err != nil {
		return err
	}
	opts.Status.Success("Success! The control plane in the namespace %s now has version %s. To check it: dapr status -k", plan.Namespace, plan.To)
	opts.WarnOfExpiry(ctx, "", controlPlane.Cluster)
	return nil
}

// try fails if pods would not start. What cannot be tried stops no upgrade, because that restarts no app.
func (opts *upgradeOptions) try(ctx context.Context, controlPlane *installer.ControlPlane, plan *installer.UpgradePlan) error {
	done := opts.Status.Spin("Trying the new image")
	trial, err := controlPlane.TryUpgrade(ctx, plan, opts.Status)
	if trial.ControlPlane != "" {
		trial.Failed = append(trial.Failed, trial.ControlPlane)
	}
	if err != nil {
		done(err)
		return err
	}
	if len(trial.Failed) > 0 {
		err = fmt.Errorf("nothing was changed: solve the %s above, or go on in spite of that with --force", quantity.Count(len(trial.Failed), "problem"))
	}
	done(err)
	for _, warning := range slices.Concat(trial.Warnings, trial.Unproven) {
		opts.Status.Warning("%s", warning)
	}
	for _, failure := range trial.Failed {
		opts.Status.Failure("%s", failure)
	}
	return err
}

// notRunning returns the services of a control plane that are down, each with its status. Those that are starting get
// some time. It returns none if the user may not look.
func notRunning(ctx context.Context, cluster *kubernetes.Client, namespace string) (down []string) {
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	_ = cluster.WaitReady(starting, namespace, installation.ControlPlaneSelector, kubernetes.Progress{}) // the services say more
	services, _ := cluster.ControlPlane(ctx)
	for _, s := range services {
		if s.Namespace == namespace && !s.Healthy {
			down = append(down, fmt.Sprintf("%s is not ready (%s)", s.Name, s.Status))
		}
	}
	return down
}

// change applies the flags to the current values of the chart.
func (opts *upgradeOptions) change(v helm.Values) error {
	chartflags.Merge(v, opts.fromFiles)
	if opts.ha != nil {
		v.Put(*opts.ha, "global", "ha", "enabled")
	}
	return chartflags.Apply(v, opts.registry, opts.set)
}
