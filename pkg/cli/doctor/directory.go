package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkDir checks the owner and the permissions of the runtime directory.
func checkDir(_ context.Context, m *Machine) ([]Finding, error) {
	l := m.Layout
	info0, err := os.Stat(l.Root)
	if errors.Is(err, fs.ErrNotExist) {
		if target, err := os.Readlink(l.Root); err == nil {
			return []Finding{problem("%s is a link to %s, which does not exist", l.Root, target).
				WithEffect("the runtime cannot be installed, and apps cannot run").WithFix("mkdir -p %s, or: rm %s", target, l.Root)}, nil
		}
		if parent := nearestDir(l.Root); !writable(parent) {
			return []Finding{problem("there is no runtime directory %s, and you may not write to %s", l.Root, parent).
				WithEffect("\"dapr init\" and \"dapr run\" cannot create it").
				WithFix("sudo install -d -o %d %s, or choose another directory: dapr init --runtime-path DIR", m.UserID, l.Root)}, nil
		}
		return []Finding{info("there is no runtime directory %s yet", l.Root).
			WithEffect("\"dapr run\" creates it, too").WithFix("dapr init")}, nil
	}
	if err != nil {
		return nil, err
	}
	if !info0.IsDir() {
		return []Finding{problem("%s is a file, but must be a directory", l.Root).WithFix("move it away, and run \"dapr init\"")}, nil
	}
	if runtime.GOOS == "windows" {
		return []Finding{okay("%s is there", l.Root)}, nil // Windows uses access lists, inherited from the home directory
	}
	found := m.owners()
	for _, p := range []struct {
		path string
		// forbidden permissions must not be set, and needed ones must.
		forbidden, needed fs.FileMode
		level             Level
		why               string
	}{
		{l.Root, 0o022, 0o700, Error, "others may replace the programs that you run"},
		{l.Bin(), 0o022, 0o700, Error, "others may replace the programs that you run"},
		{l.Daprd(), 0o022, 0o500, Error, "the sidecar cannot be started, or others may replace it"},
		{l.DaprdAll(), 0o022, 0o500, Error, "the sidecar cannot be started, or others may replace it"},
		{l.ControlPlane(), 0o022, 0o500, Error, "the services cannot be started, or others may replace them"},
		{l.Components(), 0o022, 0o700, Error, "others may decide where your apps keep their state"},
		{l.Config(), 0o022, 0o400, Error, "others may change what your apps are allowed to do"},
		{l.Data(), 0o077, 0o700, Warning, "others may read the state of your apps"},
		{l.Logs(), 0o077, 0o700, Warning, "others may read what your apps log"},
		{l.Instances(), 0o077, 0o700, Warning, "others may tell your apps where to find each other"},
	} {
		if f, wrong := checkMode(p.path, p.forbidden, p.needed, p.level, p.why); wrong {
			found = append(found, f)
		}
	}
	for _, path := range []string{l.Bin(), l.Components(), l.Data(), l.Logs(), l.Instances()} {
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			found = append(found, problem("%s is a file, but must be a directory", path).WithFix("mv %s %s.old", path, path))
		}
	}
	if len(found) == 0 && !writable(l.Root) {
		found = append(found, problem("you may not write to %s", l.Root).
			WithEffect("its disk is read-only, or an access list forbids it; nothing can be installed, and apps cannot save their state").
			WithFix("mount -o remount,rw the disk, or choose another directory: dapr init --runtime-path DIR"))
	}
	if len(found) == 0 {
		found = append(found, okay("%s is yours, and others cannot change it", l.Root))
	}
	return found, nil
}

func checkMode(path string, forbidden, needed fs.FileMode, level Level, why string) (Finding, bool) {
	info, err := os.Stat(path)
	if err != nil || info.IsDir() != (needed == 0o700) {
		return Finding{}, false // reported elsewhere
	}
	mode := info.Mode().Perm()
	right := mode&^forbidden | needed
	if right == mode {
		return Finding{}, false
	}
	if mode&needed != needed {
		level, why = Error, "you cannot use it yourself"
	}
	return newFinding(level, "the permissions of %s are %04o", []any{path, mode}).WithEffect(why).
		WithFix("chmod %04o %s", right, path).
		WithRepair(func(context.Context) (string, error) {
			return fmt.Sprintf("changed the permissions of %s from %04o to %04o", path, mode, right), os.Chmod(path, right)
		}), true
}

// owners looks for files of other users, such as those that "sudo dapr" creates.
func (m *Machine) owners() []Finding {
	var others []string
	var owner int
	err := filepath.WalkDir(m.Layout.Root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if uid, known := ownerOf(info); known && m.UserID >= 0 && uid != m.UserID {
			others, owner = append(others, path), uid
		}
		return nil
	})
	switch {
	case len(others) > 0:
		belong := "belongs"
		if len(others) > 1 {
			belong = "belong"
		}
		return []Finding{problem("%s in %s %s to the user %d, not to you (%d): %s", quantity.Count(len(others), "file"), m.Layout.Root, belong, owner, m.UserID, few(others)).
			WithEffect("the runtime cannot write them; \"sudo dapr\" leaves such files").
			WithFix("sudo chown -R %d %s", m.UserID, m.Layout.Root)}
	case err != nil && !errors.Is(err, fs.ErrNotExist): // a file may have been removed since
		return []Finding{unknown(err)}
	}
	return nil
}

// nearestDir returns the nearest parent directory that exists.
func nearestDir(path string) string {
	for {
		parent := filepath.Dir(path)
		if _, err := os.Stat(parent); err == nil || parent == path {
			return parent
		}
		path = parent
	}
}
