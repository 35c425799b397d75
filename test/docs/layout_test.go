//go:build linux

package docs

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	indexPage = "docs/README.md"
	changelog = "CHANGELOG.md"
)

func markdownFiles(t *testing.T) []string {
	t.Helper()
	return slices.DeleteFunc(repositoryFiles(t), func(file string) bool { return path.Ext(file) != ".md" })
}

// repositoryFiles returns the paths of all files in the repository, without those of downloads and builds.
func repositoryFiles(t *testing.T) (files []string) {
	t.Helper()
	ignored := []string{".git", ".cache", ".venv", ".pytest_cache", "node_modules", "dist"}
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(ignored, entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular():
			files = append(files, file)
		}
		return nil
	}))
	return files
}

// The website's menu takes the groups and the order of the guide from the list items of the index.
// test/site checks that the menu has all pages.
func TestAllPagesAreListed(t *testing.T) {
	index, tested := textOf(t, indexPage), pagesWithBlocks(t)
	for _, page := range markdownFiles(t) {
		name, inDocs := strings.CutPrefix(page, "docs/")
		if !inDocs || page == indexPage {
			continue
		}
		_, isTested := tested[page]
		assert.True(t, isTested && path.Dir(name) != ".", "move %s into docs/guide, docs/reference or docs/contributing", page)
		if path.Dir(name) == "guide" {
			item := regexp.MustCompile(`(?m)^(-|\d+\.) \[[^]]+\]\(` + regexp.QuoteMeta(name) + `\)`)
			assert.True(t, item.MatchString(index), "%s has no list item that begins with a link to %s", indexPage, name)
		} else {
			assert.Contains(t, index, "("+name+")", "%s has no link to %s", indexPage, name)
		}
	}
}

// wordsOf counts words as "wc -w" does, with those in code blocks.
func wordsOf(t *testing.T, page string) int {
	t.Helper()
	return len(strings.Fields(textOf(t, page)))
}

func TestNoGuideIsTooLong(t *testing.T) {
	const maxWords = 2500
	for _, page := range markdownFiles(t) {
		if filepath.Dir(page) == "docs/guide" {
			assert.LessOrEqual(t, wordsOf(t, page), maxWords, "%s: split it, or move details to the reference", page)
		}
	}
}

// The path is the numbered list of the index. Of the pages in one item, a reader takes one.
func TestPathIsShortAndLinked(t *testing.T) {
	const maxPages, maxWords = 8, 10_000
	steps := regexp.MustCompile(`(?m)^\d+\. .*$`).FindAllString(textOf(t, indexPage), -1)
	require.NotEmpty(t, steps)
	assert.LessOrEqual(t, len(steps), maxPages)
	words := 0
	var previous []string
	for _, step := range steps {
		var choices []string
		longest := 0
		for _, m := range link.FindAllStringSubmatch(step, -1) {
			page := path.Join("docs", m[1])
			choices = append(choices, page)
			longest = max(longest, wordsOf(t, page))
			for _, from := range previous {
				_, next, _ := strings.Cut(textOf(t, from), "\nNext: ")
				assert.Contains(t, next, "]("+path.Base(page)+")", `%s must end with "Next: " and this link`, from)
			}
		}
		require.NotEmpty(t, choices, step)
		words += longest
		previous = choices
	}
	assert.LessOrEqual(t, words, maxWords, "number of words on the path: move details to other pages")
}

func TestOnlyTheTableOfFormatsNamesCommitsOfReleases(t *testing.T) {
	beforeTable, table, _ := strings.Cut(textOf(t, changelog), "\n## Releases and their formats\n")
	// The data of each release is in a directory with the name of its commit.
	recorded, err := filepath.Glob(filepath.Join(root, "test", "released", "testdata", strings.Repeat("[0-9a-f]", 7)+"*"))
	require.NoError(t, err)
	require.NotEmpty(t, recorded)
	var hashes []string
	for _, directory := range recorded {
		hash := filepath.Base(directory)
		assert.Contains(t, table, hash, "the table of formats in %s lacks the release %s", changelog, hash)
		hashes = append(hashes, hash[:7])
	}
	anyHash := regexp.MustCompile(strings.Join(hashes, "|"))
	for _, file := range markdownFiles(t) {
		text := textOf(t, file)
		if file == changelog {
			text = beforeTable
		}
		for i, line := range strings.Split(text, "\n") {
			assert.Empty(t, anyHash.FindString(line), "%s:%d: name the release by its number in %s", file, i+1, changelog)
		}
	}
}
