package resourcecheck

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// The file has the names of all checks, and whether a sidecar reports each. test/resourcechecks needs a sample for each name.
func TestEachCheckIsListedForTheSamples(t *testing.T) {
	text, err := os.ReadFile("testdata/checks.json")
	require.NoError(t, err)
	var listed map[string]bool
	require.NoError(t, json.Unmarshal(text, &listed))
	all := make(map[string]bool)
	for _, entry := range checks {
		all[entry.name] = entry.inSidecar != never
	}
	require.Equal(t, all, listed)
}
