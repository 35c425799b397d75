// Package boltstore keeps the scheduler's record in one bbolt file, for a scheduler that has no replicas.
package boltstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/boltfile"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

const (
	// bucket has the version of the file's layout in its name. Each value has a version of its own.
	bucket = "jobs-v1"
	// lockTimeout is how long Open waits for another process to close the file.
	lockTimeout = 5 * time.Second
	// reserveSize is the size of a second file that is given up when the disk is full: bbolt needs room to delete.
	reserveSize = 1 << 20
)

// A Store is a scheduler.Store.
type Store struct {
	db         *bbolt.DB
	path       string
	hasReserve bool
	guard      *fileguard.Guard
	// committed is the ID of a recent transaction. An older copy that is written onto the file has a lower one.
	committed atomic.Int64
}

var _ scheduler.Store = (*Store)(nil)

// Open opens the file at path, and creates it and its directory if needed. One process at a time can have it open.
func Open(path string) (*Store, error) {
	s := &Store{path: path}
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = boltfile.Guard(func() error { return create(path) })
	}
	if err == nil {
		s.db, err = boltfile.Open(path, bbolt.Options{Timeout: lockTimeout})
	}
	if err != nil {
		return nil, s.explain(err)
	}
	if s.guard, err = fileguard.New(fileguard.RestartLocalService(), fileguard.Target{Path: path}); err != nil {
		return nil, s.explain(errors.Join(err, s.db.Close()))
	}
	return s, nil
}

// SkipSync makes writes quick, for jobs that need not survive a power failure. Call it before the store is used.
func (s *Store) SkipSync() { s.db.NoSync = true }

// create lets the file appear whole, because bbolt cannot open one that a full disk has cut short.
func create(path string) error {
	if err := atomicfile.MakeDirectory(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	draft := path + ".new"
	_ = os.Remove(draft) // of a process that was killed
	db, err := bbolt.Open(draft, 0o600, &bbolt.Options{Timeout: lockTimeout})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte(bucket))
		return errors.Join(err, putNote(tx, schedulerapi.CreatedNote, schedulerapi.NoteNow()))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	if err := atomicfile.Rename(draft, path); err != nil {
		return err
	}
	return atomicfile.SyncDirectory(filepath.Dir(path))
}

// Close closes the file.
func (s *Store) Close() error {
	s.guard.Close()
	return s.db.Close()
}

// CheckFiles returns an error if the file was deleted or replaced. The store then takes no writes.
func (s *Store) CheckFiles() error {
	committed := s.committed.Load()
	if err := s.guard.Check(); err != nil {
		return err
	}
	var current int64
	err := boltfile.Guard(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			current = int64(tx.ID())
			return nil
		})
	})
	if err == nil && current < committed { // the next write reports any other error
		return s.guard.Overwritten(s.path)
	}
	s.committed.CompareAndSwap(committed, max(committed, current))
	return nil
}

// write calls change in a transaction, which it commits unless change fails.
func (s *Store) write(change func(*bbolt.Tx) error) error {
	if err := s.CheckFiles(); err != nil {
		return err
	}
	return boltfile.Guard(func() error {
		return s.db.Update(func(tx *bbolt.Tx) error {
			id := int64(tx.ID())
			tx.OnCommit(func() { s.committed.Store(id) })
			return change(tx)
		})
	})
}

// Load implements scheduler.Store.
func (s *Store) Load(_ context.Context, visit func(key, value []byte) error) error {
	return s.explain(boltfile.Guard(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte(bucket))
			if b == nil {
				return errUnknownLayout
			}
			return b.ForEach(visit)
		})
	}))
}

// Apply implements scheduler.Store.
func (s *Store) Apply(_ context.Context, changes []scheduler.Change) error {
	err := s.update(changes)
	adds := slices.ContainsFunc(changes, func(c scheduler.Change) bool { return c.Value != nil })
	if disk.IsFull(err) && !adds && os.Remove(s.reservePath()) == nil {
		s.hasReserve = false
		err = s.update(changes)
	}
	if err == nil && adds && !s.hasReserve {
		s.makeReserve()
	}
	return s.explain(err)
}

func (s *Store) update(changes []scheduler.Change) error {
	return s.write(func(tx *bbolt.Tx) (err error) {
		b := tx.Bucket([]byte(bucket))
		if b == nil {
			return errUnknownLayout
		}
		for i := 0; i < len(changes) && err == nil; i++ {
			if c := changes[i]; c.Value == nil {
				err = b.Delete([]byte(c.Key))
			} else {
				err = b.Put([]byte(c.Key), c.Value)
			}
		}
		return err
	})
}

func (s *Store) reservePath() string { return s.path + ".reserve" }

// makeReserve keeps as much as there is room for.
func (s *Store) makeReserve() {
	info, err := os.Stat(s.reservePath())
	s.hasReserve = err == nil && info.Size() == reserveSize || os.WriteFile(s.reservePath(), make([]byte, reserveSize), 0o600) == nil
}

var errUnknownLayout = errors.New("a newer version or another program has written it")

func (s *Store) explain(err error) error {
	switch {
	case err == nil, fileguard.IsLost(err):
		return err
	case disk.IsFull(err):
		return fmt.Errorf("%w: there is no room for %s; free some space on that disk, or delete jobs", scheduler.ErrFull, s.path)
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("the file of the jobs, %s, is open in another process; stop that one", s.path)
	case errors.Is(err, boltfile.ErrDamaged), errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum):
		return fmt.Errorf("the file of the jobs, %s: %w; restore it from a backup, or move it away to begin without jobs", s.path, err)
	}
	return fmt.Errorf("the file of the jobs, %s: %w", s.path, err)
}
