package etcdmember

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
)

// etcd's log grows to 450 MB, and diskReserve comes on top. A disk without room for both, such as the tmpfs of a
// container, gets a log and reserves in proportion to its size.
const (
	// smallDiskLimit is the size below which a disk is small, in bytes.
	smallDiskLimit = 768 << 20
	// usualDisk is the size for which the arguments of scaled are meant, in bytes.
	usualDisk = 1 << 30
	// smallLogFile and smallSnapshotCount are scaled to the bytes in a file of the log, and to the most transactions
	// between two snapshots.
	smallLogFile, smallSnapshotCount = 32 << 20, 2000
	// purgeInterval replaces etcd's 30 seconds, in which the log could fill a small disk.
	purgeInterval = 200 * time.Millisecond
)

// measureDisk must be called before etcd starts.
func (c *Config) measureDisk() {
	size := diskSize(c.Folder)
	if size <= 0 || size >= smallDiskLimit {
		return
	}
	c.smallDisk = size
	wal.SegmentSizeBytes = c.scaled(smallLogFile) &^ 4095 // etcd has no setting for one member
	c.Log.Info(fmt.Sprintf("The disk of %s has only %d MiB, so etcd keeps a shorter log", c.Folder, size>>20))
}

// scaled reduces an amount in proportion to a small disk: 256 becomes 16 on a disk of 64 MiB.
func (c *Config) scaled(amount int64) int64 {
	if c.smallDisk == 0 {
		return amount
	}
	return amount * c.smallDisk / usualDisk
}

func (c *Config) fitLogToDisk(e *embed.Config) {
	if c.smallDisk == 0 {
		return
	}
	e.SnapshotCount = min(e.SnapshotCount, uint64(c.scaled(smallSnapshotCount)))
	c.keptLogs = e.MaxWalFiles
	e.MaxWalFiles = 0 // purgeLog does etcd's work
}

// purgeLog deletes the files of the log that a snapshot has released, until ctx ends.
func (c *Config) purgeLog(ctx context.Context) error {
	dir := filepath.Join(c.dataDir(), "member", "wal")
	done, failed := fileutil.PurgeFileWithDoneNotify(zap.NewNop(), dir, "wal", c.keptLogs, purgeInterval, ctx.Done())
	<-done
	select {
	case err := <-failed:
		return fmt.Errorf("delete old files in %s: %w", dir, err)
	default:
		return nil
	}
}

// releaseLog brings on etcd's next snapshot if a small disk is nearly full. A few large jobs can fill it with log, and
// etcd counts only transactions, which a full member does not get. Its ForceSnapshot is not safe for concurrent use.
func (j *janitor) releaseLog(ctx context.Context, u usage) error {
	revision := j.server.KV().Rev()
	nearlyFull := j.config.diskRoom(u) < j.config.scaled(logReserve)
	snapshotFits := u.disk >= startRoom
	if j.config.keptLogs == 0 || !nearlyFull || !snapshotFits || revision == j.released {
		return nil
	}
	for range j.server.Cfg.SnapshotCount + 1 {
		if _, err := j.Client.Delete(ctx, "no such key"); err != nil { // this changes no revision
			return err
		}
	}
	j.released = revision
	return nil
}
