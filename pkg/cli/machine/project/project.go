// Package project keeps the data of an isolated run file apart from that of other apps on this machine. A project is the
// directory of such a file. Its stores are files in runfile.DataDir, and its namespace separates its jobs, events and actors in
// the local service.
package project

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// version is that of the format of project.json.
	version = 1
	// maxName limits the part of a namespace that comes from the project's name, in bytes.
	maxName = 24
)

var (
	// validNamespace matches what newNamespace returns. So an edited file cannot make a reset delete the jobs of "default".
	validNamespace = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*-[0-9a-f]{6}$`)
	notInNamespace = regexp.MustCompile(`[^a-z0-9]+`)
)

// Project is the content of the file .dapr/project.json.
type Project struct {
	Version int `json:"version"`
	// Namespace has a random end, so that clones differ. It is stored and not derived from Dir, because a project that is
	// moved must keep its workflows and jobs.
	Namespace string `json:"namespace"`
	// Dir is the absolute path of the project.
	Dir string `json:"-"`
	// CopiedFrom is the project from which the files in runfile.DataDir were copied, or "".
	CopiedFrom string `json:"copiedFrom,omitempty"`
}

func recordPath(dir string) string { return filepath.Join(dir, layout.FolderName, "project.json") }

// ownerPath returns the file that has the directory of the one project that may use a namespace in a runtime directory.
func ownerPath(l layout.Layout, namespace string) string {
	return filepath.Join(l.Projects(), namespace)
}

// Open returns the project in an absolute directory. On first use, it chooses a namespace that begins with the name, and
// creates runfile.DataDir.
func Open(l layout.Layout, dir, name string) (Project, error) {
	p, err := open(l, dir, name)
	if err != nil {
		return p, fmt.Errorf("open the project in %s: %w", dir, err)
	}
	return p, nil
}

func open(l layout.Layout, dir, name string) (p Project, err error) {
	if err := atomicfile.MakeDirectory(runfile.DataDir(dir), 0o700); err != nil {
		return p, err
	}
	release, err := filelock.Acquire(ownerPath(l, ".lock"))
	if err != nil {
		return p, layout.AdviseFolder(err)
	}
	defer func() { err = errors.Join(err, release()) }()

	p, err = read(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return create(l, dir, name, "")
	}
	if err != nil {
		return p, err
	}
	text, err := os.ReadFile(ownerPath(l, p.Namespace))
	if errors.Is(err, fs.ErrNotExist) {
		return p, p.claim(l)
	}
	owner := string(text)
	if err != nil || isSameDir(owner, dir) {
		return p, err
	}
	// After a move, the owner's directory is gone or has another project. After a copy it still has the namespace, and
	// the copy must not take its events and timers.
	if original, err := read(owner); err == nil && original.Namespace == p.Namespace {
		return create(l, dir, name, owner)
	}
	return p, p.claim(l)
}

// create gives a project a new namespace. original is the project that it is a copy of, or "".
func create(l layout.Layout, dir, name, original string) (Project, error) {
	p := Project{Dir: dir, Namespace: newNamespace(name, dir)}
	if files, _ := os.ReadDir(runfile.DataDir(dir)); len(files) > 0 {
		p.CopiedFrom = original
	}
	if err := p.claim(l); err != nil {
		return p, err
	}
	return p, p.write()
}

// claim makes the project the owner of its namespace.
func (p Project) claim(l layout.Layout) error {
	return atomicfile.WriteFile(ownerPath(l, p.Namespace), []byte(p.Dir), 0o600)
}

func isSameDir(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// newNamespace returns a name such as "shop-3fa91c".
func newNamespace(name, dir string) string {
	name = notInNamespace.ReplaceAllString(strings.ToLower(cmp.Or(name, filepath.Base(dir))), "-")
	name = strings.Trim(name[:min(len(name), maxName)], "-")
	var random [3]byte
	rand.Read(random[:])
	return fmt.Sprintf("%s-%x", cmp.Or(name, "project"), random)
}

func read(dir string) (p Project, err error) {
	path := recordPath(dir)
	text, err := textfile.Read(path)
	if err != nil {
		return p, err
	}
	err = json.Unmarshal(text, &p)
	switch {
	case p.Version > version:
		return p, fmt.Errorf("%s is from a newer version of dapr: upgrade this one", path)
	case err != nil || !validNamespace.MatchString(p.Namespace):
		return p, fmt.Errorf("%s is damaged: restore it, or delete it to start without the project's workflows, jobs and events", path)
	}
	p.Dir = dir
	return p, nil
}

// NamespaceOf returns the namespace of the project in a directory, or "" if it has none yet. It changes nothing.
func NamespaceOf(dir string) string {
	p, err := read(dir)
	if err != nil {
		return ""
	}
	return p.Namespace
}

func (p Project) write() error {
	p.Version = version
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(recordPath(p.Dir), append(text, '\n'), 0o600)
}

// Variable returns the environment variable that puts a sidecar into the project's namespace.
func (p Project) Variable() string { return "NAMESPACE=" + p.Namespace }

// RemoveFiles deletes runfile.DataDir. The namespace stays, because a dashboard or "dapr mcp" may be showing it.
func (p Project) RemoveFiles() error {
	if err := os.RemoveAll(runfile.DataDir(p.Dir)); err != nil {
		return err
	}
	p.CopiedFrom = ""
	return p.write()
}
