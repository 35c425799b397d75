package resource

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkflowKeysWithoutEffectAreReportedAndRemoved(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  workflow:
    keys: [{name: ingest, key: input.tenant}, {name: ingest, key: input.user}, {name: report}, {key: input.tenant}]
`))
	require.NoError(t, err)
	var fields []string
	for _, w := range c.Warnings {
		fields = append(fields, w.Field)
	}
	assert.ElementsMatch(t, []string{"spec.workflow.keys[1].name", "spec.workflow.keys[2].key", "spec.workflow.keys[3].name"}, fields)
	assert.Equal(t, []WorkflowKey{{Name: "ingest", Key: "input.tenant"}}, c.Spec.Workflow.Keys)
}
