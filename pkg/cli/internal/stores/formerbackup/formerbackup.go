// Package formerbackup keeps a backup from replacing the only file that has some jobs or reminders. It has the one rule
// of "dapr state export", "dapr scheduler export" and "dapr backup".
//
// The former file is copied, and the new one is still written, so that a loss in the scheduler stops no nightly backup.
package formerbackup

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/internal/jobs/lineage"
	"github.com/hyperdapr/dapr/pkg/quantity"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

const suffix = ".previous"

// Keep copies the backup at path if it has jobs that next lacks, unless the scheduler proves that it has lost none since.
// read returns the jobs of that backup. Call Keep when the next backup is complete, and before it replaces the file.
func Keep(path string, next *Jobs, read func(*os.File) (Jobs, error), warn func(format string, args ...any)) error {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // Opening a pipe would block.
		return nil // There is no backup to keep.
	}
	file, err := os.Open(path)
	if err != nil {
		warn("The earlier backup is replaced without a comparison of its jobs: %v", err)
		return nil
	}
	defer file.Close()
	former, err := read(file)
	if err != nil {
		return err
	}
	missing := former.countMissingIn(next)
	if missing == 0 || lineage.Continues(next.Lineage, former.Lineage) {
		return nil
	}
	kept := freeName(path + suffix)
	err = atomicfile.WriteStream(kept, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, info.Size()))
		return err
	}, 0o600)
	if err != nil {
		return fmt.Errorf("keep the earlier backup, which has jobs or reminders that this one lacks: %w", err)
	}
	warn("This backup lacks %s of the earlier one, counting reminders and delayed events, and the scheduler may have lost data or be another one. "+
		"The earlier backup is kept as %s: restore from it, or delete it%s", quantity.Count(missing, "job"), kept, describeCopies(path+suffix))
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
