// Package version implements "dapr version". It also has "dapr build-info".
package version

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

type versionOptions struct {
	*cmdutil.Factory

	output string
}

// NewCmdVersion returns the command "dapr version".
func NewCmdVersion(f *cmdutil.Factory) *cobra.Command {
	opts := &versionOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the versions of the CLI and of the runtime",
		Long: `Print the versions of the CLI and of the runtime on this machine. The runtime has the
version "n/a" until it is installed.

If your kubeconfig has a current cluster, the command also warns when the control plane
there has a version that this CLI does not support. Releases work together if their
minor versions differ by at most one. The check takes at most one second, and prints
nothing if the cluster does not respond.

With --kubernetes, print the version of the control plane too.`,
		Example: `  dapr version
  dapr version --output json

  # Include the control plane in the current Kubernetes cluster
  dapr version --kubernetes`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return versionRun(cmd.Context(), opts)
		},
	}
	cmdutil.KubernetesFlag(cmd.Flags(), f, "Include the control plane in the current Kubernetes cluster")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.OutputFlag(cmd, &opts.output, "", "json")
	return cmd
}

func versionRun(ctx context.Context, opts *versionOptions) error {
	l, err := opts.Layout()
	if err != nil && !errors.Is(err, cmdutil.ErrNoHome) { // without a home directory the CLI still has a version
		return err
	}
	skew := func() string { return "" }
	if !opts.Kubernetes {
		skew = opts.checkSkew(ctx)
	}
	v := versions{CLI: version.Version(), Runtime: install.RuntimeVersion(ctx, l, opts.Env)}
	warning := ""
	if opts.Kubernetes {
		if v.ControlPlane, warning, err = opts.controlPlane(ctx); err != nil {
			return err
		}
	}
	if err := opts.show(v); err != nil {
		return err
	}
	if warning != "" && opts.output == "" {
		opts.Status.Warning("%s", warning)
	}
	if text := skew(); text != "" {
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Warning, text)
	}
	return nil
}

func (opts *versionOptions) show(v versions) error {
	if opts.output == "json" {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, v.asJSON())
	}
	// Existing scripts parse these lines, and expect the space after the first.
	fmt.Fprintf(opts.IOStreams.Out, "CLI version: %s \nRuntime version: %s\n", v.CLI, v.Runtime)
	if opts.Kubernetes {
		fmt.Fprintf(opts.IOStreams.Out, "Control plane version: %s\n", v.ControlPlane)
	}
	return nil
}

// skewTimeout is the time limit of checkSkew.
const skewTimeout = time.Second

// checkSkew starts to compare the version of the control plane with the CLI's. The
// returned function waits for the result: a warning, or "" if the versions fit or the
// cluster does not respond.
func (opts *versionOptions) checkSkew(ctx context.Context) (skew func() string) {
	cluster, err := opts.Cluster()
	if err != nil || !cluster.NeedsNoLogin() {
		return func() string { return "" }
	}
	ctx, cancel := context.WithTimeout(kubernetes.WithWarnings(ctx, func(string) {}), skewTimeout)
	response := make(chan string, 1)
	go func() {
		services, err := cluster.ControlPlane(ctx)
		if err != nil {
			services = nil // the user did not ask about a cluster
		}
		response <- kubernetes.SkewWarning(services, version.Version())
	}()
	return func() string {
		defer cancel()
		// DNS lookups may ignore the context.
		select {
		case text := <-response:
			return text
		case <-ctx.Done():
			return ""
		}
	}
}

// versions is the command's output.
type versions struct{ CLI, Runtime, ControlPlane string }

// controlPlane returns the version of the control plane, "n/a" if there is none, or "unknown" if the user
// may not see it, and a warning if the CLI does not support it.
func (opts *versionOptions) controlPlane(ctx context.Context) (found, warning string, err error) {
	cluster, err := opts.Cluster()
	if err != nil {
		return "", "", err
	}
	services, err := cluster.ControlPlane(ctx)
	if tenant.Forbidden(err) {
		return "unknown", "", opts.tellSidecars(ctx, cluster)
	}
	if err != nil {
		return "", "", err
	}
	if len(services) == 0 {
		return "n/a", "", nil
	}
	return strings.Join(kubernetes.Versions(services), ", "), kubernetes.SkewWarning(services, version.Version()), nil
}

// tellSidecars prints what the admin of one namespace can know in place of the control plane's version.
func (opts *versionOptions) tellSidecars(ctx context.Context, cluster *kubernetes.Client) error {
	sidecars, err := tenant.Sidecars(ctx, cluster, cluster.Namespace(), opts.Env.Get("DAPR_API_TOKEN"))
	if err != nil && !tenant.Forbidden(err) {
		return err
	}
	var found []string
	for _, s := range sidecars {
		if s.Version != "" {
			found = append(found, s.Version)
		}
	}
	slices.Sort(found)
	opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "You may not see the control plane. Versions of the sidecars in the namespace %s: %s",
		cluster.Namespace(), cmp.Or(strings.Join(slices.Compact(found), ", "), "none could be asked"))
	return nil
}
