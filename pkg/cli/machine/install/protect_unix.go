//go:build !windows

package install

import (
	"io/fs"
	"os"
)

// protect takes from other users the permission to write to a directory, and reports whether they had it.
func protect(dir string, info fs.FileInfo) (exposed bool) {
	if info.Mode().Perm()&0o022 == 0 {
		return false
	}
	_ = os.Chmod(dir, info.Mode()&^0o022) // CheckOwner refuses the directory if this fails
	return true
}
