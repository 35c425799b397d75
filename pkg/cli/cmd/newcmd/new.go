// Package newcmd implements "dapr new".
package newcmd

import (
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/starter"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// NewCmdNew returns the command "dapr new".
func NewCmdNew(f *cmdutil.Factory) *cobra.Command {
	var language string
	cmd := &cobra.Command{
		Use:   "new NAME",
		Short: "Create a project with two apps, a workflow and tests",
		Long: `Create a small project in the directory NAME, and print the commands that run and test it.
It has two apps with state, a topic and a workflow, a run file, and tests in virtual time.

This command needs no network, and overwrites no file. The project downloads its SDK
when it first runs. NAME consists of lowercase letters, digits and dashes.`,
		Example:           "  dapr new shop --language python",
		Args:              cmdutil.ArgsAsInUse(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, args []string) error {
			if language == "" {
				return cmdutil.FlagErrorf("--language is required: use one of %s", strings.Join(starter.Languages(), ", "))
			}
			return create(f, args[0], language)
		},
	}
	cmdutil.EnumVar(cmd, &language, "language", "l", "", "Language of the project (required)", starter.Languages()...)
	return cmd
}

func create(f *cmdutil.Factory, name, language string) error {
	project, err := starter.New(name, language, runtime.GOOS)
	if err != nil {
		return err
	}
	if err := project.Write(); err != nil {
		return err
	}
	out := f.IOStreams.Out
	f.Status.Linef(out, cmdutil.Success, "Created the %s project %s", project.Language, name)
	f.Status.Linef(out, cmdutil.Info, "Start it. This needs %s or later, and downloads the SDK once:%s", project.Needs, indented(project.Commands.Run))
	f.Status.Linef(out, cmdutil.Info, "Then, in a second terminal, place an order and run the tests:%s", indented(project.Commands.Order, project.Commands.Test))
	return nil
}

func indented(commands ...string) printable.Lines {
	const newLine = "\n    "
	return printable.Lines(newLine + strings.Join(commands, newLine))
}
