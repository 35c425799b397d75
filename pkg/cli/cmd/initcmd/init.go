// Package initcmd implements "dapr init".
package initcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

type initOptions struct {
	*cmdutil.Factory

	slim bool
	// version is a version of the runtime, or "latest" for this program's own.
	version string
	cluster clusterOptions
	// notes name the given flags that have no effect.
	notes []string
}

// NewCmdInit returns the command "dapr init".
func NewCmdInit(f *cmdutil.Factory) *cobra.Command { return newCmd(f, initRun) }

// newCmd returns the command with a function that gets the parsed options.
func newCmd(f *cmdutil.Factory, run func(context.Context, *initOptions) error) *cobra.Command {
	opts := &initOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Install the runtime on this machine or in a Kubernetes cluster",
		Long: `Install the runtime on this machine, in the directory ~/.dapr: the programs, a state
store and a message broker that all apps share, and a configuration.

Everything comes from this program: nothing is downloaded, and no container is
started. Existing configuration, components and data are kept, so you can run init
again at any time. A newer dapr upgrades the programs.

With --kubernetes, install the control plane in a Kubernetes cluster: the
CustomResourceDefinitions, and a Helm release named "dapr". The cluster pulls one image,
REGISTRY/dapr:VERSION; a release pulls it from its own registry by digest. The command
reports an image that is missing, or that does not match the CPU architecture of the
nodes. If the installation fails, everything that it created is removed, except for the
CustomResourceDefinitions.

With --from-backup, the namespace, the values, the certificate authority and the jobs come
from a file of "dapr backup". Other flags override the file, and existing Secrets are kept.
The command waits until all pods are ready. If it fails or is killed, run it again.`,
		Example: `  # Install or upgrade on this machine
  dapr init

  # Install in another directory, without the default components
  dapr init --slim --runtime-path /opt/sandbox

  # Install in the current cluster, and wait until all pods are ready
  dapr init --kubernetes --wait

  # Run three pods of each service, with the image from your own registry
  dapr init --kubernetes --enable-ha --image-registry registry.example.com/team

  # Set values of the Helm chart
  dapr init --kubernetes --set global.logAsJson=true --set dapr_sentry.logLevel=debug

  # Install with a file of values, such as control-plane.yaml of the production sample
  dapr init --kubernetes --namespace platform --values values.yaml --wait

  # Restore a lost control plane
  dapr init --kubernetes --from-backup cluster.backup`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.checkRestore(); err != nil {
				return err
			}
			notUsed := onlySelfHosted
			if !opts.Kubernetes {
				notUsed = onlyCluster
			} else if err := opts.check(); err != nil {
				return err
			}
			opts.notes = cmdutil.IgnoredNotes(cmd.Flags(), append(notUsed, ignored...))
			return run(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	cmdutil.KubernetesFlag(flags, f, "Install in a Kubernetes cluster")
	flags.BoolVarP(&opts.slim, "slim", "s", false, "Leave out the default components")
	flags.StringVar(&opts.version, "runtime-version", "latest", "Version to install; only the version of this program is possible")
	opts.cluster.define(cmd)
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.DefineIgnored(flags, ignored)
	return cmd
}

func initRun(ctx context.Context, opts *initOptions) error {
	if opts.cluster.backup != "" {
		return restoreRun(ctx, opts)
	}
	if opts.Kubernetes {
		return clusterRun(ctx, opts)
	}
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	source, err := opts.Programs()
	if err != nil {
		return err
	}
	opts.Status.Pending("Making the jump to hyperspace...")
	for _, note := range opts.notes {
		opts.Status.Info("%s", note)
	}
	report, err := install.Init(ctx, l, source, install.InitOptions{Slim: opts.slim})
	if err != nil {
		return err
	}
	show(opts.Status, l, report)
	return nil
}

func show(p *cmdutil.Printer, l layout.Layout, r *install.InitReport) {
	p.Info("Runtime version: %s", r.Version)
	for _, path := range r.Replaced {
		p.Success("Replaced %s", path)
	}
	for _, path := range r.Created {
		p.Success("Created %s", path)
	}
	for _, path := range r.Deleted {
		p.Info("Left out %s, because it was deleted. To get it back, run dapr uninstall and dapr init", path)
	}
	switch r.Outcome {
	case install.Installed:
		for _, path := range r.Kept {
			p.Info("Kept %s", path)
		}
		p.Success("Success! The runtime is installed in %s. Try: dapr run --app-id myapp --app-port 3000 -- node app.js", l.Root)
		p.Info("To get started: https://github.com/%s/dapr/blob/main/docs/guide/getting-started.md", version.Owner)
	case install.Upgraded:
		p.Success("Success! Upgraded from %s to %s. Restart running apps to use it", r.Previous, r.Version)
	case install.Downgraded:
		p.Success("Success! Downgraded from %s to %s. Restart running apps to use it", r.Previous, r.Version)
	case install.Replaced:
		p.Success("Success! Replaced another build of version %s. Restart running apps to use it", r.Version)
	case install.Repaired:
		p.Success("Success! Completed the installation in %s", l.Root)
	case install.Unchanged:
		p.Success("Nothing to do: %s is complete and up to date", l.Root)
	}
}

const (
	embedded   = "the runtime is inside this program; nothing is downloaded"
	container  = "no container is started, and no image is pulled"
	kubernetes = "it needs --kubernetes"
	selfHosted = "it does not work with --kubernetes"
)

// ignored are flags for downloads and containers, which existing scripts use.
var ignored = []cmdutil.IgnoredFlag{
	{Name: "from-dir", Default: "", Why: embedded},
	{Name: "container-runtime", Default: "docker", Why: container},
	{Name: "network", Default: "", Why: container},
	{Name: "redis-stack", Default: false, Why: container},
	{Name: "scheduler-override-broadcast-host-port", Default: "", Why: container},
	{Name: "scheduler-placement", Default: false, Why: "in self-hosted mode, placement and the scheduler always share one process"},
	{Name: "scheduler-volume", Default: "dapr_scheduler", Why: container},
}

// onlySelfHosted flags have no effect with --kubernetes, and onlyCluster flags have none without
// it.
var (
	onlySelfHosted = []cmdutil.IgnoredFlag{{Name: "slim", Why: selfHosted}}
	onlyCluster    = []cmdutil.IgnoredFlag{
		{Name: "runtime-version", Why: embedded},
		{Name: "dev", Why: container},
		{Name: "image-registry", Why: container},
		{Name: "image-variant", Why: container},
		{Name: "ca-root-certificate", Why: kubernetes},
		{Name: "enable-ha", Why: kubernetes},
		{Name: "enable-mtls", Why: kubernetes},
		{Name: "issuer-private-key", Why: kubernetes},
		{Name: "issuer-public-certificate", Why: kubernetes},
		{Name: "namespace", Why: kubernetes},
		{Name: "set", Why: kubernetes},
		{Name: "timeout", Why: kubernetes},
		{Name: "values", Why: kubernetes},
		{Name: "wait", Why: kubernetes},
		{Name: "kubeconfig", Why: kubernetes},
		{Name: "context", Why: kubernetes},
	}
)
