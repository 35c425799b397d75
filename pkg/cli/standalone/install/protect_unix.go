//go:build !windows

package install

import (
	"io/fs"
	"os"
)

// protect takes from other users the permission to write to a folder, and reports whether they had it.
func protect(folder string, info fs.FileInfo) (exposed bool) {
	if info.Mode().Perm()&0o022 == 0 {
		return false
	}
	_ = os.Chmod(folder, info.Mode()&^0o022) // CheckOwner refuses the folder if this fails
	return true
}
