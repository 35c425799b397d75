//go:build !windows

package atomicfile

import (
	"io/fs"
	"os"
)

// createTemporary creates a file that only the user can open.
func createTemporary(dir, prefix string, _ fs.FileMode) (*os.File, error) {
	return os.CreateTemp(dir, prefix+"*")
}
