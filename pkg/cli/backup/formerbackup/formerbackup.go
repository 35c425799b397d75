// Package formerbackup keeps a backup from replacing the only file that has lost data. It has the one rule of
// "dapr state export", "dapr scheduler export" and "dapr backup", which compares the two files and nothing else.
//
// The former file is copied, and the new one is still written, so that a loss stops no nightly backup.
package formerbackup

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const suffix = ".previous"

// Keep copies the backup at path if it may be from another source than next, or has far more of anything. read
// adds that backup to empty Contents. Call Keep when the next backup is complete, and before it replaces the file.
func Keep(path string, next *Contents, read func(*os.File, *Contents) error, warn func(format string, args ...any)) error {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // Opening a pipe would block.
		return nil // There is no backup to keep.
	}
	file, err := os.Open(path)
	if err != nil {
		warn("The earlier backup is replaced without a comparison: %v", err)
		return nil
	}
	defer file.Close()
	former := NewContents(next.now)
	if err := read(file, former); err != nil {
		return err
	}
	why := former.whyKeep(next)
	if why == "" {
		return nil
	}
	kept := freeName(path + suffix)
	err = atomicfile.WriteStream(kept, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, info.Size()))
		return err
	}, 0o600)
	if err != nil {
		return fmt.Errorf("keep the earlier backup, which %s: %w", why, err)
	}
	warn("The earlier backup %s, so it is kept as %s: restore from it, or delete it%s", why, kept, describeCopies(path+suffix))
	return nil
}

// describeCopies makes their growth visible, because nothing deletes them.
func describeCopies(name string) string {
	entries, _ := os.ReadDir(filepath.Dir(name)) // The warning does not depend on it.
	var files int
	var size int64
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasPrefix(entry.Name(), filepath.Base(name)) {
			files++
			size += info.Size()
		}
	}
	if files < 2 {
		return ""
	}
	return fmt.Sprintf(". There are now %d such copies, with %s", files, quantity.Format(size))
}

// freeName numbers the name if it is taken, because a second loss must not replace the backup from before the first.
func freeName(name string) string {
	free := name
	for n := 2; ; n++ {
		if _, err := os.Lstat(free); err != nil {
			return free
		}
		free = fmt.Sprintf("%s-%d", name, n)
	}
}
