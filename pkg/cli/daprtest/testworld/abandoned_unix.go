//go:build !windows

package testworld

import (
	"io/fs"
	"os"
	"syscall"
)

// belongsToUser reports whether an entry of the temporary directory belongs to the user.
func belongsToUser(e fs.DirEntry) bool {
	info, err := e.Info()
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
