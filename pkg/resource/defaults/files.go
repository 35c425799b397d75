// Package defaults has the defaults on which several packages must agree: the values of settings, and the files of the
// components that "dapr init" writes.
package defaults

import (
	"os"
	"path/filepath"
	"strings"
)

// FileEnding follows ".yaml" in the name of an optional default. It hides the file from older sidecars and from Dapr, which
// refuse the types that they do not know.
const FileEnding = ".dapr-default"

// These paths are relative to the runtime directory, and have slashes.
const (
	// StateStoreFile and PubSubFile are the defaults that have no FileEnding, because Dapr and its tools read them.
	StateStoreFile = "components/statestore.yaml"
	PubSubFile     = "components/pubsub.yaml"
	// InventoryFile lists what "dapr init" has created. It tells the runtime directory from a project's .dapr.
	InventoryFile = "inventory.json"
)

// IsFile reports whether the path names the file of a default component. A sidecar uses the resource in such a file
// only if no other file has one of the same kind and name. A copy of StateStoreFile or PubSubFile in another directory
// is no default. IsFile may read the file system.
func IsFile(path string) bool {
	if strings.HasSuffix(path, FileEnding) {
		return true
	}
	name := filepath.Base(path)
	if name != filepath.Base(StateStoreFile) && name != filepath.Base(PubSubFile) {
		return false
	}
	dir, _ := filepath.Abs(filepath.Dir(path)) // without a working directory, the file cannot be read either
	target, _ := filepath.EvalSymlinks(dir)
	return isDefaultDirectory(dir) || isDefaultDirectory(target)
}

func isDefaultDirectory(dir string) bool {
	if !strings.HasSuffix(filepath.ToSlash(dir), "/.dapr/components") {
		return false
	}
	_, err := os.Stat(filepath.Join(filepath.Dir(dir), InventoryFile))
	return err == nil
}
