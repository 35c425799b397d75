package mcpserver_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/mcpserver"
)

func TestQuestionsFindTheirSections(t *testing.T) {
	manual := mcpserver.LoadManual()
	for question, section := range map[string]string{
		"why did my event not arrive?":                     "guide/publish-subscribe.md#when-an-event-does-not-arrive",
		"how do I write a saga with compensation?":         "guide/workflow-patterns.md#saga",
		"what is durable execution?":                       "guide/concepts.md#durable-execution",
		"how can I pull from a private registry?":          "guide/kubernetes.md#2-create-the-pull-secrets",
		"my JavaScript handler throws, is the event lost?": "guide/javascript.md#in-clients-and-handlers",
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
	hits := mcpserver.LoadManual().Search("storage formats", 1000)
	require.NotEmpty(t, hits)
	for _, hit := range hits {
		assert.Regexp(t, "^(guide|reference)/", hit.Name)
	}
}

// Released programs have printed such names, which an agent may have kept in its notes.
func TestMovedSectionIsReadByItsFormerName(t *testing.T) {
	manual := mcpserver.LoadManual()
	assert.Contains(t, manual.Read("guide/actors.md#fencing"), "### Fencing")
	assert.NotEqual(t, manual.Read("guide/state.md"), manual.Read("reference/state.md"))
	assert.Empty(t, manual.Read("reference/actors.md#unknown"))
}

// The tool tells an agent to give the target of a link as the name of a section.
func TestTargetsOfLinksAreRead(t *testing.T) {
	manual := mcpserver.LoadManual()
	text := strings.Join(manual.Read("reference/cli.md"), "\n") + strings.Join(manual.Read("reference/errors.md"), "\n")
	assert.Contains(t, text, "](reference/cli.md#cluster)", "a link within the page")
	assert.Contains(t, text, "](reference/json-output.md)", "a link within the directory")
	assert.Contains(t, text, "](guide/troubleshooting.md)", "a link to another directory")
	for _, match := range regexp.MustCompile(`\]\(([^):]+)\)`).FindAllStringSubmatch(text, -1) {
		assert.NotEmpty(t, manual.Read(match[1]), match[1])
	}
}
