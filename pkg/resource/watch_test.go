package resource

import (
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Tools such as git delete a directory and create it again.
func TestWatchFollowsANewDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "resources")
	write := func(name string) {
		t.Helper()
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name+".yaml"), []byte(store(name, "")), 0o600))
	}
	write("a")
	d := Disk{Folders: []string{dir}}
	var seen atomic.Value
	ended := make(chan error, 1)
	go func() {
		ended <- d.Watch(t.Context(), func() {
			loaded, err := d.Load(t.Context())
			if err != nil {
				seen.Store([]string{"missing"})
				return
			}
			seen.Store(names(loaded.Resources))
		})
	}()
	t.Cleanup(func() { require.NoError(t, <-ended) }) // runs after the end of the context
	sees := func(want ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			have, _ := seen.Load().([]string)
			return slices.Equal(have, want)
		}, time.Minute, 5*time.Millisecond)
	}
	sees("a")
	require.NoError(t, os.RemoveAll(dir))
	sees("missing")
	write("b")
	sees("b")
	write("c")
	sees("b", "c")

	require.NoError(t, os.RemoveAll(dir))
	write("d")
	sees("d")
	write("e")
	sees("d", "e")
}
