//go:build !windows

package layout

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// CheckOwner returns an error if other users can replace the installed programs: if the
// runtime directory belongs to another user than this one or root, or if others can write to it.
func (l Layout) CheckOwner() error {
	for _, path := range []string{l.Root, l.Bin(), l.Daprd(), l.DaprdAll()} {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) && path == l.DaprdAll() {
			continue // a daprd that was built by hand works without it
		}
		if err != nil {
			return err
		}
		owner := int(info.Sys().(*syscall.Stat_t).Uid)
		if owner != 0 && owner != os.Geteuid() {
			return fmt.Errorf("%s belongs to another user (%d), who could change the programs in it: choose your own directory with --runtime-path", path, owner)
		}
		if info.Mode().Perm()&0o022 != 0 {
			return fmt.Errorf("other users can write to %s and change the programs in it: run \"chmod go-w %s\", or choose another directory with --runtime-path", path, path)
		}
	}
	return nil
}

// AdviseOwner returns what to do if the data directory belongs to another user, and otherwise "". That happens in a
// container whose image has run "dapr init" as root, because a new volume gets the owner of the image's directory.
func (l Layout) AdviseOwner() string {
	info, err := os.Stat(l.Data())
	if err != nil {
		return ""
	}
	return ownerAdvice(l.Data(), int(info.Sys().(*syscall.Stat_t).Uid), os.Geteuid())
}

func ownerAdvice(dir string, owner, user int) string {
	if owner == user {
		return ""
	}
	return fmt.Sprintf(`%s belongs to the user %d, and this is the user %d: as root, run "chown -R %[3]d %[1]s"; `+
		`in a Dockerfile, do that after "dapr init", and mount a new volume there, which gets that owner`, dir, owner, user)
}
