package install

import (
	"encoding/json"
	"os"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

const keptVersion = 1

// keptDefaults lists the files that Init has created and an uninstall has kept, because they were changed. It outlives the
// inventory, so that a later uninstall can tell them from files of the user's or of Dapr's with the same names.
type keptDefaults struct {
	Version int `json:"version"`
	// SHA256 has the hash of each file at the time of the uninstall, by its path in the runtime directory.
	SHA256 map[string]string `json:"sha256"`
}

func keptPath(l layout.Layout) string { return l.Absolute("kept.json") }

// readKept returns no files if the list cannot be read. Then they stay.
func readKept(l layout.Layout) map[string]string {
	var k keptDefaults
	if data, err := os.ReadFile(keptPath(l)); err != nil || json.Unmarshal(data, &k) != nil || k.Version != keptVersion {
		return nil
	}
	return k.SHA256
}

func writeKept(path string, files map[string]string) error {
	data, _ := json.Marshal(keptDefaults{keptVersion, files}) // it has only strings and a number
	return atomicfile.WriteFile(path, append(data, '\n'), 0o644)
}
