// Package mtls implements "dapr mtls".
package mtls

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

type mtlsOptions struct {
	*cmdutil.Factory

	out    string
	output string
}

func newOptions(f *cmdutil.Factory) *mtlsOptions {
	return &mtlsOptions{Factory: f}
}

// NewCmdMTLS returns the command "dapr mtls" with its subcommands.
func NewCmdMTLS(f *cmdutil.Factory) *cobra.Command {
	opts := newOptions(f)
	cmd := &cobra.Command{
		Use:   "mtls",
		Short: "Show, export and replace the certificates of a cluster",
		Long: `Show whether the sidecars in a Kubernetes cluster use mutual TLS: they authenticate
each other with certificates from the control plane, and encrypt their calls.`,
		Example: `  dapr mtls --kubernetes
  dapr mtls expiry
  dapr mtls renew-certificate --kubernetes`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := needsCluster(opts.Kubernetes); err != nil {
				return err
			}
			return mtlsRun(cmd.Context(), opts)
		},
	}
	cmdutil.KubernetesFlag(cmd.Flags(), f, "Use the current Kubernetes cluster (required)")
	cmdutil.TypedOutputFlag(cmd, &opts.output, "json", "yaml")
	cmdutil.ClusterFlags(cmd, f)
	cmd.AddCommand(NewCmdExport(f), NewCmdExpiry(f), NewCmdRenew(f))
	return cmd
}

func needsCluster(given bool) error {
	if given {
		return nil
	}
	return cmdutil.FlagErrorf("--kubernetes (-k) is required: mutual TLS is managed only in Kubernetes")
}

func mtlsRun(ctx context.Context, opts *mtlsOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	m, err := cluster.MTLS(ctx)
	if err != nil {
		return err
	}
	if cmdutil.IsData(opts.output) {
		defer opts.WarnOfExpiry(ctx, opts.output, cluster)
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, map[string]bool{"enabled": m.Enabled})
	}
	state := "disabled"
	if m.Enabled {
		state = "enabled"
	}
	// Existing scripts expect the space at the end of the line.
	fmt.Fprintf(opts.IOStreams.Out, "Mutual TLS is %s in your Kubernetes cluster \n", state)
	opts.WarnOfExpiry(ctx, "", cluster)
	return nil
}

// bundle returns the cluster, its mTLS settings and its certificate authority.
func (opts *mtlsOptions) bundle(ctx context.Context) (*kubernetes.Client, kubernetes.MTLS, *kubernetes.TrustBundle, error) {
	cluster, err := opts.Cluster()
	if err != nil {
		return nil, kubernetes.MTLS{}, nil, err
	}
	m, err := cluster.MTLS(ctx)
	if err != nil {
		return nil, m, nil, err
	}
	bundle, err := cluster.TrustBundle(ctx, m.Namespace)
	return cluster, m, bundle, err
}

// NewCmdExport returns the command "dapr mtls export".
func NewCmdExport(f *cmdutil.Factory) *cobra.Command {
	opts := newOptions(f)
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export the certificate authority of a cluster to files",
		Long: `Export the certificate authority of a Kubernetes cluster to the files ca.crt,
issuer.crt and issuer.key. Only you can read the files. Keep the key secret: whoever
has it can pretend to be any app in the cluster.`,
		Example: `  dapr mtls export --out ./certs`,
		Args:    cmdutil.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return exportRun(cmd.Context(), opts) },
	}
	cmd.Flags().StringVarP(&opts.out, "out", "o", ".", "Directory to write to; it is created if needed")
	_ = cmd.MarkFlagDirname("out") // fails only for an undefined flag
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func exportRun(ctx context.Context, opts *mtlsOptions) error {
	cluster, _, bundle, err := opts.bundle(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(opts.out, 0o700); err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	for _, file := range []struct {
		name string
		data []byte
	}{{authority.AnchorsKey, bundle.Anchors}, {authority.IssuerKey, bundle.Portable(opts.Now()).Issuer}, {authority.SecretKey, bundle.Key}} {
		if err := atomicfile.WriteFile(filepath.Join(opts.out, file.name), file.data, 0o600); err != nil {
			return err
		}
	}
	path, err := filepath.Abs(opts.out)
	if err != nil {
		return err
	}
	opts.Status.Success("Trust certs successfully exported to %s", path)
	opts.WarnOfExpiry(ctx, "", cluster)
	return nil
}

// NewCmdExpiry returns the command "dapr mtls expiry".
func NewCmdExpiry(f *cmdutil.Factory) *cobra.Command {
	opts := newOptions(f)
	cmd := &cobra.Command{
		Use:   "expiry",
		Short: "Show when the root certificate of a cluster expires",
		Long: `Show when the root certificate of a Kubernetes cluster expires. If the date cannot be
read, an error is printed and the exit code is still 0. For a check that fails, use
"dapr doctor --kubernetes".`,
		Example: `  dapr mtls expiry`,
		Args:    cmdutil.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return expiryRun(cmd.Context(), opts) },
	}
	cmdutil.TypedOutputFlag(cmd, &opts.output, "json", "yaml")
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func expiryRun(ctx context.Context, opts *mtlsOptions) error {
	at, err := opts.rootExpiry(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		// Existing scripts expect exit code 0 here.
		opts.Status.Failure("%v", err)
		return nil
	case cmdutil.IsData(opts.output):
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, map[string]time.Time{"expiry": at.UTC()})
	}
	fmt.Fprintf(opts.IOStreams.Out, "Root certificate expires in %d hours. Expiry date: %s\n", int(at.Sub(opts.Now()).Hours()), at.UTC())
	return nil
}

func (opts *mtlsOptions) rootExpiry(ctx context.Context) (time.Time, error) {
	_, _, bundle, err := opts.bundle(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return bundle.RootExpiry()
}
