package cmdutil

import "github.com/spf13/cobra"

// NoArgs refuses arguments. Cobra's own check would call them unknown commands.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return FlagErrorf("%q takes no arguments, but got %q", cmd.CommandPath(), args[0])
	}
	return nil
}

// ManifestArg accepts exactly one argument: where to read a Kubernetes manifest.
func ManifestArg(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return FlagErrorf("%q takes one file, directory or URL, or - for standard input, but got %d arguments", cmd.CommandPath(), len(args))
	}
	return nil
}

// CheckTimeout checks the value of --timeout, in seconds.
func CheckTimeout(seconds int) error {
	if seconds < 1 {
		return FlagErrorf("--timeout is %d, but must be 1 second or more", seconds)
	}
	return nil
}
