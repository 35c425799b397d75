package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMakeDirectory(t *testing.T) {
	nested := filepath.Join(t.TempDir(), "a", "b")
	require.NoError(t, MakeDirectory(nested, 0o700))
	require.DirExists(t, nested)
	require.NoError(t, MakeDirectory(nested, 0o700), "it may exist")

	file := filepath.Join(nested, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.Error(t, MakeDirectory(file, 0o700))
	require.Error(t, MakeDirectory(filepath.Join(file, "below"), 0o700))
}
