// Package layout knows the paths in the runtime directory, and who may write to it.
package layout

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

// Layout has the paths of all files in the runtime directory.
type Layout struct {
	// Root is the absolute path of the runtime directory, by default ~/.dapr.
	Root string
	// registryParent replaces the parent of a read-only Root for the registry, or is "".
	registryParent string
	// project is the namespace of the project whose logs are meant, or "".
	project string
}

// FolderName is the name of the runtime directory in the home directory or in the directory of
// --runtime-path.
const FolderName = ".dapr"

// Bin is the directory of the programs.
func (l Layout) Bin() string { return filepath.Join(l.Root, "bin") }

// Daprd is the program of the sidecar.
func (l Layout) Daprd() string { return l.Program(Daprd) }

// DaprdAll is the program of the sidecar with every driver.
func (l Layout) DaprdAll() string { return l.Program(DaprdAll) }

// ControlPlane is the program of the control plane's services.
func (l Layout) ControlPlane() string { return l.Program(ControlPlane) }

// Program returns the path of an installed program. name has no ".exe".
func (l Layout) Program(name string) string { return filepath.Join(l.Bin(), ExecutableName(name)) }

// Components is the directory of the resources that apps use by default.
func (l Layout) Components() string { return filepath.Join(l.Root, "components") }

// Config is the file of the Configuration that apps use by default.
func (l Layout) Config() string { return l.Absolute("config.yaml") }

// Instances is the directory of the registry of running sidecars.
func (l Layout) Instances() string {
	if l.registryParent != "" {
		return instances.Folder(filepath.Join(l.registryParent, FolderName))
	}
	return instances.Folder(l.Root)
}

// SidecarPath is the DAPR_RUNTIME_PATH with which a sidecar registers in Instances.
func (l Layout) SidecarPath() string { return cmp.Or(l.registryParent, filepath.Dir(l.Root)) }

// Logs is the directory of the logs of apps and sidecars.
func (l Layout) Logs() string { return filepath.Join(l.Root, "logs") }

// Data is the directory of the databases of the default components.
func (l Layout) Data() string { return filepath.Join(l.Root, "data") }

// StateDB is the database of the default state store.
func (l Layout) StateDB() string { return filepath.Join(l.Data(), "statestore.db") }

// Inventory is the file that lists what Init created.
func (l Layout) Inventory() string { return filepath.Join(l.Root, defaults.InventoryFile) }

// CLIConfig is the configuration file of the CLI.
func (l Layout) CLIConfig() string { return filepath.Join(l.Root, "cli.yaml") }

// ExecutableName returns the name of a program's file on this system.
func ExecutableName(program string) string {
	if runtime.GOOS == "windows" {
		return program + ".exe"
	}
	return program
}

// The names of the programs, without ".exe".
const (
	Daprd        = "daprd"
	DaprdAll     = "daprd-all"
	ControlPlane = "controlplane"
)

// LocalService is the directory of the service that runs once for all apps of the user.
func (l Layout) LocalService() string { return localservice.Folder(l.Data()) }

// Relative returns a path below Root as the inventory has it: relative to Root, with slashes.
func (l Layout) Relative(path string) string {
	rel, err := filepath.Rel(l.Root, path)
	if err != nil {
		panic(err) // not possible: path is below Root
	}
	return filepath.ToSlash(rel)
}

// Absolute is the inverse of Relative.
func (l Layout) Absolute(rel string) string {
	return filepath.Join(l.Root, filepath.FromSlash(rel))
}

// AdviseFolder adds advice to an error about a runtime directory that the user may not write to.
func AdviseFolder(err error) error {
	if IsReadOnly(err) {
		return fmt.Errorf("you cannot write to the runtime directory: choose another with --runtime-path DIR or the environment variable DAPR_RUNTIME_PATH: %w", err)
	}
	return err
}

// IsReadOnly reports whether permissions or a read-only file system have prevented a write.
func IsReadOnly(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// Exists reports whether there is a file, a directory or a link with this path.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
