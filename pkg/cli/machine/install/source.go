package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// programs are all that Init can install. There is no daprd-all for Windows.
var programs = []string{layout.Daprd, layout.DaprdAll, layout.ControlPlane}

// Source is where the runtime's programs are installed from: the CLI contains them, or else
// they are in the same directory as the CLI.
type Source struct {
	// Payload has the programs inside the CLI. It may be empty.
	Payload fs.FS
	// LinuxPayloads have the programs for container images.
	LinuxPayloads []fs.FS
	// Beside is the directory of the CLI.
	Beside string
	// Version is the version of the CLI.
	Version string
}

// NewSource returns the source for the CLI with the given path.
func NewSource(executable string) Source {
	return Source{
		Payload:       embed.Payload(),
		LinuxPayloads: embed.LinuxPayloads(),
		Beside:        filepath.Dir(executable),
		Version:       version.Version(),
	}
}

// FindDaprd returns the path of a daprd with the version of the CLI. If the installed one
// differs, it installs the one inside the CLI. It refuses an installed one that other users
// can replace.
func FindDaprd(ctx context.Context, l layout.Layout, s Source) (string, error) {
	l = withPrograms(l)
	path, err := findDaprd(ctx, l, s)
	if err == nil && path == l.Daprd() {
		err = l.CheckOwner()
	}
	return path, err
}

func findDaprd(ctx context.Context, l layout.Layout, s Source) (string, error) {
	manifest, err := s.manifest()
	if err != nil {
		return "", err
	}
	if manifest == nil {
		return s.findWithoutPayload(l)
	}
	if inv, err := readInventory(l); err == nil && isCurrent(l, inv, manifest) {
		return l.Daprd(), nil
	}
	if _, err := install(ctx, installer{layout: l, source: s, allDrivers: !Initialised(l)}, nil); err != nil {
		return "", err
	}
	return l.Daprd(), nil
}

// FindCurrent returns the path of an installed program that is the one inside the CLI, and that no other user can replace.
// Unlike FindDaprd, it installs nothing.
func FindCurrent(l layout.Layout, s Source, name string) (path string, ok bool) {
	l = withPrograms(l)
	manifest, _ := s.manifest() // whoever unpacks the program reports the error
	inv, err := readInventory(l)
	if l.Root == "" || manifest == nil || err != nil || l.CheckOwner() != nil {
		return "", false
	}
	return l.Program(name), slices.ContainsFunc(manifest.Programs, func(p embed.Program) bool { return p.Name == name && isInstalled(l, inv, p) })
}

// AddAllDrivers installs daprd-all beside a daprd that FindDaprd has returned, if Init has left
// it out.
func AddAllDrivers(ctx context.Context, daprd string, s Source) error {
	l := layout.Layout{Root: filepath.Dir(filepath.Dir(daprd))}
	if daprd != l.Daprd() || !Initialised(l) || layout.Exists(l.DaprdAll()) {
		return nil
	}
	m, err := s.manifest()
	if m == nil || !slices.ContainsFunc(m.Programs, func(p embed.Program) bool { return p.Name == layout.DaprdAll }) {
		return err
	}
	_, err = install(ctx, installer{layout: l, source: s, allDrivers: true}, nil)
	return err
}

// isDeferred reports whether a program is daprd-all, and has not been needed yet. Once it is
// there, it is always replaced together with daprd, which must not start one of another version.
func isDeferred(l layout.Layout, inv inventory, name string) bool {
	_, installed := inv.find(l.Relative(l.DaprdAll()))
	return name == layout.DaprdAll && !installed && !layout.Exists(l.DaprdAll())
}

func (s Source) findWithoutPayload(l layout.Layout) (string, error) {
	beside := filepath.Join(s.Beside, layout.ExecutableName(layout.Daprd))
	if isFile(beside) {
		return beside, nil
	}
	inv, err := readInventory(l)
	if err != nil {
		return "", err
	}
	if inv.Version == s.Version && isFile(l.Daprd()) {
		return l.Daprd(), nil
	}
	return "", s.missing(l)
}

func (s Source) missing(l layout.Layout) error {
	return fmt.Errorf(`daprd version %s was not found, neither at %s nor at %s, and this dapr was built without it; in the source tree, run "make build" and use bin/dapr, or run "go build -o %s ./cmd/daprd"`,
		s.Version, filepath.Join(s.Beside, layout.ExecutableName(layout.Daprd)), l.Daprd(), filepath.Join(s.Beside, layout.ExecutableName(layout.Daprd)))
}

// manifest lists the programs inside the CLI. It returns nil if there are none.
func (s Source) manifest() (*embed.Manifest, error) {
	m, err := embed.ReadManifest(s.Payload)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // a CLI without payload is valid
	}
	return m, err
}

// programs lists the programs of the source: those inside the CLI, else those beside it.
func (s Source) programs(l layout.Layout, hash func(path string) (sum string, size int64, err error)) (*embed.Manifest, error) {
	m, err := s.manifest()
	if m != nil || err != nil {
		return m, err
	}
	m = &embed.Manifest{Version: s.Version}
	for _, name := range programs {
		path := filepath.Join(s.Beside, layout.ExecutableName(name))
		if !isFile(path) || path == l.Program(name) {
			continue
		}
		sum, size, err := hash(path)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		m.Programs = append(m.Programs, embed.Program{Name: name, Size: size, SHA256: sum})
	}
	return m, nil
}

// Open returns the content of a program. name has no ".exe".
func (s Source) Open(name string) (io.ReadCloser, error) {
	program, err := embed.Open(s.Payload, name)
	if errors.Is(err, fs.ErrNotExist) {
		return os.Open(filepath.Join(s.Beside, layout.ExecutableName(name)))
	}
	return program, err
}

// isCurrent reports whether the installed programs match the manifest. It compares the
// hashes in the inventory, not the content.
func isCurrent(l layout.Layout, inv inventory, m *embed.Manifest) bool {
	for _, p := range m.Programs {
		if !isInstalled(l, inv, p) && !isDeferred(l, inv, p.Name) {
			return false
		}
	}
	return inv.Version == m.Version
}

func isInstalled(l layout.Layout, inv inventory, p embed.Program) bool {
	path := l.Program(p.Name)
	made, ok := inv.find(l.Relative(path))
	if !ok || made.SHA256 != p.SHA256 {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() == p.Size
}

// hasContent reports whether the installed program has the content that the manifest says.
func hasContent(l layout.Layout, p embed.Program) bool {
	sum, _, err := hashFile(l.Program(p.Name))
	return err == nil && sum == p.SHA256
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
