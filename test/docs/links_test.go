//go:build linux

package docs

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// link matches the file and the anchor of a link. It leaves out URLs.
	link    = regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]*))?\)`)
	heading = regexp.MustCompile(`^#+ (.*)$`)
	// notInAnchor matches what GitHub leaves out of the anchor of a heading.
	notInAnchor = regexp.MustCompile(`[^\w -]`)
)

func TestLinksHaveTargets(t *testing.T) {
	pages := append(slices.Collect(maps.Keys(pagesWithBlocks(t))), "CHANGELOG.md", "SECURITY.md", "test/bench/README.md")
	anchorsOf := make(map[string][]string)
	checked := 0
	for _, page := range pages {
		for _, m := range link.FindAllStringSubmatch(textOf(t, page), -1) {
			checked++
			target := page
			if m[1] != "" {
				target = path.Join(path.Dir(page), m[1])
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s: %v", page, err)
				continue
			}
			if m[2] == "" {
				continue
			}
			if anchorsOf[target] == nil {
				anchorsOf[target] = anchors(t, target)
			}
			if !slices.Contains(anchorsOf[target], m[2]) {
				t.Errorf("%s links to %s#%s, which is no section", page, m[1], m[2])
			}
		}
	}
	require.Greater(t, checked, 1000, "number of links")
}

var (
	// pageInCode matches a page or a section that the code names by its file.
	pageInCode = regexp.MustCompile(`docs/((?:[a-z]+/)?[a-z-]+\.md)(?:#([\w-]+))?|((?:[a-z]+/)?[a-z-]+\.md)#([\w-]+)`)
	// titleInCode matches a page or a section that a message names by its heading.
	titleInCode = regexp.MustCompile(`"([A-Z][^"]+)" in (?:the documentation|the manual|docs/)`)
)

func TestCodeNamesExistingPages(t *testing.T) {
	var titles []string
	for page := range pagesWithBlocks(t) {
		titles = append(titles, headings(t, page)...)
	}
	pages, sections := 0, 0
	require.NoError(t, filepath.WalkDir(filepath.Join(root, "pkg"), func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		code, err := os.ReadFile(file)
		for _, m := range pageInCode.FindAllStringSubmatch(string(code), -1) {
			pages++
			page, anchor := "docs/"+m[1]+m[3], m[2]+m[4]
			if assert.FileExists(t, filepath.Join(root, page), file) && anchor != "" {
				assert.True(t, slices.Contains(anchors(t, page), anchor), "%s names %s, which is no section", file, m[0])
			}
		}
		for _, m := range titleInCode.FindAllStringSubmatch(string(code), -1) {
			sections++
			assert.True(t, slices.Contains(titles, m[1]), "%s names %q, which is no heading", file, m[1])
		}
		return err
	}))
	require.GreaterOrEqual(t, pages, 15, "number of pages that the code names")
	require.Positive(t, sections)
}

// textOf returns the text of a file, given its path from the root of the repository.
func textOf(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	require.NoError(t, err)
	return string(text)
}

// headings returns the titles of a page's sections. A comment in a code block is not one.
func headings(t *testing.T, page string) (titles []string) {
	t.Helper()
	inCode := false
	for line := range strings.SplitSeq(textOf(t, page), "\n") {
		if fence.MatchString(line) {
			inCode = !inCode
		}
		if m := heading.FindStringSubmatch(line); m != nil && !inCode {
			titles = append(titles, m[1])
		}
	}
	return titles
}

// anchors returns the anchors that GitHub gives the headings of a page. It numbers the repetitions of a title.
func anchors(t *testing.T, page string) (all []string) {
	t.Helper()
	used := make(map[string]int)
	for _, title := range headings(t, page) {
		title = strings.ToLower(link.ReplaceAllString(title, ""))
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
		if n := used[anchor]; n > 0 {
			all = append(all, anchor+"-"+strconv.Itoa(n))
		} else {
			all = append(all, anchor)
		}
		used[anchor]++
	}
	return all
}
