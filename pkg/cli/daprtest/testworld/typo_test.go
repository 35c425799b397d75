package testworld

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

func TestAMisspelledFieldIsReportedOnce(t *testing.T) {
	directory := t.TempDir()
	const store = "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: store}\nspec: {type: state.in-memory, versoin: v1}\n"
	require.NoError(t, os.WriteFile(filepath.Join(directory, "store.yaml"), []byte(store), 0o600))
	apps := []runner.RunOptions{{AppID: "a", ResourcesPaths: []string{directory}}, {AppID: "b", ResourcesPaths: []string{directory}}}
	var warnings []string
	r, err := loadResources(t.Context(), apps, nil, func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) })
	require.NoError(t, err)
	require.NotEmpty(t, r.byApp["a"])
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "did you mean version?")
}
