package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// This file writes source files for the user, and never overwrites one.

// WriteNew creates a file and its directory. The error is fs.ErrExist if the path is taken. A failed write leaves no file.
func WriteNew(path, text string) error { return writeNew(path, text, 0o644) }

// WriteNewPrivate is WriteNew for a file that only its owner may read.
func WriteNewPrivate(path, text string) error { return writeNew(path, text, 0o600) }

func writeNew(path, text string, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("create the directory of %s: %w", path, err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
