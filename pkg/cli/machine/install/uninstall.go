package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// Removal is the plan of an uninstall.
type Removal struct {
	// Running are the ids of the running apps.
	Running []string
	// Remove are absolute paths in the order of their removal.
	Remove []string
	// trees are the directories in Remove that are removed with their content. The others are
	// removed only if they are empty.
	trees map[string]bool
	// Keep lists the files in the runtime directory that are kept.
	Keep []Kept
	// changed is what Do writes to keptPath. See keptDefaults.
	changed  map[string]string
	keptPath string
}

// Kept is a file or directory that is kept.
type Kept struct {
	// Path is absolute.
	Path string
	// Why ends the sentence "… is kept: ".
	Why string
}

// PlanRemoval plans to remove what Init created, except for files that were changed since. With
// all, it includes these files, the apps' data and the logs.
func PlanRemoval(l layout.Layout, all bool) (*Removal, error) {
	inv, err := readInventory(l)
	if err != nil {
		return nil, err
	}
	running, err := instances.List(l.Instances())
	if err != nil {
		return nil, err
	}
	p := planner{layout: l, inventory: inv, all: all, kept: readKept(l), plan: Removal{trees: make(map[string]bool), keptPath: keptPath(l)}}
	p.plan.changed = p.changedDefaults()
	for _, i := range running {
		p.plan.Running = append(p.plan.Running, i.AppID)
	}
	p.plan.Running = slices.Compact(p.plan.Running) // List sorts
	if layout.Exists(l.Root) {
		if _, err := p.dir(l.Root); err != nil {
			return nil, fmt.Errorf("read the runtime directory: %w", err)
		}
	}
	return &p.plan, nil
}

type planner struct {
	layout    layout.Layout
	inventory inventory
	kept      map[string]string // by an earlier uninstall
	all       bool
	plan      Removal
}

// dir plans the removal of the content of a directory, and of the directory itself if it would be
// empty. It reports whether the directory will be removed.
func (p *planner) dir(path string) (removed bool, err error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return false, err
	}
	empty := true
	for _, e := range entries {
		child := filepath.Join(path, e.Name())
		if child == p.plan.keptPath && len(p.plan.changed) > 0 {
			continue // Do writes it again
		}
		removed := false
		switch why, remove := p.decide(child, e); {
		case e.IsDir() && why == "" && !remove:
			removed, err = p.dir(child)
		case remove:
			removed = true
			p.plan.Remove = append(p.plan.Remove, child)
			p.plan.trees[child] = e.IsDir()
		default:
			p.plan.Keep = append(p.plan.Keep, Kept{Path: child, Why: why})
		}
		if err != nil {
			return false, err
		}
		empty = empty && removed
	}
	if !empty || !p.isOurs(path) {
		return false, nil
	}
	p.plan.Remove = append(p.plan.Remove, path)
	return true, nil
}

// decide reports whether to remove a file or directory, or why to keep it. For a directory whose
// content decides, it returns "" and false.
func (p *planner) decide(path string, e fs.DirEntry) (why string, remove bool) {
	l := p.layout
	switch {
	case path == l.Data() && layout.Exists(localservice.JobsData(l.LocalService())):
		return "it holds the state, jobs and reminders of your apps; --all removes it", p.all
	case path == l.Data() && !isEmpty(path):
		return "it holds the state of your apps; --all removes it", p.all
	case path == l.Logs() && !isEmpty(path):
		return "it holds the logs of your apps; --all removes it", p.all
	case path == l.Instances(), path == l.Inventory(), path == p.plan.keptPath && p.kept != nil:
		return "", true
	case filepath.Dir(path) == l.Bin() && isTemporary(e.Name()):
		return "", true
	case e.IsDir():
		return "", false
	}
	rel := l.Relative(path)
	if !p.wasCreated(rel) {
		return "it was not created by dapr init", false
	}
	if _, changed := p.plan.changed[rel]; changed {
		return "it was changed since dapr init created it; --all removes it", false
	}
	return "", true
}

// wasCreated reports whether this or an earlier installation has created a file.
func (p *planner) wasCreated(rel string) bool {
	_, ok := p.inventory.find(rel)
	return ok || p.kept[rel] != "" && !isChanged(p.layout.Absolute(rel), item{SHA256: p.kept[rel]})
}

// changedDefaults returns the hashes of the files that stay only because they were changed.
func (p *planner) changedDefaults() map[string]string {
	changed := make(map[string]string)
	for _, rel := range defaultFiles {
		path := p.layout.Absolute(rel)
		if made, _ := p.inventory.find(rel); !p.all && layout.Exists(path) && p.wasCreated(rel) && isChanged(path, made) {
			changed[rel], _, _ = hashFile(path) // without a hash, a later uninstall keeps the file
		}
	}
	return changed
}

func (p *planner) isOurs(dir string) bool {
	l := p.layout
	_, ok := p.inventory.find(l.Relative(dir))
	return ok || p.all && slices.Contains([]string{l.Root, l.Bin(), l.Components(), l.Data(), l.Logs()}, dir)
}

// isChanged also returns true for a file that cannot be read.
func isChanged(path string, made item) bool {
	sum, _, err := hashFile(path)
	return err != nil || sum != made.SHA256
}

func isEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) == 0
}

// Do carries out the plan. It continues after errors and returns all of them.
func (r *Removal) Do() error {
	var errs []error
	if len(r.changed) > 0 {
		errs = append(errs, writeKept(r.keptPath, r.changed))
	}
	for _, path := range r.Remove {
		remove := os.Remove
		if r.trees[path] {
			remove = os.RemoveAll
		}
		if err := remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
