package install

import (
	"os"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// lenderFile has the path of the runtime directory whose programs a directory uses.
func lenderFile(l layout.Layout) string { return filepath.Join(l.Root, "data", "programs-of") }

// Borrow lets a runtime directory without programs, such as that of a test run, use those of another one.
func Borrow(l, lender layout.Layout) error {
	if err := os.MkdirAll(filepath.Dir(lenderFile(l)), 0o700); err != nil {
		return err
	}
	return os.WriteFile(lenderFile(l), []byte(lender.Root), 0o600)
}

// withPrograms returns the lender of a runtime directory if only that is installed, and else the directory itself.
func withPrograms(l layout.Layout) layout.Layout {
	if l.Root == "" || layout.Exists(l.Inventory()) { // an empty one would lead to the current directory
		return l
	}
	root, err := os.ReadFile(lenderFile(l))
	if lender := (layout.Layout{Root: string(root)}); err == nil && filepath.IsAbs(lender.Root) && layout.Exists(lender.Inventory()) {
		return lender
	}
	return l
}
