// Package upgrade implements "dapr upgrade".
package upgrade

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil/kube"
	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/version"
)

type upgradeOptions struct {
	*cmdutil.Factory

	kubernetes bool
	dryRun     bool
	namespace  string
	timeout    int // seconds
	version    string
	registry   string
	variant    string
	set        []string
}

// NewCmdUpgrade returns the command "dapr upgrade".
func NewCmdUpgrade(f *cmdutil.Factory) *cobra.Command {
	opts := &upgradeOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Upgrade the control plane of a Kubernetes cluster",
		Long: `Upgrade the control plane of a Kubernetes cluster to the version of this program.

The command first prints a plan: the images, CustomResourceDefinitions and objects
that change, and what a rollback cannot restore. The control plane keeps its settings
and its certificate authority, and running sidecars keep working. If the new control
plane is not ready in time, the command restores the old one and fails.

To upgrade the runtime on this machine, use "dapr init".`,
		Example: `  # Show the plan
  dapr upgrade --kubernetes --dry-run

  dapr upgrade --kubernetes

  # Change a setting
  dapr upgrade --kubernetes --set global.ha.enabled=true`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.check(); err != nil {
				return err
			}
			return upgradeRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&opts.kubernetes, "kubernetes", "k", false, "Upgrade the control plane of a Kubernetes cluster (required)")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "Print the plan, and change nothing")
	flags.StringVarP(&opts.namespace, "namespace", "n", "", "Namespace of the control plane (default: found automatically)")
	flags.IntVar(&opts.timeout, "timeout", 300, "Time limit of the upgrade in seconds; a rollback gets the same time again")
	flags.StringVar(&opts.version, "runtime-version", "latest", "Version to upgrade to; only the version of this program is possible")
	flags.StringArrayVar(&opts.set, "set", nil, "Value for the Helm chart, as name=value (repeatable)")
	cmdutil.RegistryFlag(flags, &opts.registry)
	cmdutil.VariantFlag(flags, &opts.variant)
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func (opts *upgradeOptions) check() error {
	if !opts.kubernetes {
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
	cluster, err := kube.Connect(opts.Factory)
	if err != nil {
		return err
	}
	controlPlane := installer.New(cluster)
	done := opts.Status.Spin("Planning the upgrade of " + controlPlane.Cluster.String())
	plan, err := controlPlane.PlanUpgrade(ctx, installer.UpgradeOptions{
		Namespace: opts.namespace,
		Change:    opts.change,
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
		opts.Status.Success("Nothing to do: the namespace %s already has version %s with these settings", plan.Namespace, plan.To)
		return nil
	}
	show(opts.Status, plan)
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

// change applies the flags to the current values of the chart.
func (opts *upgradeOptions) change(v helm.Values) error {
	if opts.registry != "" {
		registry, err := cmdutil.Registry(opts.registry)
		if err != nil {
			return err
		}
		v.Put(registry, "global", "registry")
	}
	for _, expression := range opts.set {
		if err := v.Set(expression); err != nil {
			return cmdutil.FlagErrorf("--set: %w", err)
		}
	}
	return nil
}
