package etcdmember

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap/zapcore"

	"github.com/hyperdapr/dapr/pkg/system/disk"
)

// Other files can fill the disk although the member has stopped growing, and etcd cannot go on after a failed write.
// So its database has blocks allocated in advance, as its log has, with which it can still elect, fire and delete. When
// a write fails all the same, the process restarts, and waits for room before it opens the data.
const (
	// allocationStep is the least that is allocated beyond the end of the database, in bytes. The most is twice that.
	allocationStep = 4 << 20
	// startRoom is what a start needs beside the files of the log, in bytes.
	startRoom = 4 << 20
	// shortestLife keeps a process from restarting in a tight loop.
	shortestLife = 5 * time.Second
)

func (c *Config) databaseFile() string { return filepath.Join(c.dataDir(), "member", "snap", "db") }

// awaitRoom returns false if ctx ends before the disk has room for a start of etcd.
func (c *Config) awaitRoom(ctx context.Context) bool {
	return disk.Retry(ctx, c.checkRoom, func(err error) {
		c.Log.Error("This scheduler waits until its disk has room", "error", err)
		c.Wait(err)
	}) == nil
}

func (c *Config) checkRoom() error {
	needed := startRoom + wal.SegmentSizeBytes // etcd keeps the next file of its log ready
	if !c.hasData() {
		needed += wal.SegmentSizeBytes
	}
	for _, name := range []string{"0.tmp", "1.tmp"} { // a kill leaves that file
		if info, err := os.Stat(filepath.Join(c.dataDir(), "member", "wal", name)); err == nil {
			needed = max(needed-info.Size(), startRoom)
		}
	}
	if disk.IsFull(os.MkdirAll(c.dataDir(), 0o700)) || disk.Check(c.dataDir(), uint64(needed)) != nil {
		return fmt.Errorf("%w, or enlarge the volume of --etcd-data-dir: etcd needs %d MiB to start", disk.FullError(c.dataDir()), needed>>20+1)
	}
	return nil
}

// allocateAhead keeps blocks allocated for the database and its next writes.
func (m *Member) allocateAhead() {
	u := m.usage()
	size := (u.file/allocationStep + 2) * allocationStep
	// An allocation that fails may keep the last free blocks.
	if size == m.allocated || u.disk < 2*allocationStep+startRoom {
		return
	}
	m.allocated = size
	if err := allocate(m.config.databaseFile(), size); err != nil {
		m.config.Log.Debug("No space can be allocated for etcd in advance", "error", err)
	}
}

// restartIfFull returns only if the cause is not a full disk, or if the process is stopping or cannot restart.
func (c *Config) restartIfFull(cause error) {
	if !disk.IsFull(cause) || c.Restart == nil {
		return
	}
	c.Log.Error("etcd cannot write, because "+disk.FullError(c.dataDir()).Error(), "error", cause)
	time.Sleep(time.Until(c.began.Add(shortestLife)))
	select {
	case <-c.stopping:
	default:
		c.Log.Warn("This scheduler restarts")
		err := c.Restart()
		c.Log.Error("This scheduler cannot restart itself; start it again", "error", err)
	}
}

// A fatalHook runs after a message of etcd with the level fatal or panic, in the goroutine that cannot go on.
type fatalHook struct {
	config    *Config
	otherwise zapcore.CheckWriteHook
}

// OnWrite implements zapcore.CheckWriteHook.
func (l fatalHook) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	if i := slices.IndexFunc(fields, func(f zapcore.Field) bool { return f.Type == zapcore.ErrorType }); i >= 0 {
		cause, _ := fields[i].Interface.(error)
		l.config.restartIfFull(cause)
	}
	l.otherwise.OnWrite(entry, fields)
}
