package actors

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestSchedulerOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := smalldisk.New(t, 1024)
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

func TestSchedulerOnADiskThatOthersFill(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a disk")
	}
	t.Parallel()
	const jobs, snapshotAfter = 150, "200"
	disk := smalldisk.New(t, 400)
	s := newReplicas(t, 1, "http", "--etcd-data-dir", disk, "--etcd-snapshot-count", snapshotAfter,
		"--port", servers.FreePort(t), "--admin-port", servers.FreePort(t), "--healthz-port", servers.FreePort(t))[0]
	startReplicas(t, s)
	var kept []string
	for i := range jobs {
		kept = append(kept, strconv.Itoa(1000+i))
		require.NoError(t, s.schedule(shopJob(kept[i]), "1h", 100))
	}
	require.NoError(t, s.schedule(shopJob("due"), "0s", 0))
	deleteFirst := func() error {
		_, err := s.admin.Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{shopJob(kept[0])}})
		kept = kept[1:]
		return err
	}

	// On a disk that is only nearly full, the scheduler would begin a defragmentation, which then finds no space.
	s.Signal(syscall.SIGSTOP)
	makeRoom := smalldisk.Fill(t, disk)
	s.Signal(syscall.SIGCONT)
	err := s.schedule(shopJob("refused"), "1h", 0)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "--etcd-data-dir "+disk+", or free some space there")
	s.receive("due")
	_, err = s.admin.Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{shopJob("due")}}) // its result may not have arrived
	require.NoError(t, err)
	for range 10 {
		require.NoError(t, deleteFirst())
	}
	require.Empty(t, s.Lines("no space left on device"))

	// etcd's next snapshot needs a new file.
	for deleteFirst() == nil {
		require.Greater(t, len(kept), 1, "the disk has room for a snapshot")
		smalldisk.Fill(t, disk) // in case etcd has removed a file
	}
	full := "the disk of " + disk + "/s0.etcd is full; free some space there"
	s.waitHealth(full)
	s.Await("a call names the cause", func() bool {
		_, err := s.admin.Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{shopJob("none")}})
		return strings.Contains(status.Convert(err).Message(), full)
	})

	makeRoom()
	require.NoError(t, s.schedule(shopJob("new"), "1h", 0))
	names := s.names()
	require.Subset(t, names, append(kept, "new"))
	require.LessOrEqual(t, len(names), len(kept)+2, "only the deletion that failed may be undone")
	require.True(t, s.Running())
}

func TestSchedulerOnASmallDisk(t *testing.T) {
	tier.Second(t, "writes several times the size of a disk")
	t.Parallel()
	s := newReplicas(t, 1, "http", "--etcd-data-dir", smalldisk.New(t, 64))[0]
	startReplicas(t, s)
	require.NoError(t, s.schedule(shopJob("kept"), "1h", 0))
	for range 200 { // etcd's log fills the disk long before its next snapshot is due
		eventually.NoError(t, eventually.Limit, func() error { return s.schedule(shopJob("large"), "1h", 1<<19) })
	}
	require.Empty(t, s.Lines("no space left on device"))
	s.Kill()
	startReplicas(t, s)
	require.Equal(t, []string{"kept", "large"}, s.names())
}
