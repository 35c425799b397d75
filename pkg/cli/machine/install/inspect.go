package install

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// Condition is the result of comparing an installed program with the one that Init
// installed and the one that the CLI contains.
type Condition string

// The conditions.
const (
	Current Condition = "current" // the CLI's program
	Other   Condition = "other"   // unchanged, but from another build
	Missing Condition = "missing"
	Damaged Condition = "damaged" // changed since it was installed
	Foreign Condition = "foreign" // not installed by Init
)

// Program is an installed program, or one that should be.
type Program struct {
	Name, Path string
	Condition  Condition
}

// Inspection is the state of the installed runtime.
type Inspection struct {
	// Version is the installed version, or "" if Init has not run.
	Version string
	// Carried is the version that the CLI can install.
	Carried  string
	Programs []Program
}

// InstalledVersion returns the version that Init has installed, or "" if Init has not run.
func InstalledVersion(l layout.Layout) (string, error) {
	inv, err := readInventory(withPrograms(l))
	return inv.Version, err
}

// Inspect compares the content of the installed programs with what it should be.
func Inspect(l layout.Layout, s Source) (*Inspection, error) {
	l = withPrograms(l)
	inv, err := readInventory(l)
	if err != nil {
		return nil, err
	}
	carried, err := s.programs(l, inv.hashProgram)
	if err != nil {
		return nil, err
	}
	found := &Inspection{Version: inv.Version, Carried: carried.Version}
	for _, name := range programs {
		path := l.Program(name)
		made, installed := inv.find(l.Relative(path))
		i := slices.IndexFunc(carried.Programs, func(p embed.Program) bool { return p.Name == name })
		if !installed && i < 0 && !layout.Exists(path) || inv.Version != "" && isDeferred(l, inv, name) {
			continue
		}
		p := Program{Name: name, Path: path}
		sum, _, err := inv.hashProgram(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			p.Condition = Missing
		case err != nil:
			return nil, err
		case i >= 0 && sum == carried.Programs[i].SHA256:
			p.Condition = Current
		case !installed:
			p.Condition = Foreign
		case sum == made.SHA256:
			p.Condition = Other
		default:
			p.Condition = Damaged
		}
		found.Programs = append(found.Programs, p)
	}
	return found, nil
}

// Repair installs the CLI's programs in place of all that differ from them.
func Repair(ctx context.Context, l layout.Layout, s Source) (*InitReport, error) {
	return install(ctx, installer{layout: l, source: s, verify: true}, nil)
}

// VerifyPayload checks the programs inside the CLI and returns their number.
func (s Source) VerifyPayload(ctx context.Context) (int, error) {
	m, err := s.manifest()
	if m == nil || err != nil {
		return 0, err
	}
	// Unpacking takes seconds, so it only serves to name the damaged program.
	if sum, err := embed.Checksum(s.Payload, embed.ProgramsFile); err == nil && sum == m.Checksum {
		return len(m.Programs), ctx.Err()
	}
	for _, p := range m.Programs {
		if err := s.verify(ctx, p); err != nil {
			return 0, fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return len(m.Programs), nil
}

func (s Source) verify(ctx context.Context, p embed.Program) error {
	r, err := s.Open(p.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	h := sha256.New()
	size, err := io.Copy(h, &contextReader{ctx, r})
	if err != nil {
		return err
	}
	return check(p, size, hex.EncodeToString(h.Sum(nil)))
}

// Leftovers lists the temporary files of an interrupted installation. It returns none
// while an installation is running.
func Leftovers(l layout.Layout) ([]string, error) {
	lock := installLock(l)
	busy, err := filelock.Held(lock)
	if busy || err != nil {
		return nil, err
	}
	left, err := unfinished(l)
	if err == nil && layout.Exists(lock) {
		left = append(left, lock)
	}
	return left, err
}

// RemoveLeftovers removes the files that Leftovers lists, and returns them.
func RemoveLeftovers(l layout.Layout) (removed []string, err error) {
	release, err := filelock.Acquire(installLock(l))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, release()) }() // also removes the lock file
	left, err := unfinished(l)
	if err != nil {
		return nil, err
	}
	return left, removeAll(left)
}

func unfinished(l layout.Layout) ([]string, error) {
	var left []string
	for _, name := range append([]string{l.Relative(l.Inventory())}, defaultFiles...) {
		files, err := atomicfile.Unfinished(l.Absolute(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		left = append(left, files...)
	}
	files, err := os.ReadDir(l.Bin())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, f := range files {
		if isTemporary(f.Name()) {
			left = append(left, filepath.Join(l.Bin(), f.Name()))
		}
	}
	return left, nil
}

// ForeignFiles lists the files in the programs' directory that Init did not create.
func ForeignFiles(l layout.Layout) ([]string, error) {
	inv, err := readInventory(l)
	if err != nil {
		return nil, err
	}
	files, err := os.ReadDir(l.Bin())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var foreign []string
	for _, f := range files {
		path := filepath.Join(l.Bin(), f.Name())
		if _, ours := inv.find(l.Relative(path)); !ours && !isTemporary(f.Name()) {
			foreign = append(foreign, path)
		}
	}
	return foreign, nil
}
