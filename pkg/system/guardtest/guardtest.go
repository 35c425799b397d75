// Package guardtest tests that a store in files acknowledges no write after its files are lost, and that a restart
// makes it work again.
package guardtest

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// Lost is a part of the error for a lost file.
const Lost = "was deleted or replaced while it was in use"

// Store is an open store. Write returns nil if it acknowledges a key, which consists of hexadecimal digits.
type Store struct {
	Write func(key string) error
	Has   func(key string) bool
	Close func()
}

// Subject is one kind of store.
type Subject struct {
	// Open opens the store in a directory, which exists.
	Open func(t *testing.T, directory string) Store
	// Data is the file with the keys, relative to the directory. It is empty if a part of the store cannot be restored.
	Data string
	// NoticesOverwriting says that the store notices an older copy that is written onto Data.
	NoticesOverwriting bool
	// Redundant are the files whose deletion loses no key.
	Redundant []string
}

// The keys are in the backup, written after it, written after the loss, and written after the restart.
const backedUp, recent, refused, later = "a1", "a2", "a3", "a4"

// loss is what a user does to the files. kept are the keys that the store has afterwards.
type loss struct {
	cause func(backup, directory string) error
	kept  []string
}

// SkipOnWindows skips a test that deletes open files.
func SkipOnWindows(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be deleted or replaced")
	}
}

// Run runs the suite.
func Run(t *testing.T, subject Subject) {
	t.Helper()
	SkipOnWindows(t)
	for name, l := range subject.losses() {
		t.Run(name, func(t *testing.T) {
			backup, directory := t.TempDir(), t.TempDir()
			s := subject.Open(t, directory)
			require.NoError(t, s.Write(backedUp))
			s.Close()
			require.NoError(t, os.CopyFS(backup, os.DirFS(directory)))

			s = subject.Open(t, directory)
			require.NoError(t, s.Write(recent))
			require.True(t, s.Has(recent))
			require.NoError(t, l.cause(backup, directory))
			first, second := s.Write(refused), s.Write(refused)
			s.Close()
			require.ErrorContains(t, first, Lost)
			require.Error(t, second)

			require.NoError(t, os.MkdirAll(directory, 0o700))
			s = subject.Open(t, directory)
			require.NoError(t, s.Write(later))
			s.Close()
			s = subject.Open(t, directory)
			defer s.Close()
			var found []string
			for _, key := range []string{backedUp, recent, refused, later} {
				if s.Has(key) {
					found = append(found, key)
				}
			}
			require.Equal(t, append(l.kept, later), found)
		})
	}
}

func (s Subject) losses() map[string]loss {
	remove := func(name string) func(_, directory string) error {
		return func(_, directory string) error { return os.RemoveAll(filepath.Join(directory, name)) }
	}
	all := map[string]loss{
		"the directory is deleted": {remove("."), nil},
		"the directory is restored": {func(backup, directory string) error {
			if err := os.RemoveAll(directory); err != nil {
				return err
			}
			return os.CopyFS(directory, os.DirFS(backup))
		}, []string{backedUp}},
	}
	if s.Data != "" {
		all["the file is deleted"] = loss{remove(s.Data), nil}
		all["the file is restored"] = loss{func(backup, directory string) error {
			return atomicfile.Rename(filepath.Join(backup, s.Data), filepath.Join(directory, s.Data))
		}, []string{backedUp}}
	}
	if s.NoticesOverwriting {
		all["the file is overwritten"] = loss{func(backup, directory string) error {
			content, err := os.ReadFile(filepath.Join(backup, s.Data))
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(directory, s.Data), content, 0o600)
		}, []string{backedUp}}
	}
	for _, name := range s.Redundant {
		all[name+" is deleted"] = loss{remove(name), []string{backedUp, recent}}
	}
	return all
}
