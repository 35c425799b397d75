// Package install installs the runtime on this machine, inspects and repairs it, and removes it.
package install

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"golang.org/x/mod/semver"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

const (
	configFile     = "config.yaml"
	statestoreFile = defaults.StateStoreFile
	pubsubFile     = defaults.PubSubFile
)

// defaultFiles are the templates in embed.Selfhosted, and the paths of their files in the
// runtime directory.
var defaultFiles = []string{
	configFile, statestoreFile, pubsubFile,
	"components/binarystore.yaml" + defaults.FileEnding,
	"components/searchstore.yaml" + defaults.FileEnding,
	"components/vectorstore.yaml" + defaults.FileEnding,
}

// Outcome is the result of Init.
type Outcome string

// The outcomes.
const (
	Installed  Outcome = "installed"  // for the first time
	Upgraded   Outcome = "upgraded"   // from an older version
	Downgraded Outcome = "downgraded" // from a newer version
	Replaced   Outcome = "replaced"   // another build of the same version
	Repaired   Outcome = "repaired"   // files were missing
	Unchanged  Outcome = "unchanged"
)

// InitReport describes what Init did.
type InitReport struct {
	Outcome Outcome
	// Version is the installed version. Previous is the one before, or "".
	Version, Previous string
	// Created, Replaced and Kept are absolute paths of files. Kept files existed before.
	Created, Replaced, Kept []string
	// Deleted are the absolute paths of optional defaults that the user has deleted, and that Init has not created again.
	Deleted []string
}

// InitOptions are options of Init.
type InitOptions struct {
	// Slim leaves out the default components.
	Slim bool
	// CommonDrivers leaves out daprd-all, the largest program, unless it has been installed
	// before. AddAllDrivers installs it later.
	CommonDrivers bool
}

// Init installs the runtime: the programs, the default resources and the directories that they
// need. Programs of another version are replaced. Other files that exist are kept. If a
// step fails, Init restores the previous state.
func Init(ctx context.Context, l layout.Layout, s Source, opts InitOptions) (*InitReport, error) {
	templates := defaultFiles
	if opts.Slim {
		templates = []string{configFile}
	}
	return install(ctx, installer{layout: l, source: s, allDrivers: !opts.CommonDrivers}, templates)
}

func installLock(l layout.Layout) string { return filepath.Join(l.Root, "init.lock") }

// install installs the CLI's programs and those of the templates whose files are missing.
func install(ctx context.Context, in installer, templates []string) (_ *InitReport, err error) {
	l := in.layout
	existed := layout.Exists(l.Root)
	// Several "dapr run" may install the runtime at the same time.
	release, err := filelock.Acquire(installLock(l))
	if err != nil {
		return nil, layout.AdviseFolder(err)
	}
	defer func() {
		err = errors.Join(err, release())
		if err != nil && !existed {
			_ = os.Remove(l.Root) // succeeds only if the directory is empty
		}
	}()

	if in.inventory, err = readInventory(l); err != nil {
		return nil, err
	}
	in.report.Previous = in.inventory.Version
	defer func() {
		if err != nil {
			err = errors.Join(err, in.rollback())
		}
	}()
	if err := in.install(ctx, templates); err != nil {
		return nil, err
	}
	in.cleanUp()
	return &in.report, nil
}

// installer is one run of install.
type installer struct {
	layout layout.Layout
	source Source
	// verify compares the content of the installed programs, which is slower than relying on
	// the inventory.
	verify bool
	// allDrivers installs daprd-all even if it is deferred.
	allDrivers bool

	inventory inventory
	report    InitReport
	// undo has a function for each step, which rollback calls in reverse order.
	undo []func() error
}

func (in *installer) install(ctx context.Context, templates []string) error {
	l := in.layout
	hadComponents := layout.Exists(l.Components())
	for _, dir := range []struct {
		path string
		perm fs.FileMode
	}{{l.Root, 0o755}, {l.Bin(), 0o755}, {l.Components(), 0o755}, {l.Data(), 0o700}} {
		if err := in.makeDir(dir.path, dir.perm); err != nil {
			return err
		}
	}
	manifest, err := in.source.programs(l, hashFile)
	if err != nil {
		return err
	}
	if err := in.installPrograms(ctx, manifest); err != nil {
		return err
	}
	if err := in.syncDefaultStore(); err != nil {
		return err
	}
	for _, name := range templates {
		if hadComponents && in.isDeclined(name) {
			in.report.Deleted = append(in.report.Deleted, l.Absolute(name))
			continue
		}
		if err := in.render(name); err != nil {
			return err
		}
	}
	// The service outlives the apps, and apps that start again would keep the former build running for ever.
	if slices.Contains(in.report.Replaced, l.ControlPlane()) {
		if err := local.Stop(ctx, l); err != nil {
			return fmt.Errorf("stop the local service of the former runtime: %w", err)
		}
	}
	in.report.Version = manifest.Version
	in.report.Outcome = in.outcome()
	if in.report.Outcome == Unchanged {
		return nil
	}
	in.inventory.Version = manifest.Version
	return in.inventory.write(l)
}

