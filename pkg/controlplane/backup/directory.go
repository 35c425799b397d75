package backup

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

const (
	// unfinished is the file of a running attempt. One that a crash has left is overwritten.
	unfinished = ".unfinished"
	nameTime   = "20060102T150405Z"
)

// fileName matches the time at which a backup was complete, and its number of jobs.
var fileName = regexp.MustCompile(`^(\d{8}T\d{6}Z)-(\d{1,9})\.export\.gz$`)

// A directory has backups, which are exports in gzip. Files with other names are never touched. Only one process may write.
type dir string

type file struct {
	name string
	made time.Time
	jobs int
}

func (f dir) path(name string) string { return filepath.Join(string(f), name) }

// prepare creates the directory.
func (f dir) prepare() error {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return fmt.Errorf("--folder: %w", err)
	}
	return nil
}

// list returns the backups, with the newest first.
func (f dir) list() ([]file, error) {
	entries, err := os.ReadDir(string(f))
	if err != nil {
		return nil, fmt.Errorf("list the backups: %w", err)
	}
	var files []file
	for _, entry := range slices.Backward(entries) {
		parts := fileName.FindStringSubmatch(entry.Name())
		if parts == nil {
			continue
		}
		made, err := time.Parse(nameTime, parts[1])
		if err != nil {
			continue
		}
		jobs, _ := strconv.Atoi(parts[2]) // the pattern allows only small numbers
		files = append(files, file{entry.Name(), made, jobs})
	}
	return files, nil
}

// add stores what export writes. The file gets its name only when it is complete and on the disk.
func (f dir) add(export func(io.Writer) (jobs int, err error)) (file, error) {
	out, err := os.OpenFile(f.path(unfinished), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return file{}, err
	}
	defer os.Remove(out.Name())
	defer out.Close()
	packed := gzip.NewWriter(out)
	jobs, err := export(packed)
	if err != nil {
		return file{}, err
	}
	if err := errors.Join(packed.Close(), out.Sync(), out.Close()); err != nil {
		return file{}, err
	}
	made := time.Now().UTC().Truncate(time.Second)
	name := fmt.Sprintf("%s-%d.export.gz", made.Format(nameTime), jobs)
	if err := atomicfile.Rename(out.Name(), f.path(name)); err != nil {
		return file{}, err
	}
	return file{name, made, jobs}, atomicfile.SyncDirectory(string(f))
}

// prune deletes all but the newest keep backups. A scheduler that has lost its data starts empty, and its backups
// would displace the good ones, so the last backup from before the data was created stays too.
func (f dir) prune(keep int, created time.Time) error {
	files, err := f.list()
	if err != nil {
		return err
	}
	// Names have whole seconds, so a backup of the new data can seem up to a second older than that data.
	created = created.Truncate(time.Second)
	beforeLoss := slices.IndexFunc(files, func(b file) bool { return b.made.Before(created) })
	for i := keep; i < len(files); i++ {
		if i == beforeLoss {
			continue
		}
		if err := os.Remove(f.path(files[i].name)); err != nil {
			return fmt.Errorf("delete an old backup: %w", err)
		}
	}
	return nil
}

// unpack writes the export in a backup. It writes nothing if the checksum is wrong.
func (f dir) unpack(name string, w io.Writer) error {
	in, err := os.Open(f.path(name))
	if err != nil {
		return err
	}
	defer in.Close()
	if err := gunzip(io.Discard, in); err != nil {
		return fmt.Errorf("%s is damaged, so choose an earlier backup: %w", name, err)
	}
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return gunzip(w, in)
}

func gunzip(w io.Writer, r io.Reader) error {
	export, err := gzip.NewReader(r)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, export) //nolint:gosec // the data is only passed on, and the import has a limit
	return err
}
