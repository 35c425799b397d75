// Package export writes a project as a Helm chart or as a Compose project, for teams with their own pipeline.
package export

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// File is a file of an export.
type File struct {
	Content []byte
	// Private keeps other users of the machine from reading it.
	Private bool
	// Shared says that the user may change the file too, so its content builds on what is there. It is never removed, and
	// the record, which is meant for Git, has no checksum of it.
	Shared bool
}

// Files has the files of an export by their relative paths, with slashes.
type Files map[string]File

const (
	// recordName is the file that says which files an export has written, so that the next one knows what the user has changed.
	recordName    = ".dapr-export.json"
	recordVersion = 2
	// versionWithoutMemory is the version of the records that have only checksums.
	versionWithoutMemory = 1
	// privateDir is a directory that only the user may enter, so the files that containers mount from it can be readable.
	privateDir = ".dapr"
)

type record struct {
	Version int `json:"version"`
	// Files has the SHA-256 of each file.
	Files map[string]string `json:"files"`
	Memory
}

// checksum ignores the line endings that Git changes on Windows.
func checksum(content []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.ReplaceAll(string(content), "\r\n", "\n"))))
}

// Write writes the files into a directory, and removes those that only an earlier export had. If the user has changed
// one of either, it changes nothing. Recall returns the Memory afterwards.
func (files Files) Write(dir string, m Memory) error {
	old, err := readRecord(dir)
	if err != nil {
		return err
	}
	next := record{Version: recordVersion, Files: map[string]string{}, Memory: m}
	for path, file := range files {
		if !file.Shared {
			next.Files[path] = checksum(file.Content)
		}
	}
	if changed := changedFiles(dir, old, next); len(changed) > 0 {
		return fmt.Errorf("nothing was written, because you have changed %s in %s: keep your changes in a file of your own, and delete these", strings.Join(changed, ", "), dir)
	}
	for path, file := range files {
		if err := write(dir, path, file); err != nil {
			return err
		}
	}
	for path := range old.Files {
		if _, stays := files[path]; !stays {
			if err := os.Remove(filepath.Join(dir, path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	text, _ := json.MarshalIndent(next, "", "  ") // it has only strings and numbers
	return write(dir, recordName, File{Content: append(text, '\n')})
}

func readRecord(dir string) (r record, err error) {
	path := filepath.Join(dir, recordName)
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	isValid := json.Unmarshal(text, &r) == nil && (r.Version == recordVersion || r.Version == versionWithoutMemory)
	slots := slices.Sorted(maps.Values(r.Slots))
	for i, slot := range slots {
		isValid = isValid && slot >= 0 && slot < maxSlots && (i == 0 || slot != slots[i-1])
	}
	for name := range r.Files {
		isValid = isValid && filepath.IsLocal(name)
	}
	if !isValid {
		return record{}, fmt.Errorf("%s is damaged, or was written by a newer dapr: restore it, upgrade dapr, or export into another directory", path)
	}
	return r, nil
}

// changedFiles returns the files that have neither their old nor their next content.
func changedFiles(dir string, old, next record) (changed []string) {
	all := maps.Clone(next.Files)
	maps.Copy(all, old.Files)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		content, err := textfile.Read(filepath.Join(dir, path))
		isKnown := err == nil && slices.Contains([]string{old.Files[path], next.Files[path]}, checksum(content))
		if !isKnown && !errors.Is(err, fs.ErrNotExist) {
			changed = append(changed, path)
		}
	}
	return changed
}

func write(dir, name string, file File) error {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if strings.HasPrefix(name, privateDir+"/") {
		if err := os.Chmod(filepath.Dir(path), 0o700); err != nil {
			return err
		}
	}
	// The user may keep the passwords elsewhere, behind a link.
	if target, err := filepath.EvalSymlinks(path); err == nil && file.Shared {
		path = target
	}
	mode := fs.FileMode(0o644)
	if file.Private {
		mode = 0o600
	}
	return atomicfile.WriteFile(path, file.Content, mode)
}
