package programs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBuild(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: links programs")
	}
	directory, err := Build("../../..", "./embed/pack")
	require.NoError(t, err)
	entries, err := os.ReadDir(directory)
	require.NoError(t, err)
	require.Len(t, entries, 1)
	before, err := os.Stat(filepath.Join(directory, entries[0].Name()))
	require.NoError(t, err)

	// A second build must not replace programs that another test is using.
	other, err := Build("../../..", "./embed/packchart", "./embed/pack")
	require.NoError(t, err)
	for _, dir := range []string{directory, other} {
		after, err := os.Stat(filepath.Join(dir, entries[0].Name()))
		require.NoError(t, err)
		require.True(t, os.SameFile(before, after))
	}
}
