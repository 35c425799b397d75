package manualsearch_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/internal/mcp/manualsearch"
)

func TestQuestionsFindTheirSections(t *testing.T) {
	manual := manualsearch.Load()
	for question, section := range map[string]string{
		"why did my event not arrive?":                     "publish-subscribe.md#when-an-event-does-not-arrive",
		"how do I write a saga with compensation?":         "workflow-patterns.md#saga",
		"what is durable execution?":                       "concepts.md#durable-execution",
		"how can I pull from a private registry?":          "kubernetes.md#2-create-the-pull-secrets",
		"my JavaScript handler throws, is the event lost?": "publish-subscribe.md#sdk-notes",
		"upgrade a cluster":                                "upgrading.md#upgrade-a-cluster",
	} {
		var found []string
		for _, hit := range manual.Search(question, 3) {
			found = append(found, hit.Name)
		}
		assert.Contains(t, found, section, question)
		assert.NotEmpty(t, manual.Read(section))
	}
}
