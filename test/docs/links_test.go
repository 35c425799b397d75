//go:build linux

package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// link matches the file and the anchor of a link. It leaves out URLs.
	link    = regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]*))?\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	// notInAnchor matches what GitHub leaves out of the anchor of a heading.
	notInAnchor = regexp.MustCompile(`[^\w -]`)
)

func TestLinksHaveTargets(t *testing.T) {
	for page := range pagesWithBlocks(t) {
		path := filepath.Join(root, page)
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			target := path
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(path), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if m[2] != "" {
				assert.Contains(t, anchors(t, target), m[2], "%s links to %s#%s", page, m[1], m[2])
			}
		}
	}
}

var (
	// pageInCode matches a page or a section that the code names by its file.
	pageInCode = regexp.MustCompile(`docs/([a-z-]+\.md)|([a-z-]+\.md)#([\w-]+)`)
	// titleInCode matches a page or a section that a message names by its heading.
	titleInCode = regexp.MustCompile(`"([A-Z][^"]+)" in (?:the documentation|the manual|docs/)`)
)

func TestCodeNamesExistingPages(t *testing.T) {
	var titles []string
	for page := range pagesWithBlocks(t) {
		text, err := os.ReadFile(filepath.Join(root, page))
		require.NoError(t, err)
		for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
			titles = append(titles, m[1])
		}
	}
	pages, sections := 0, 0
	require.NoError(t, filepath.WalkDir(filepath.Join(root, "pkg"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		code, err := os.ReadFile(path)
		for _, m := range pageInCode.FindAllStringSubmatch(string(code), -1) {
			pages++
			target := filepath.Join(root, "docs", m[1]+m[2])
			if assert.FileExists(t, target, path) && m[3] != "" {
				assert.True(t, slices.Contains(anchors(t, target), m[3]), "%s names %s, which is no section", path, m[0])
			}
		}
		for _, m := range titleInCode.FindAllStringSubmatch(string(code), -1) {
			sections++
			assert.True(t, slices.Contains(titles, m[1]), "%s names %q, which is no heading", path, m[1])
		}
		return err
	}))
	require.Positive(t, pages)
	require.Positive(t, sections)
}

func anchors(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var all []string
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return all
}