func (in *installer) outcome() Outcome {
	r := in.report
	switch {
	case r.Previous == "":
		return Installed
	case r.Previous != r.Version && semver.Compare("v"+r.Previous, "v"+r.Version) > 0:
		return Downgraded
	case r.Previous != r.Version:
		return Upgraded
	case len(r.Replaced) > 0:
		return Replaced
	case len(r.Created) > 0:
		return Repaired
	default:
		return Unchanged
	}
}

func (in *installer) makeDir(dir string, perm fs.FileMode) error {
	rel := in.layout.Relative(dir)
	err := os.Mkdir(dir, perm)
	if errors.Is(err, fs.ErrExist) {
		info, err := os.Stat(dir)
		if err == nil && !info.IsDir() {
			err = fmt.Errorf("%s is a file, but must be a directory: move it away", dir)
		}
		if err == nil && protect(dir, info) {
			in.verify = true // others may have changed programs
		}
		// The runtime directory is made by the lock in it, before this.
		if rel == "." {
			in.inventory.set(item{Path: rel, Folder: true})
		}
		return err
	}
	if err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	in.undo = append(in.undo, func() error { return os.Remove(dir) })
	in.inventory.set(item{Path: rel, Folder: true})
	return nil
}

// installPrograms unpacks all programs to temporary files, and then replaces the old ones.
func (in *installer) installPrograms(ctx context.Context, m *embed.Manifest) error {
	l := in.layout
	hasDaprd := slices.ContainsFunc(m.Programs, func(p embed.Program) bool { return p.Name == layout.Daprd })
	if !hasDaprd && (in.inventory.Version != m.Version || !isFile(l.Daprd())) {
		return in.source.missing(l)
	}
	var wanted []embed.Program
	for _, p := range m.Programs {
		if !in.allDrivers && isDeferred(l, in.inventory, p.Name) {
			continue
		}
		if !isInstalled(l, in.inventory, p) || in.verify && !hasContent(l, p) {
			wanted = append(wanted, p)
		}
	}
	slices.SortStableFunc(wanted, func(a, b embed.Program) int { return slices.Index(programs, a.Name) - slices.Index(programs, b.Name) })
	unpacked := make([]string, len(wanted))
	group, ctx := errgroup.WithContext(ctx)
	for i, p := range wanted {
		group.Go(func() (err error) {
			unpacked[i], err = in.unpack(ctx, p)
			return err
		})
	}
	err := group.Wait()
	in.undo = append(in.undo, func() error { return removeAll(unpacked) })
	if err != nil {
		return err
	}
	for i, p := range wanted {
		if err := in.replace(unpacked[i], l.Program(p.Name)); err != nil {
			return err
		}
		in.inventory.set(item{Path: l.Relative(l.Program(p.Name)), Size: p.Size, SHA256: p.SHA256, Checksum: checksumOf(l.Program(p.Name))})
	}
	return nil
}

// unpack writes a program to a temporary file and checks it. If it fails, it still returns
// the name of a file that it created.
func (in *installer) unpack(ctx context.Context, p embed.Program) (name string, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("unpack %s: %w", p.Name, err)
		}
	}()
	r, err := in.source.Open(p.Name)
	if err != nil {
		return "", err
	}
	defer r.Close()
	f, err := os.CreateTemp(in.layout.Bin(), "."+p.Name+newMark+"*")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := sha256.New()
	size, err := io.Copy(io.MultiWriter(f, h), &contextReader{ctx, r})
	if err != nil {
		return f.Name(), err
	}
	if err := check(p, size, hex.EncodeToString(h.Sum(nil))); err != nil {
		return f.Name(), err
	}
	if err := f.Chmod(0o755); err != nil {
		return f.Name(), err
	}
	return f.Name(), f.Sync()
}

