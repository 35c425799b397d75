package placement

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

// diskPart is the part of the service's health that is not ready while the log waits for room.
const diskPart = "disk"

// A logStore has raft's log, and its term and vote.
type logStore interface {
	raft.LogStore
	raft.StableStore
}

// openLog opens the raft log in a directory, or in memory if path is empty. It waits for room on a full disk, and so do
// some writes of the log, until ctx ends.
func openLog(ctx context.Context, path string, health *service.Health, log *slog.Logger) (logStore, func(), error) {
	if path == "" {
		return raft.NewInmemStore(), func() {}, nil
	}
	s := &diskLog{untilRoom: func(write func() error) error {
		defer health.Set(diskPart, "")
		return disk.Retry(ctx, write, func(err error) {
			full := disk.FullError(path).Error()
			health.Set(diskPart, full)
			log.Error("this replica is out of the election, because "+full, "error", err)
		})
	}}
	err := s.untilRoom(func() (err error) {
		s.BoltStore, err = openLogFile(path)
		return err
	})
	if disk.IsFull(err) {
		return nil, nil, ctx.Err()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("--raft-logstore-path %q: %w", path, err)
	}
	return s, func() { _ = s.Close() }, nil
}

func openLogFile(dir string) (*raftboltdb.BoltStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "raft.db")
	if _, err := os.Stat(file); err != nil {
		// bbolt cannot open a new file that a full disk has cut short.
		if err := disk.Check(dir, disk.Room); err != nil {
			return nil, err
		}
	}
	// The timeout is for an earlier process to release the file.
	return raftboltdb.New(raftboltdb.Options{Path: file, BoltOptions: &bbolt.Options{Timeout: peerTimeout}})
}

// A diskLog waits for room in the writes that raft cannot do without. The others fail: a leader that waited would keep
// its followers, and serve nobody.
type diskLog struct {
	*raftboltdb.BoltStore
	untilRoom func(write func() error) error
}

// SetUint64 implements raft.StableStore. Raft panics if it cannot store its term.
func (s *diskLog) SetUint64(key []byte, value uint64) error {
	err := s.untilRoom(func() error { return s.BoltStore.SetUint64(key, value) })
	if disk.IsFull(err) && string(key) == "CurrentTerm" {
		return nil // the replica is stopping, and a vote in this term would still need a write
	}
	return err
}

// StoreLog implements raft.LogStore. Raft calls it only to start a group, which it tries once.
func (s *diskLog) StoreLog(entry *raft.Log) error {
	return s.untilRoom(func() error { return s.BoltStore.StoreLog(entry) })
}
