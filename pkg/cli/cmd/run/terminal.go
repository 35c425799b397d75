package run

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

const terminalFlag = "terminal"

// checkTerminal rejects --terminal where no app can have the terminal, and applies it to a single app.
func (opts *runOptions) checkTerminal(cmd *cobra.Command) error {
	switch {
	case !cmd.Flags().Changed(terminalFlag):
	case opts.detach:
		return cmdutil.FlagErrorf("an app in the background has no terminal: leave out --detach or --terminal")
	case opts.kubernetes:
		return cmdutil.FlagErrorf("--terminal works only on this machine: leave out --kubernetes")
	case opts.runFile == apps.StandardInput:
		return cmdutil.FlagErrorf("--terminal needs the standard input for the app: give the run file by its path")
	case opts.runFile == "" && (opts.terminal == "" || opts.terminal != opts.run.AppID):
		return cmdutil.FlagErrorf("--terminal takes the id of the app: write --app-id ID --terminal ID")
	case opts.runFile == "":
		opts.run.Terminal = true
	}
	return nil
}

// applyFlags applies the flags that work with --run-file to the file's apps.
func (opts *runOptions) applyFlags(all []runfile.App) error {
	withTerminal := slices.IndexFunc(all, func(app runfile.App) bool { return app.AppID == opts.terminal && len(app.Command) > 0 })
	if opts.terminal != "" && withTerminal < 0 {
		return cmdutil.FlagErrorf("--terminal %s: no app with this id and a command is among those that run", opts.terminal)
	}
	for _, pattern := range opts.run.WatchIgnore {
		if err := runner.CheckIgnore(pattern); err != nil {
			return cmdutil.FlagErrorf("--%s %w", watchIgnoreFlag, err)
		}
	}
	for i := range all {
		app := &all[i]
		app.WatchIgnore = slices.Concat(app.WatchIgnore, opts.run.WatchIgnore)
		if opts.terminal != "" {
			app.Terminal = i == withTerminal
		}
	}
	return nil
}

// withInput adds the standard input to the streams, unless the run is in the background or has read its run file from
// the standard input.
func (opts *runOptions) withInput(s runner.Streams) runner.Streams {
	if opts.background == nil && opts.runFile != apps.StandardInput {
		s.In, _ = opts.IOStreams.In.(*os.File)
	}
	s.InTerminal = opts.IOStreams.IsStdinTTY()
	return s
}
