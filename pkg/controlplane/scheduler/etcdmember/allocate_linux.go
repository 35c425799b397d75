package etcdmember

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a file the blocks for its first size bytes, and changes neither its content nor its length.
func allocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// diskSize returns the capacity of the disk that has path in bytes, or 0 if it is unknown.
func diskSize(path string) int64 {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return 0
	}
	return int64(s.Blocks) * s.Frsize
}
