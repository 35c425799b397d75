// Package buildinfo implements "dapr build-info".
package buildinfo

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
	"github.com/hyperdapr/dapr/pkg/version"
)

type buildInfoOptions struct {
	*cmdutil.Factory
}

// NewCmdBuildInfo returns the command "dapr build-info".
func NewCmdBuildInfo(f *cmdutil.Factory) *cobra.Command {
	opts := &buildInfoOptions{Factory: f}
	return &cobra.Command{
		Use:     "build-info",
		Short:   "Print versions and git commits, for bug reports",
		Long:    "Print the version and the git commit of the CLI and of the runtime. Include them in bug reports.",
		Example: `  dapr build-info`,
		Args:    cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return buildInfoRun(cmd.Context(), opts)
		},
	}
}

func buildInfoRun(ctx context.Context, opts *buildInfoOptions) error {
	l, err := opts.Layout()
	if err != nil && !errors.Is(err, cmdutil.ErrNoHome) { // without a home folder the CLI still has a version
		return err
	}
	runtime := strings.ReplaceAll(install.RuntimeBuildInfo(ctx, l, opts.Env), "\n", "\n\t")
	_, err = fmt.Fprintf(opts.IOStreams.Out, "CLI:\n\tVersion: %s\n\tGit Commit: %s\n\tGit Version: %s\nRuntime:\n\t%s\n",
		version.Version(), version.Commit(), version.GitVersion(), runtime)
	return err
}
