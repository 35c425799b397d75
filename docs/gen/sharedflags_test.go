package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/root"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestOnlyEquivalentFlagsAreShared(t *testing.T) {
	root := &cobra.Command{Use: "dapr"}
	add := func(name, defaultValue, usage string) *cobra.Command {
		cmd := &cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}}
		cmd.PersistentFlags().StringP("namespace", "n", defaultValue, usage)
		root.AddCommand(cmd)
		return cmd
	}
	model := add("model", "default", "Namespace of the app")
	child := &cobra.Command{Use: "child", Run: model.Run}
	model.AddCommand(child)
	shared, err := findSharedFlags(root, []flagGroup{{"App flags", "model", []string{"namespace"}}})
	require.NoError(t, err)

	const link, row = "Shared flags: [`--namespace`](#app-flags).\n", "| `--namespace`, `-n` |"
	for cmd, want := range map[*cobra.Command]string{
		model: link,
		child: "Shared flags: those of [`dapr model`](#dapr-model).\n",
		add("synonym", "default", "Namespace of the apps"):          link,
		add("default", "dapr-system", "Namespace of the app"):       row,
		add("meaning", "default", "Namespace of the control plane"): row,
	} {
		var b bytes.Buffer
		writeCommand(&b, cmd, shared)
		assert.Contains(t, b.String(), want, cmd.Name())
		assert.Equal(t, want == row, len(rowsOf(b.Bytes())) > 0, "whether %s has a table", cmd.Name())
	}

	_, err = findSharedFlags(root, []flagGroup{{"App flags", "model", []string{"gone"}}})
	assert.ErrorContains(t, err, `"dapr model" has no flag --gone`)
}

func TestCLIPageDoesNotRepeatFlags(t *testing.T) {
	page, err := cli()
	require.NoError(t, err)
	counts := make(map[string]int)
	for _, row := range rowsOf(page) {
		counts[row]++
	}
	for row, count := range counts {
		assert.Equal(t, 1, count, row)
	}
}

// The page states this rule instead of each variable, and test/released relies on it.
func TestVariablesAreNamedAfterTheirFlags(t *testing.T) {
	streams, _, _, _ := iostreams.Test()
	commands := []*cobra.Command{root.NewCmdRoot(cmdutil.NewFactory(nil, streams))}
	for i := 0; i < len(commands); i++ {
		commands = append(commands, commands[i].Commands()...)
		for _, row := range flagRows(commands[i].NonInheritedFlags()) {
			assert.Contains(t, []string{"", "DAPR_" + strings.ToUpper(strings.ReplaceAll(row.name, "-", "_"))}, row.variable)
		}
	}
}
