package cmdutil

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// CompleteAppIDs completes the ids of the running apps.
func CompleteAppIDs(f *Factory) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
		l, err := f.Layout()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		running, err := instances.List(l.Instances())
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var ids []cobra.Completion
		for _, i := range running {
			ids = append(ids, printable.Line(i.AppID))
		}
		return slices.Compact(ids), cobra.ShellCompDirectiveNoFileComp
	}
}
