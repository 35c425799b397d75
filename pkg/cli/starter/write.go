package starter

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// Write creates the project below the working directory. Its directory may exist, but none of its files. After an error,
// no new file remains.
func (p *Project) Write() error {
	paths := slices.Sorted(maps.Keys(p.files))
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s exists, so nothing was written: choose another name, or move the file away", path)
		}
	}
	for i, path := range paths {
		if err := p.write(path); err != nil {
			for _, written := range paths[:i] {
				err = errors.Join(err, os.Remove(written))
			}
			return fmt.Errorf("create the project: %w", err)
		}
	}
	return nil
}

func (p *Project) write(path string) error {
	if filepath.Base(path) == "secrets.json" {
		return atomicfile.WriteNewPrivate(path, p.files[path])
	}
	return atomicfile.WriteNew(path, p.files[path])
}
