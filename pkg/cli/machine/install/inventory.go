package install

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// inventory lists the files and directories that Init created. Uninstall removes only these.
type inventory struct {
	// Version is the version of the installed programs.
	Version string `json:"version"`
	Entries []item `json:"entries"`
}

// item is a file or a directory.
type item struct {
	// Path is relative to the runtime directory, with slashes.
	Path   string `json:"path"`
	Folder bool   `json:"folder,omitempty"`
	// Size (in bytes) and SHA256 describe a file when it was created.
	Size   int64  `json:"size,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	// Checksum is the CRC-32C of a program. Other files lack it, and so do the programs of earlier releases.
	Checksum string `json:"crc32c,omitempty"`
}

// Initialised reports whether Init has installed the runtime, or the one that the directory borrows.
func Initialised(l layout.Layout) bool {
	_, err := os.Stat(withPrograms(l).Inventory())
	return err == nil
}

// readInventory returns an empty inventory if the file does not exist.
func readInventory(l layout.Layout) (inventory, error) {
	data, err := os.ReadFile(l.Inventory())
	if errors.Is(err, fs.ErrNotExist) {
		return inventory{}, nil
	}
	if err != nil {
		return inventory{}, fmt.Errorf("read inventory: %w", err)
	}
	var inv inventory
	if err := json.Unmarshal(data, &inv); err != nil {
		return inventory{}, fmt.Errorf("inventory %s: %w; remove the file and run \"dapr init\" again", l.Inventory(), err)
	}
	for _, e := range inv.Entries {
		if !filepath.IsLocal(filepath.FromSlash(e.Path)) {
			return inventory{}, fmt.Errorf("inventory %s: entry %q lies outside the runtime directory", l.Inventory(), e.Path)
		}
	}
	return inv, nil
}

func (inv *inventory) write(l layout.Layout) error {
	data, err := json.MarshalIndent(inv, "", "  ")
	if err != nil {
		return fmt.Errorf("encode inventory: %w", err)
	}
	if err := atomicfile.WriteFile(l.Inventory(), append(data, '\n'), 0o644); err != nil {
		return fmt.Errorf("write inventory: %w", err)
	}
	return nil
}

func (inv *inventory) find(path string) (item, bool) {
	i := slices.IndexFunc(inv.Entries, func(e item) bool { return e.Path == path })
	if i < 0 {
		return item{}, false
	}
	return inv.Entries[i], true
}

func (inv *inventory) set(e item) {
	i := slices.IndexFunc(inv.Entries, func(old item) bool { return old.Path == e.Path })
	if i < 0 {
		inv.Entries = append(inv.Entries, e)
		return
	}
	inv.Entries[i] = e
}

// hashProgram is hashFile, but takes the hash from the inventory if that has a program with the file's size and checksum.
// This trusts nothing new: whoever can replace an installed program can also change the inventory.
func (inv *inventory) hashProgram(path string) (sum string, size int64, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", 0, err
	}
	for _, e := range inv.Entries {
		if e.Checksum != "" && e.Size == info.Size() && e.Checksum == checksumOf(path) {
			return e.SHA256, e.Size, nil
		}
	}
	return hashFile(path)
}

// checksumOf returns the CRC-32C of a file, or "" if the file cannot be read.
func checksumOf(path string) string {
	sum, _ := embed.Checksum(os.DirFS(filepath.Dir(path)), filepath.Base(path)) // hashFile reports the error
	return sum
}

func hashFile(path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := sha256.New()
	size, err = io.Copy(h, f)
	if err != nil {
		return "", 0, fmt.Errorf("read %s: %w", path, err)
	}
	return hex.EncodeToString(h.Sum(nil)), size, nil
}
