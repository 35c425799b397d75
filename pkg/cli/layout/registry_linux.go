package layout

import (
	"crypto/sha256"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// FindRegistry returns the layout with the registry that ProvideRegistry has created for it, if there is one.
func (l Layout) FindRegistry() Layout {
	if l.registryError() == nil {
		return l
	}
	for _, dir := range l.registryParents() {
		if isPrivate(dir) {
			l.registryParent = dir
			break
		}
	}
	return l
}

// ProvideRegistry creates a temporary directory for the registry if the runtime is installed but read-only, as in the
// image of a container. Only running sidecars need their entries, so nothing is lost with it.
func (l Layout) ProvideRegistry() error {
	err := l.registryError()
	if err == nil || l.registryParent != "" {
		return nil
	}
	for _, dir := range l.registryParents() {
		_ = os.Mkdir(dir, 0o700) // another run may have been quicker
		if isPrivate(dir) {
			return nil
		}
	}
	return AdviseFolder(fmt.Errorf("%s: %w", l.Root, err))
}

// registryError says why an installed runtime cannot hold the registry, or is nil.
func (l Layout) registryError() error {
	dir := l.Instances()
	if !Exists(dir) {
		dir = l.Root
	}
	if err := unix.Access(dir, unix.W_OK); IsReadOnly(err) && Exists(l.Inventory()) {
		return err
	}
	return nil
}

// registryParents ignores TMPDIR, so that all commands of the user agree. Even a read-only container has /dev/shm.
func (l Layout) registryParents() []string {
	name := fmt.Sprintf("dapr-registry-%d-%.8x", os.Geteuid(), sha256.Sum256([]byte(l.Root)))
	return []string{"/dev/shm/" + name, "/tmp/" + name}
}

// isPrivate reports whether only this user can use a directory. Another user may have taken its name.
func isPrivate(dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && info.Mode().Perm() == 0o700 && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
