package resource

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMaxRunningNeedsNoOtherLimit(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  workflow:
    keys: [{name: b, key: "null"}]
    workflowConcurrencyLimits: [{name: a, maxRunning: 3}, {name: b, perKey: {maxRunning: 1}}]
`), configFile(t, "  workflow: {activityTimeout: 1s}\n"))
	require.NoError(t, err)
	assert.Empty(t, c.Warnings)
	assert.Equal(t, []ConcurrencyLimit{{Name: "a", MaxRunning: 3}, {Name: "b", PerKey: KeyLimit{MaxRunning: 1}}}, c.Spec.Workflow.WorkflowConcurrencyLimits)
}

func TestMaxRunningWithoutEffectIsRefused(t *testing.T) {
	const list = "workflowConcurrencyLimits: "
	for _, c := range [][2]string{
		{list + "[{name: a, maxRunning: 0}]", "[0].maxRunning: must be 1 or more"},
		{list + "[{name: a, maxRunning: null}]", "[0].maxRunning: must be 1 or more"},
		{list + "[{name: a, perKey: {maxRunning: -1}}]", "[0].perKey.maxRunning: must be 1 or more"},
		{list + "[{maxRunning: 1}]", "the item has no name"},
		{list + "[{name: a, maxRunning: 1, maxConcurrent: -1}]", "negative maxConcurrent"},
		{list + "[{name: a, maxConcurrent: 1}, {name: a, maxRunning: 1}]", `[1].maxRunning: "a" has an earlier item`},
		{list + "[{name: a, perKey: {maxRunning: 1}}], keys: [{name: b, key: input}]", `has no key: add an item such as {name: "a"`},
		{list + "[{name: a, maxRuning: 1}]", "did you mean maxRunning?"},
		{list + "[{name: a, perKey: {max_running: 1}}]", "did you mean maxRunning?"},
		{list + "[{name: a, perKeys: {maxRunning: 1}}]", "did you mean perKey?"},
		{"workflowConcurrencyLimit: [{name: a, maxRunning: 1}]", "did you mean workflowConcurrencyLimits?"},
		{list + "[{name: a, maxRunningInstances: 1}]", maxRunningPlace},
		{"maxRunning: 1", maxRunningPlace},
		{"keys: [{name: a, key: input, maxRunning: 1}]", maxRunningPlace},
		{"activityConcurrencyLimits: [{name: a, maxRunning: 1}]", "only workflows have this limit"},
		{"activityConcurrencyLimits: [{name: a, perKey: {maxRunning: 1}}]", "only workflows have this limit"},
	} {
		_, err := LoadConfiguration(nil, configFile(t, "  workflow: {"+c[0]+"}\n"))
		assert.ErrorContains(t, err, c[1], c[0])
	}
}
