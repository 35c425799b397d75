package install

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"regexp"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// unsynced matches the connection string with which earlier releases have turned off the sync of each commit, and their
// comment about it. The groups are what remains without both.
var unsynced = regexp.MustCompile(`(?m)^(?: *#.*\n)*( *- name: connectionString\n.*)\?_pragma=synchronous\(NORMAL\)(")$`)

// syncDefaultStore makes the default state store of an earlier release sync its commits. A file that the user has
// changed stays as it is. It edits the file in place of rendering it again, so that the path of the database stays.
func (in *installer) syncDefaultStore() error {
	file := in.layout.Absolute(statestoreFile)
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // the user has deleted the file, or manages it through a link
	}
	old, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	created, _ := in.inventory.find(statestoreFile)
	if created != fileItem(statestoreFile, old) || !unsynced.Match(old) {
		return nil
	}
	synced := unsynced.ReplaceAll(old, []byte("$1$2"))
	if err := atomicfile.WriteFile(file, synced, info.Mode().Perm()); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	in.undo = append(in.undo, func() error { return atomicfile.WriteFile(file, old, info.Mode().Perm()) })
	in.inventory.set(fileItem(statestoreFile, synced))
	in.report.Replaced = append(in.report.Replaced, file)
	return nil
}

// fileItem returns the inventory's entry for a default file with that content.
func fileItem(name string, content []byte) item {
	sum := sha256.Sum256(content)
	return item{Path: name, Size: int64(len(content)), SHA256: hex.EncodeToString(sum[:])}
}
