package manualsearch_test

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/docs"
	"github.com/hyperdapr/dapr/pkg/cli/internal/mcp/manualsearch"
)

func TestQuestionsFindTheirSections(t *testing.T) {
	manual := manualsearch.Load()
	for question, section := range map[string]string{
		"why did my event not arrive?":                     "guide/publish-subscribe.md#when-an-event-does-not-arrive",
		"how do I write a saga with compensation?":         "guide/workflow-patterns.md#saga",
		"what is durable execution?":                       "guide/concepts.md#durable-execution",
		"how can I pull from a private registry?":          "guide/kubernetes.md#2-create-the-pull-secrets",
		"my JavaScript handler throws, is the event lost?": "guide/publish-subscribe.md#sdk-notes",
		"upgrade a cluster":                                "guide/upgrading.md#upgrade-a-cluster",
	} {
		var found []string
		for _, hit := range manual.Search(question, 3) {
			found = append(found, hit.Name)
		}
		assert.Contains(t, found, section, question)
		assert.NotEmpty(t, manual.Read(section))
	}
}

func TestOnlyGuideAndReferenceAreSearched(t *testing.T) {
	hits := manualsearch.Load().Search("this page has moved storage formats", 1000)
	require.NotEmpty(t, hits)
	for _, hit := range hits {
		assert.Regexp(t, "^(guide|reference)/", hit.Name)
	}
}

func TestFormerNamesAreRead(t *testing.T) {
	manual := manualsearch.Load()
	for former, current := range map[string]string{
		"cli.md":                         "reference/cli.md",
		"cli.md#the-command-dapr":        "reference/cli.md#the-command-dapr",
		"cli.md#dapr-run":                "reference/cli.md#dapr-run",
		"state.md":                       "guide/state.md",
		"upgrading.md#upgrade-a-cluster": "guide/upgrading.md#upgrade-a-cluster",
		"storage-formats.md":             "contributing/storage-formats.md",
	} {
		require.NotEmpty(t, manual.Read(current), current)
		assert.Equal(t, manual.Read(current), manual.Read(former), former)
	}
	assert.Empty(t, manual.Read("cli.md#xyzzy"))
}

func TestAllFormerSectionsAreRead(t *testing.T) {
	// The manual has never had these pages, which are about this program's own code.
	omitted := []string{"README.md", "architecture.md", "contributing.md", "releasing.md", "simulation.md", "workflow-engine.md"}
	heading := regexp.MustCompile(`(?m)^#+ (?:\[(.*)\]\(.*\)|(.*))$`)
	notInAnchor := regexp.MustCompile(`[^\w -]`)
	manual := manualsearch.Load()
	pages, err := fs.Glob(docs.Pages, "*.md")
	require.NoError(t, err)
	checked := 0
	for _, page := range pages {
		if slices.Contains(omitted, page) {
			assert.Empty(t, manual.Read(page), page)
			continue
		}
		text, err := docs.Pages.ReadFile(page)
		require.NoError(t, err)
		for _, match := range heading.FindAllStringSubmatch(string(text), -1) {
			checked++
			name := page + "#" + strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]+match[2]), ""), " ", "-")
			assert.NotEmpty(t, manual.Read(name), "%s leads to no section that the program embeds: %s", name, match[0])
		}
	}
	require.Greater(t, checked, 900, "number of former sections")
}

// The tool tells an agent to give the target of a link as the name of a section.
func TestTargetsOfLinksAreRead(t *testing.T) {
	manual := manualsearch.Load()
	text := strings.Join(manual.Read("reference/cli.md"), "\n") + strings.Join(manual.Read("reference/errors.md"), "\n")
	assert.Contains(t, text, "](reference/cli.md#cluster)", "a link within the page")
	assert.Contains(t, text, "](reference/json-output.md)", "a link within the directory")
	assert.Contains(t, text, "](guide/troubleshooting.md)", "a link to another directory")
	for _, match := range regexp.MustCompile(`\]\(([^):]+)\)`).FindAllStringSubmatch(text, -1) {
		assert.NotEmpty(t, manual.Read(match[1]), match[1])
	}
}
