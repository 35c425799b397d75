package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file recognizes a full disk, names it in errors, and waits until it has room.

const (
	// Room is how many bytes a disk must have free to count as usable again.
	Room = 1 << 20
	// interval is the time between two looks at a full disk.
	interval = time.Second
)

var errFull = errors.New("free some space there")

// FullError returns the error for a directory whose disk is full.
func FullError(dir string) error { return fmt.Errorf("the disk of %s is full; %w", dir, errFull) }

// IsFull reports whether err is from FullError, or says that a disk, a quota or the size limit of a file is used up.
func IsFull(err error) bool {
	return err != nil && (errors.Is(err, errFull) || IsFullText(err.Error()))
}

// IsFullText reports whether a text has the system's error for a full disk. bbolt and NATS keep only the text of a cause.
func IsFullText(text string) bool {
	full := []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG}
	if runtime.GOOS == "windows" {
		full = []syscall.Errno{39, 112} // ERROR_HANDLE_DISK_FULL, ERROR_DISK_FULL
	}
	return slices.ContainsFunc(full, func(code syscall.Errno) bool { return strings.Contains(text, code.Error()) })
}

// Check returns FullError if the directory's disk has fewer bytes free than needed, or takes no new file. It leaves other
// problems, such as a missing directory, to whoever writes there.
func Check(dir string, needed uint64) error {
	if free, err := Free(dir); err == nil && free < needed {
		return FullError(dir)
	}
	// The free space shows neither a user's quota nor a lack of inodes.
	probe, err := os.CreateTemp(dir, ".room")
	if err == nil {
		_, err = probe.Write(make([]byte, 4096))
		err = errors.Join(err, probe.Close(), os.Remove(probe.Name()))
	}
	if IsFull(err) {
		return FullError(dir)
	}
	return nil
}

// Explain adds FullError to the error of a write in the directory, if its disk is full. SQLite, for one, may say no more than
// "disk I/O error".
func Explain(dir string, err error) error {
	if err == nil || !IsFull(err) && Check(dir, Room) == nil {
		return err
	}
	return fmt.Errorf("%w: %w", FullError(dir), err)
}

// Retry repeats try while it fails for a full disk, and returns its last result. It calls waiting before the first
// pause, and gives up when ctx ends.
func Retry(ctx context.Context, try func() error, waiting func(error)) error {
	err := try()
	if IsFull(err) {
		waiting(err)
	}
	for IsFull(err) && backoff.Sleep(ctx, interval) {
		err = try()
	}
	return err
}
