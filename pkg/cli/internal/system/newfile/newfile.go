// Package newfile writes source files for the user, and never overwrites one.
package newfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Write creates a file and its directory. The error is fs.ErrExist if the path is taken. A failed write leaves no file.
func Write(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("create the directory of %s: %w", path, err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
