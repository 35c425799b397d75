package run

import (
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

// backgroundFlag is a hidden flag. It tells "dapr run" that "dapr run --detach" has started it and
// is waiting for it.
const backgroundFlag = "in-background"

// errShorthand is for users of other tools, where -d means --detach.
var errShorthand = cmdutil.FlagErrorf("-d is the deprecated --components-path, which needs a directory: to run in the background, use --detach")

// detach starts the same command in the background and waits until the apps can be called.
func detach(opts *runOptions) error {
	executable, err := opts.Executable()
	if err != nil {
		return err
	}
	var in io.Reader
	if opts.runFile == apps.StandardInput {
		in = opts.IOStreams.In
	}
	// --detach=false, because the environment may set the flag.
	command := append([]string{executable, "run", "--" + backgroundFlag, "--detach=false"}, opts.arguments...)
	return exit(runner.Detach(command, opts.Env, in, opts.IOStreams.Out, opts.TakeSignals()))
}

// arguments returns the flags and arguments of a command for another process, without --detach.
func arguments(cmd *cobra.Command, args []string) []string {
	var all []string
	cmd.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if _, list := f.Value.(pflag.SliceValue); list {
			value = value[1 : len(value)-1] // without the brackets
		}
		if f.Name != "detach" {
			all = append(all, "--"+f.Name+"="+value)
		}
	})
	if cmd.Flag("run-file").Value.String() != "" {
		return append(all, args...) // ids of apps
	}
	return append(append(all, "--"), args...)
}
