package cmdutil

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// NoSuchCommand refuses the arguments of a command that only has subcommands. Cobra would print the help, and succeed.
func NoSuchCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	if near := nearest.Name(args[0], names); near != "" {
		return FlagErrorf("%q has no command %q; did you mean %q?", cmd.CommandPath(), args[0], near)
	}
	return FlagErrorf("%q has no command %q; it has %s", cmd.CommandPath(), args[0], strings.Join(names, ", "))
}

// ArgsAsInUse accepts from least to most arguments, none of them empty; most is -1 for any number. Its error
// shows the arguments in the command's field Use.
func ArgsAsInUse(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		_, expected, _ := strings.Cut(cmd.Use, " ")
		if len(args) < least || most >= 0 && len(args) > most {
			return FlagErrorf("%q takes %s, but got %q", cmd.CommandPath(), expected, args)
		}
		for i, arg := range args {
			if arg == "" {
				return FlagErrorf("%q takes %s, but argument %d is empty", cmd.CommandPath(), expected, i+1)
			}
		}
		return nil
	}
}
