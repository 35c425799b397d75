//go:build !windows

package runner

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Builds delete their output folder and make it again.
func TestAFolderThatIsMadeAgainIsStillWatched(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), ".build") // a hidden folder counts if the user names it
	file := filepath.Join(folder, "app.js")
	require.NoError(t, os.Mkdir(folder, 0o700))
	changes := make(chan string)
	go followChanges(t.Context(), []string{folder}, changes)
	for followed := false; !followed; { // it takes a moment to begin
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		select {
		case name := <-changes:
			require.Equal(t, file, name)
			followed = true
		case <-time.After(2 * quietPeriod):
		}
	}
	next := func() string {
		select {
		case name := <-changes:
			return name
		case <-time.After(20 * time.Second):
			return "nothing"
		}
	}
	require.NoError(t, os.RemoveAll(folder))
	require.Equal(t, folder, next())
	require.NoError(t, os.Mkdir(folder, 0o700))
	require.Equal(t, folder, next())
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.Equal(t, file, next())
}
