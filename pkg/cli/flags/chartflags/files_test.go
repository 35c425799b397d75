package chartflags_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/flags/chartflags"
)

func TestFilesOfValuesHaveTheRulesOfAllYAMLFiles(t *testing.T) {
	for text, want := range map[string]string{
		"apps: {a: {}}\napps: {b: {}}":                              "line 2: apps replaces the value at line 1",
		"apps:\n\torders: {}":                                       "line 2: invalid YAML",
		"a: " + strings.Repeat("[", 101) + strings.Repeat("]", 101): "the limit is 100 levels",
	} {
		path := filepath.Join(t.TempDir(), "values.yaml")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := chartflags.ReadFiles([]string{path})
		assert.ErrorContains(t, err, want)
		_, err = chartflags.ReadOverrides([]string{path}, nil)
		assert.ErrorContains(t, err, want)
	}
}
