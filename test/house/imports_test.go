package house

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The groups are the directories of pkg/, from the top down. docs/contributing/architecture.md describes them.
var (
	// programGroups have the groups that belong to one program each.
	programGroups = [][]string{{"cli"}, {"controlplane"}, sidecarGroups}
	sidecarGroups = []string{"sidecar", "drivers", "blocks", "runtime"}
	sharedGroups  = []string{"resource", "history", "protocol", "security", "network", "telemetry", "text", "system"}
)

// maxLevels is the length of a path such as drivers/state/redis.
const maxLevels = 3

func TestGroupsImportOnlyDownwards(t *testing.T) {
	prefix := modulePath() + "/pkg/"
	checked := 0
	for _, p := range packages(t) {
		assert.NotContains(t, p.ImportPath+"/", "/internal/", "the Go packages are no API, so none needs hiding")
		from, ok := strings.CutPrefix(p.ImportPath, prefix)
		if !ok {
			continue
		}
		assert.LessOrEqual(t, strings.Count(from, "/")+1, maxLevels, "levels of pkg/%s", from)
		require.NotEmpty(t, importable(groupOf(from), false), "pkg/%s is in no group", from)
		for isTest, imports := range map[bool][]string{false: p.Imports, true: slices.Concat(p.TestImports, p.XTestImports)} {
			for _, imported := range imports {
				to, ok := strings.CutPrefix(imported, prefix)
				if !ok {
					continue
				}
				checked++
				assert.Contains(t, importable(groupOf(from), isTest), groupOf(to), "pkg/%s imports pkg/%s: move what both need into a lower group", from, to)
			}
		}
	}
	require.NotZero(t, checked, "has the module's path changed?")
}

// groupOf returns the group of a path below pkg/.
func groupOf(path string) string {
	group, _, _ := strings.Cut(path, "/")
	return group
}

// importable returns the groups that a group may import, or nil if it is none. A test may import all groups of its
// program, because a block is tested with real drivers.
func importable(group string, isTest bool) []string {
	for _, own := range programGroups {
		position := slices.Index(own, group)
		switch {
		case position < 0:
		case isTest:
			return slices.Concat(own, sharedGroups)
		default:
			return slices.Concat(own[position:], sharedGroups)
		}
	}
	if position := slices.Index(sharedGroups, group); position >= 0 {
		return sharedGroups[position:]
	}
	return nil
}

// inSidecar returns the path below pkg/ of a file that belongs to one of the sidecar's groups.
func inSidecar(file string) (name string, ok bool) {
	name, ok = strings.CutPrefix(file, "pkg/")
	return name, ok && slices.Contains(sidecarGroups, groupOf(name))
}

func TestImportable(t *testing.T) {
	for _, tt := range []struct {
		from, to     string
		code, inTest bool
	}{
		{"blocks", "runtime", true, true},
		{"blocks", "resource", true, true},
		{"cli", "network", true, true},
		{"protocol", "protocol", true, true},
		{"blocks", "drivers", false, true},
		{"cli", "runtime", false, false},
		{"cli", "controlplane", false, false},
		{"controlplane", "runtime", false, false},
		{"resource", "runtime", false, false},
		{"system", "text", false, false},
		{"internal", "system", false, false},
	} {
		assert.Equal(t, tt.code, slices.Contains(importable(tt.from, false), tt.to), "%s imports %s", tt.from, tt.to)
		assert.Equal(t, tt.inTest, slices.Contains(importable(tt.from, true), tt.to), "a test in %s imports %s", tt.from, tt.to)
	}
}
