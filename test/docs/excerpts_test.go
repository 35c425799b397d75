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

// unindented joins lines, without the indentation that all of them have.
func unindented(lines []string) string {
	common := len(lines[0])
	for _, line := range lines {
		common = min(common, len(line)-len(strings.TrimLeft(line, " \t")))
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(line[common:] + "\n")
	}
	return text.String()
}

// missingPart returns the first paragraph of an excerpt that is not among the file's lines after the previous one,
// at any indentation. It returns "" if the file has all paragraphs.
func missingPart(excerpt, file string) string {
	rest := strings.Split(file, "\n")
	for part := range strings.SplitSeq(excerpt, "\n\n") {
		lines := strings.Split(part, "\n")
		for len(rest) >= len(lines) && unindented(rest[:len(lines)]) != unindented(lines) {
			rest = rest[1:]
		}
		if len(rest) < len(lines) {
			return part
		}
		rest = rest[len(lines):]
	}
	return ""
}

func TestMissingPart(t *testing.T) {
	const file = "def f():\n    if a:\n        b()\n    c()\n    d()"
	for excerpt, missing := range map[string]string{
		"if a:\n    b()\n\nd()": "",
		"if a:\n    b()\nd()":   "if a:\n    b()\nd()",
		"b()\nc()":              "b()\nc()",
		"d()\n\nc()":            "c()",
		"f():":                  "f():",
	} {
		assert.Equal(t, missing, missingPart(excerpt, file), excerpt)
	}
}

// A block with {from="…"} may leave out top-level statements of that file. It shows the others whole, and in their order.
// With {parts="true"}, it may leave out any lines wherever it has a blank line.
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
			if b.attributes["parts"] != "" {
				assert.Empty(t, missingPart(strings.Join(b.lines, "\n"), string(text)), "%s: %s does not have these lines, or has them earlier", b.place, from)
				continue
			}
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
