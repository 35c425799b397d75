package resource

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkflowSettingsWithoutEffectAreReportedAndRemoved(t *testing.T) {
	c, err := LoadConfiguration(configFile(t, `  metrics: {workflow: {latencyDistributionBuckets: [1], latencyDistributionUnits: weeks}}
  workflow:
    maxConcurrentActivityInvocations: -1
    activityConcurrencyLimits: [{name: pay, maxConcurrent: 2}, {name: pay, maxConcurrent: 3}, {name: ship}, {maxConcurrent: 1}]
    stateRetentionPolicy: {failed: -1h}
`))
	require.NoError(t, err)
	var fields []string
	for _, w := range c.Warnings {
		fields = append(fields, w.Field)
	}
	assert.ElementsMatch(t, []string{
		"spec.metrics.workflow.latencyDistributionUnits", "spec.workflow.maxConcurrentActivityInvocations",
		"spec.workflow.activityConcurrencyLimits[1].name", "spec.workflow.activityConcurrencyLimits[2].maxConcurrent",
		"spec.workflow.activityConcurrencyLimits[3].name", "spec.workflow.stateRetentionPolicy.failed",
	}, fields)
	assert.Equal(t, Workflow{ActivityConcurrencyLimits: []ConcurrencyLimit{{Name: "pay", MaxConcurrent: 2}}}, c.Spec.Workflow)
	assert.Nil(t, c.Metrics().WorkflowBuckets())
}

func TestWorkflowBuckets(t *testing.T) {
	for metrics, want := range map[string][]float64{
		"{latencyDistributionBuckets: [5, 50]}":                                             {5, 50},
		"{latencyDistributionBuckets: [5], workflow: {latencyDistributionBuckets: [9, 7]}}": {7, 9},
		"{workflow: {latencyDistributionBuckets: [1, 1, 60], latencyDistributionUnits: s}}": {1000, 60_000},
		"{workflow: {latencyDistributionBuckets: [2], latencyDistributionUnits: 100ms}}":    {200},
	} {
		c, err := LoadConfiguration(configFile(t, "  metrics: "+metrics+"\n"))
		require.NoError(t, err)
		assert.Equal(t, want, c.Metrics().WorkflowBuckets(), metrics)
	}
}

func TestAnUnknownReactionToACodeMismatchIsRefused(t *testing.T) {
	_, err := LoadConfiguration(configFile(t, "  workflow: {onCodeMismatch: stal}\n"))
	require.ErrorContains(t, err, `spec.workflow.onCodeMismatch: "stal" is not one of fail, stall`)
}

func TestDispatchModes(t *testing.T) {
	c, err := LoadConfiguration(configFile(t, `  workflow:
    activityDispatchMode: hashed
    activityConcurrencyLimits: [{name: render, dispatchMode: pull}]
    workflowConcurrencyLimits: [{name: video, maxConcurrent: 1, dispatchMode: pull}]
`))
	require.NoError(t, err)
	assert.Equal(t, Workflow{
		ActivityDispatchMode:      "hashed",
		ActivityConcurrencyLimits: []ConcurrencyLimit{{Name: "render", DispatchMode: "pull"}},
		WorkflowConcurrencyLimits: []ConcurrencyLimit{{Name: "video", MaxConcurrent: 1}},
	}, c.Spec.Workflow)
	require.Len(t, c.Warnings, 1)
	assert.Equal(t, "spec.workflow.workflowConcurrencyLimits[0].dispatchMode", c.Warnings[0].Field)

	_, err = LoadConfiguration(configFile(t, "  workflow: {activityDispatchMode: pul, activityConcurrencyLimits: [{name: a, dispatchMode: push}]}\n"))
	require.ErrorContains(t, err, `spec.workflow.activityDispatchMode: "pul" is not one of pull, hashed`)
	require.ErrorContains(t, err, `spec.workflow.activityConcurrencyLimits[0].dispatchMode: "push" is not one of pull, hashed`)
}
