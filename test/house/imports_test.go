package house

import (
	"slices"
	"strings"
	"testing"
)

// programDirs are the directories of pkg/ that belong to one program each. Every
// other directory of pkg/ is shared.
var programDirs = []string{"cli", "runtime", "controlplane"}

// TestProgramDirectoriesDoNotImportEachOther holds the one rule of docs/contributing/architecture.md: the
// program directories never import each other, and shared packages import none of
// them. Tests follow the same rule.
func TestProgramDirectoriesDoNotImportEachOther(t *testing.T) {
	prefix := modulePath() + "/pkg/"
	checked := 0
	for _, p := range packages(t) {
		from, ok := strings.CutPrefix(p.ImportPath, prefix)
		if !ok {
			continue
		}
		for _, imported := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			to, ok := strings.CutPrefix(imported, prefix)
			if !ok {
				continue
			}
			checked++
			if importForbidden(from, to) {
				t.Errorf("pkg/%s imports pkg/%s: move what both need into a shared package, or let the programs talk over the network", from, to)
			}
		}
	}
	if checked == 0 {
		t.Error("no import was checked: has the module's path changed?")
	}
}

// importForbidden reports whether the package from must not import the package
// to. Both are paths below pkg/.
func importForbidden(from, to string) bool {
	dir, _, _ := strings.Cut(to, "/")
	return slices.Contains(programDirs, dir) && !strings.HasPrefix(from, dir+"/")
}

func TestImportForbidden(t *testing.T) {
	for _, tt := range []struct {
		from, to string
		want     bool
	}{
		{"blocks/state", "runtime/httpapi", false},
		{"blocks/state", "resource", false},
		{"cli/standalone", "network/freeport", false},
		{"cli/standalone", "sidecar", true},
		{"controlplane/operator", "runtime/component", true},
		{"resource", "runtime/component", true},
		{"system/home", "cli/iostreams", true},
	} {
		if got := importForbidden(tt.from, tt.to); got != tt.want {
			t.Errorf("importForbidden(%q, %q) = %v, want %v", tt.from, tt.to, got, tt.want)
		}
	}
}
