package version

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// This file implements "dapr build-info".

type buildInfoOptions struct {
	*cmdutil.Factory

	output string
}

// build is the output for programs about one program.
type build struct {
	Version    string `json:"version"`
	GitCommit  string `json:"gitCommit,omitempty"`
	GitVersion string `json:"gitVersion,omitempty"`
}

// parseBuild reads what install.RuntimeBuildInfo returns: lines with names, or only a version.
func parseBuild(text string) build {
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return build{cmp.Or(fields["Version"], text), fields["Git Commit"], fields["Git Version"]}
}

// NewCmdBuildInfo returns the command "dapr build-info".
func NewCmdBuildInfo(f *cmdutil.Factory) *cobra.Command {
	opts := &buildInfoOptions{Factory: f}
	cmd := &cobra.Command{
		Use:     "build-info",
		Short:   "Print versions and git commits, for bug reports",
		Long:    "Print the version and the git commit of the CLI and of the runtime. Include them in bug reports.",
		Example: `  dapr build-info`,
		Args:    cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return buildInfoRun(cmd.Context(), opts)
		},
	}
	cmdutil.TypedOutputFlag(cmd, &opts.output, "json", "yaml")
	return cmd
}

func buildInfoRun(ctx context.Context, opts *buildInfoOptions) error {
	l, err := opts.Layout()
	if err != nil && !errors.Is(err, cmdutil.ErrNoHome) { // without a home directory the CLI still has a version
		return err
	}
	runtime := install.RuntimeBuildInfo(ctx, l, opts.Env)
	if cmdutil.IsData(opts.output) {
		cli := build{version.Version(), version.Commit(), version.GitVersion()}
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, map[string]build{"cli": cli, "runtime": parseBuild(runtime)})
	}
	_, err = fmt.Fprintf(opts.IOStreams.Out, "CLI:\n\tVersion: %s\n\tGit Commit: %s\n\tGit Version: %s\nRuntime:\n\t%s\n",
		version.Version(), version.Commit(), version.GitVersion(), strings.ReplaceAll(runtime, "\n", "\n\t"))
	return err
}
