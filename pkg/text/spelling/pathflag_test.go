package spelling_test

import (
	"os"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

func TestCommas(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"a", "b", "a,b", "Doe, Jo"} {
		require.NoError(t, os.Mkdir(dir, 0o755))
	}
	for given, want := range map[string][]string{
		"Doe, Jo":                   {"a", "Doe, Jo"},
		"a,b":                       {"a", "a", "b"},
		"b,none":                    {"a", "b", "none"},
		spelling.QuotePath("a,b"):   {"a", "a,b"},
		spelling.QuotePath(`a "b"`): {"a", `a "b"`},
	} {
		var paths []string
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		spelling.PathsVar(flags, &paths, "path", "folders")
		require.NoError(t, flags.Parse([]string{"--path", "a", "--path", given}))
		require.Equal(t, want, paths)
		require.NotContains(t, flags.FlagUsages(), "default")
	}
}
