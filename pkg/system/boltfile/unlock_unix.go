//go:build !windows

package boltfile

import (
	"os"
	"syscall"
)

// unlock is needed because closing a file keeps its lock while the file is mapped.
func unlock(file *os.File) { _ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) }