// check compares size and hash of an unpacked program with the manifest.
func check(p embed.Program, size int64, sum string) error {
	if size != p.Size || sum != p.SHA256 {
		return fmt.Errorf("this copy of dapr is damaged, install it again: the program has %d bytes with SHA-256 %s instead of %d with %s", size, sum, p.Size, p.SHA256)
	}
	return nil
}

// replace moves a new program to its place. It renames the old one instead of removing it:
// rollback may need it, and Windows cannot remove a running program.
func (in *installer) replace(from, to string) error {
	if !layout.Exists(to) {
		if err := atomicfile.Rename(from, to); err != nil {
			return fmt.Errorf("install %s: %w", to, err)
		}
		in.undo = append(in.undo, func() error { return atomicfile.Remove(to) })
		in.report.Created = append(in.report.Created, to)
		return nil
	}
	backup := backupName(to)
	if err := atomicfile.Rename(to, backup); err != nil {
		return fmt.Errorf("rename the old %s: %w", to, err)
	}
	in.undo = append(in.undo, func() error { return atomicfile.Rename(backup, to) })
	if err := atomicfile.Rename(from, to); err != nil {
		return fmt.Errorf("install %s: %w", to, err)
	}
	in.report.Replaced = append(in.report.Replaced, to)
	return nil
}

// Temporary names of programs have one of these after the program's name.
const (
	newMark    = ".new"
	backupMark = ".old"
)

// backupName returns an unused name for an old program. Earlier backups may still run.
func backupName(program string) string {
	for n := 0; ; n++ {
		name := filepath.Join(filepath.Dir(program), fmt.Sprintf(".%s%s%d", filepath.Base(program), backupMark, n))
		if !layout.Exists(name) {
			return name
		}
	}
}

// isDeclined reports whether the user has deleted an optional default.
func (in *installer) isDeclined(name string) bool {
	_, created := in.inventory.find(name)
	return strings.HasSuffix(name, defaults.FileEnding) && created && !layout.Exists(in.layout.Absolute(name))
}

// render writes one of the files of embed.Selfhosted unless it exists.
func (in *installer) render(name string) error {
	file := in.layout.Absolute(name)
	if layout.Exists(file) {
		in.report.Kept = append(in.report.Kept, file)
		return nil
	}
	functions := template.FuncMap{"inData": func(name string) string { return filepath.Join(in.layout.Data(), name) }}
	t, err := template.New(path.Base(name)).Funcs(functions).Option("missingkey=error").ParseFS(embed.Selfhosted(), name)
	if err != nil {
		return fmt.Errorf("template %s: %w", name, err)
	}
	var b bytes.Buffer
	if err := t.Execute(&b, map[string]string{"StateDB": fileURI(in.layout.StateDB())}); err != nil {
		return fmt.Errorf("template %s: %w", name, err)
	}
	if err := atomicfile.WriteFile(file, b.Bytes(), 0o644); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	in.undo = append(in.undo, func() error { return os.Remove(file) })
	in.inventory.set(fileItem(name, b.Bytes()))
	in.report.Created = append(in.report.Created, file)
	return nil
}

func (in *installer) rollback() error {
	var errs []error
	for _, step := range slices.Backward(in.undo) {
		errs = append(errs, step())
	}
	return errors.Join(errs...)
}

// cleanUp removes old programs and the temporary files of interrupted installations. On
// Windows, programs that still run are kept until the next installation.
func (in *installer) cleanUp() {
	files, err := os.ReadDir(in.layout.Bin())
	if err != nil {
		return // the files only use disk space
	}
	for _, f := range files {
		if isTemporary(f.Name()) {
			_ = os.Remove(filepath.Join(in.layout.Bin(), f.Name()))
		}
	}
}

// isTemporary reports whether a file name comes from replace or unpack.
func isTemporary(name string) bool {
	ofProgram := strings.HasPrefix(name, "."+layout.Daprd) || strings.HasPrefix(name, "."+layout.ControlPlane)
	return ofProgram && (strings.Contains(name, backupMark) || strings.Contains(name, newMark))
}

// contextReader returns an error when ctx ends.
type contextReader struct {
	ctx context.Context //nolint:containedctx // Read has no argument for it
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

func removeAll(files []string) error {
	var errs []error
	for _, f := range files {
		if f == "" {
			continue
		}
		if err := os.Remove(f); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// fileURI returns the file:// URI of an absolute path, with special characters escaped.
func fileURI(path string) string {
	path = filepath.ToSlash(path)
	if !strings.HasPrefix(path, "/") {
		path = "/" + path // on Windows: file:///C:/…
	}
	return (&url.URL{Scheme: "file", Path: path}).String()
}
