//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// statements splits code into its top-level statements, without blank lines.
func statements(lines []string) []string {
	var all []string
	for _, line := range lines {
		switch {
		case line == "":
		case len(all) > 0 && strings.ContainsAny(line[:1], " \t)]}"):
			all[len(all)-1] += "\n" + line
		default:
			all = append(all, line)
		}
	}
	return all
}

// A block with {from="…"} may leave out top-level statements of that file. It shows the others whole, and in their order.
func TestExcerptsMatchTheirFiles(t *testing.T) {
	checked := 0
	for _, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			from := b.attributes["from"]
			if from == "" {
				continue
			}
			checked++
			text, err := os.ReadFile(filepath.Join(root, from))
			require.NoError(t, err, b.place)
			rest := statements(strings.Split(string(text), "\n"))
			for _, shown := range statements(b.lines) {
				at := slices.Index(rest, shown)
				assert.GreaterOrEqual(t, at, 0, "%s: %s does not have this statement, or has it earlier:\n%s", b.place, from, shown)
				rest = rest[at+1:]
			}
		}
	}
	require.Positive(t, checked, "number of excerpts")
}
