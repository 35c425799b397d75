package testcmd

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testsetup"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdInit(f *cmdutil.Factory) *cobra.Command {
	var onlyPrint bool
	cmd := &cobra.Command{
		Use:   "init RUNNER [DIR]",
		Short: "Write the setup for a test runner: pytest, node, go, junit or xunit",
		Long: `Write one file into the directory of your tests, by default the current one. It gives each
test file its own environment, and has helpers for the clock, mocks and faults. It needs
no library, and works under "dapr test" and from an IDE.

RUNNER is pytest, node (for node:test), go, junit or xunit. No file is overwritten.`,
		Example: `  dapr test init pytest tests
  dapr test init junit src/test/java/com/example`,
		Args: cmdutil.ArgsAsInUse(1, 2),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return testsetup.Runners(), cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: func(_ *cobra.Command, args []string) error {
			dir := "."
			if len(args) > 1 {
				dir = args[1]
			}
			setup, err := testsetup.New(args[0], dir)
			if err != nil {
				return err
			}
			if onlyPrint {
				_, err := io.WriteString(f.IOStreams.Out, setup.Text)
				return err
			}
			return writeSetup(f, setup)
		},
	}
	cmd.Flags().BoolVar(&onlyPrint, "print", false, "Print the file instead of writing it")
	cmdutil.CommandLineOnly(cmd.Flags(), "print")
	return cmd
}

// writeSetup writes the file, and prints the next steps.
func writeSetup(f *cmdutil.Factory, setup *testsetup.Setup) error {
	created, err := setup.Write()
	if err != nil {
		return err
	}
	out := f.IOStreams.Out
	if created {
		f.Status.Linef(out, cmdutil.Success, "Created %s", setup.Path)
	} else {
		f.Status.Linef(out, cmdutil.Success, "Nothing to do: %s is up to date", setup.Path)
	}
	if setup.Todo != "" {
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "%s", setup.Todo)
	}
	f.Status.Linef(out, cmdutil.Info, "Write a test beside it:%s", printable.Lines(strings.ReplaceAll("\n"+setup.Example, "\n", "\n    ")))
	if runFile := runfile.Nearest(filepath.Dir(setup.Path)); runFile != "" {
		f.Status.Linef(out, cmdutil.Info, `Run "%s", or the test in your IDE. It starts the apps of %s`, setup.Command, runFile)
	} else {
		f.Status.Linef(out, cmdutil.Info, `Run "%s", or the test in your IDE. It starts only a sidecar, until this directory or one above has a %s with your apps`, setup.Command, runfile.Name)
	}
	return nil
}
