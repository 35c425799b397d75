package actors

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

func TestSchedulerOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1g"); err != nil {
		t.Skipf("cannot mount a disk: %v", err)
	}
	t.Cleanup(func() { assert.NoError(t, syscall.Unmount(disk, 0)) })
	s := newReplicas(t, 1, "http", "--etcd-data-dir", disk)[0]
	startReplicas(t, s)
	require.NoError(t, s.schedule(shopJob("a"), "1h", 0))
	require.NoError(t, s.schedule(shopJob("b"), "1h", 0))

	require.NoError(t, syscall.Mount("tmpfs", disk, "tmpfs", syscall.MS_REMOUNT, "size=140m")) // etcd's log has 122 of them
	err := s.schedule(shopJob("refused"), "1h", 0)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "the disk of s0 has less than 256 MiB free; delete jobs, or enlarge the volume")
	s.Kill()
	startReplicas(t, s)
	_, err = s.admin.Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{shopJob("a")}})
	require.NoError(t, err)

	require.NoError(t, syscall.Mount("tmpfs", disk, "tmpfs", syscall.MS_REMOUNT, "size=1g"))
	require.NoError(t, s.schedule(shopJob("c"), "1h", 0))
	require.Equal(t, []string{"b", "c"}, s.names())
}
