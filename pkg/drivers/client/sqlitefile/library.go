package sqlitefile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file initializes the SQLite drivers of components-contrib on a file that other processes share.

// lockWait is how long Init starts new attempts while the file is locked.
const lockWait = 10 * time.Second

// LibraryDriver is a driver whose settings have the type M. Close must also work after a failed Init.
type LibraryDriver[M any] interface {
	Init(ctx context.Context, metadata M) error
	Close() error
}

// InitLibraryDriver returns an initialized driver from newDriver, and closes those that fail.
//
// It retries while the file is locked, until ctx ends or lockWait has passed. The busy time-out does not cover the
// switch of a new file to WAL mode: that upgrades a read lock, so SQLite fails at once to avoid a deadlock.
func InitLibraryDriver[D LibraryDriver[M], M any](ctx context.Context, newDriver func() D, metadata M) (D, error) {
	var none D
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	pauses := backoff.Doubling{First: 2 * time.Millisecond, Longest: 200 * time.Millisecond, Jitter: true}
	for {
		driver := newDriver()
		// If the context ends during its migration, the driver cannot roll back, and keeps the file locked. It has
		// time limits of its own.
		err := driver.Init(context.WithoutCancel(ctx), metadata)
		if err == nil {
			return driver, nil
		}
		_ = driver.Close() // err is the cause
		if !IsLocked(err) {
			return none, err
		}
		if pauses.Wait(ctx) != nil {
			return none, fmt.Errorf("another program keeps the file of connectionString locked: end its transaction: %w", err)
		}
	}
}

// IsLocked reports whether an operation has failed because another connection has locked the file.
func IsLocked(err error) bool {
	const primaryCode = 0xff // the low byte of an extended result code
	e, ok := errors.AsType[*sqlite.Error](err)
	return ok && e.Code()&primaryCode == codes.SQLITE_BUSY
}
