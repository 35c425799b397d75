package placement

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

func TestLogWaitsForRoom(t *testing.T) {
	t.Parallel()
	disk := smalldisk.New(t, 2)
	health := &service.Health{}
	onFullDisk := func(write func() error) {
		t.Helper()
		makeRoom := smalldisk.Fill(t, disk)
		done := make(chan error, 1)
		go func() { done <- write() }()
		eventually.True(t, func() bool { return len(done) > 0 || len(health.NotReady()) > 0 }, "the write waits")
		require.Equal(t, []string{"disk: the disk of " + disk + " is full; free some space there"}, health.NotReady())
		makeRoom()
		require.NoError(t, <-done)
		require.Empty(t, health.NotReady())
	}

	var store logStore
	var end func()
	onFullDisk(func() (err error) {
		store, end, err = openLog(t.Context(), disk, health, slog.New(slog.DiscardHandler))
		return err
	})
	defer end()
	// The long key needs more pages than the file has free.
	key := []byte(strings.Repeat("k", 30_000))
	onFullDisk(func() error { return store.SetUint64(key, 7) })
	value, err := store.GetUint64(key)
	require.NoError(t, err)
	require.EqualValues(t, 7, value)
}
