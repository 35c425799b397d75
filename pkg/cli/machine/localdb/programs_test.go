package localdb

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyADirectoryWithBothProgramsCounts(t *testing.T) {
	client, server := t.TempDir(), t.TempDir()
	for _, file := range []string{program(client, "initdb"), program(server, "initdb"), program(server, "postgres")} {
		require.NoError(t, os.WriteFile(file, nil, 0o700))
	}
	_, err := firstWithPrograms([]string{client, filepath.Join(client, "missing")})
	assert.ErrorIs(t, err, ErrNotInstalled)

	found, err := findPrograms([]string{"PATH=" + client + string(os.PathListSeparator) + server}, t.TempDir())
	require.NoError(t, err)
	assert.Equal(t, server, found)
}
