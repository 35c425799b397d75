// Package coverflush saves the coverage of a program that tests start with an empty environment, and often kill. Go
// alone needs GOCOVERDIR, and saves only at a regular exit. Programs import it only under the build tag "coverage".
package coverflush

import (
	"cmp"
	"os"
	"path/filepath"
	"runtime/coverage"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// interval returns the time until the next save, which is lost if the process is killed. It grows, because 50 sidecars
// that save twice a second take a large part of a core.
func interval(age time.Duration) time.Duration { return max(500*time.Millisecond, age/10) }

// directory is set by the linker.
var directory string

func init() {
	_ = os.Setenv("GOCOVERDIR", directory) //nolint:forbidigo // The main package reads it when it is initialized.
	go func() {
		var name string
		for started := time.Now(); ; {
			time.Sleep(interval(time.Since(started)))
			name = save(name)
		}
	}()
}

// save replaces the file of counters with a name, or creates one for "", and returns the name. It ignores errors,
// because tests compare the program's output, and the next call saves the same counters.
func save(name string) string {
	scratch, err := os.MkdirTemp(directory, "")
	if err != nil {
		return name
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	if coverage.WriteCountersDir(scratch) != nil {
		return name
	}
	written, _ := os.ReadDir(scratch)
	for _, file := range written {
		name = cmp.Or(name, file.Name())
		_ = atomicfile.Rename(filepath.Join(scratch, file.Name()), filepath.Join(directory, name))
	}
	return name
}
