package resource

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkflowSettingsWithoutEffectAreReportedAndRemoved(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  metrics: {workflow: {latencyDistributionBuckets: [1], latencyDistributionUnits: weeks}}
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
		c, err := LoadConfiguration(nil, configFile(t, "  metrics: "+metrics+"\n"))
		require.NoError(t, err)
		assert.Equal(t, want, c.Metrics().WorkflowBuckets(), metrics)
	}
}

func TestAnUnknownReactionToACodeMismatchIsRefused(t *testing.T) {
	_, err := LoadConfiguration(nil, configFile(t, "  workflow: {onCodeMismatch: stal}\n"))
	require.ErrorContains(t, err, `spec.workflow.onCodeMismatch: "stal" is not one of fail, stall`)
}

func TestDispatchModes(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  workflow:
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

	_, err = LoadConfiguration(nil, configFile(t, "  workflow: {activityDispatchMode: pul, activityConcurrencyLimits: [{name: a, dispatchMode: push}]}\n"))
	require.ErrorContains(t, err, `spec.workflow.activityDispatchMode: "pul" is not one of pull, hashed`)
	require.ErrorContains(t, err, `spec.workflow.activityConcurrencyLimits[0].dispatchMode: "push" is not one of pull, hashed`)
}

func TestActivityTimeouts(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  workflow:
    activityTimeout: -5m
    activityTimeouts:
    - {name: charge, timeout: 30s}
    - {name: charge, timeout: 1m}
    - {name: render, timeout: 0s}
    - {name: ship, timeout: -1s}
    - {name: pack}
    - {timeout: 1s}
`))
	require.NoError(t, err)
	assert.Equal(t, Workflow{ActivityTimeouts: []ActivityTimeout{
		{Name: "charge", Timeout: new(Duration(30 * time.Second))}, {Name: "render", Timeout: new(Duration(0))},
	}}, c.Spec.Workflow)
	lines := make(map[string]int)
	for _, w := range c.Warnings {
		lines[strings.TrimPrefix(w.Field, "spec.workflow.")] = w.Line
	}
	assert.Equal(t, map[string]int{
		"activityTimeout": 7, "activityTimeouts[1].name": 10, "activityTimeouts[3].timeout": 12,
		"activityTimeouts[4].timeout": 13, "activityTimeouts[5].name": 14,
	}, lines)

	_, err = LoadConfiguration(nil, configFile(t, "  workflow:\n    activityTimeout: 30\n    activityTimeouts: [{name: a, timeout: soon}]\n"))
	require.ErrorContains(t, err, `:7: spec.workflow.activityTimeout: "30" is not a duration`)
	require.ErrorContains(t, err, `:8: spec.workflow.activityTimeouts[0].timeout: "soon" is not a duration`)
}

func TestIncompleteLifecycleEventsAreRefused(t *testing.T) {
	_, err := LoadConfiguration(nil, configFile(t, "  workflow: {lifecycleEvents: {topic: a, types: [Failed, complete], workflows: ['']}}\n"))
	require.ErrorContains(t, err, "spec.workflow.lifecycleEvents.pubsubname: missing")
	require.ErrorContains(t, err, `spec.workflow.lifecycleEvents.types[1]: "complete" is not one of started, completed`)
	require.ErrorContains(t, err, "spec.workflow.lifecycleEvents.workflows[0]: missing")
	require.NotContains(t, err.Error(), "types[0]")
}

func TestRatesAndLimitsForEachKey(t *testing.T) {
	c, err := LoadConfiguration(nil, configFile(t, `  workflow:
    activityConcurrencyLimits:
    - {name: embed, rate: 600/1m}
    - {name: mail, perKey: {maxConcurrent: 5, rate: 1/s}, dispatchMode: hashed}
    - {name: ship, perKey: {maxConcurrent: -1}}
    workflowConcurrencyLimits: [{name: video, maxConcurrent: 1, rate: 1/s, perKey: {maxConcurrent: 1}}]
`))
	require.NoError(t, err)
	assert.Equal(t, Workflow{
		ActivityConcurrencyLimits: []ConcurrencyLimit{
			{Name: "embed", Rate: Rate{600, time.Minute}}, {Name: "mail", DispatchMode: "hashed", PerKey: KeyLimit{MaxConcurrent: 5, Rate: Rate{1, time.Second}}},
		},
		WorkflowConcurrencyLimits: []ConcurrencyLimit{{Name: "video", MaxConcurrent: 1}},
	}, c.Spec.Workflow)
	var fields []string
	for _, w := range c.Warnings {
		fields = append(fields, strings.TrimPrefix(w.Field, "spec.workflow."))
	}
	assert.ElementsMatch(t, []string{
		"activityConcurrencyLimits[1].dispatchMode", "activityConcurrencyLimits[2].perKey.maxConcurrent", "activityConcurrencyLimits[2].maxConcurrent",
		"workflowConcurrencyLimits[0].rate", "workflowConcurrencyLimits[0].perKey",
	}, fields)

	_, err = LoadConfiguration(nil, configFile(t, "  workflow: {activityConcurrencyLimits: [{name: a, perKey: {rate: 600}}]}\n"))
	require.ErrorContains(t, err, `activityConcurrencyLimits[0].perKey.rate: "600" is not a rate: write a number and a period`)
}

func TestMistakesInRetriesAndFailureRulesAreRefused(t *testing.T) {
	_, err := LoadConfiguration(nil, configFile(t, `  workflow:
    activityRetries:
    - {maxAttempts: -1, maxInterval: 100ms}
    - {maxAttempts: 0, interval: -1s}
    - {name: charge, interval: 1m, maxInterval: 1s, except: ['']}
    onFailure:
    - {name: order, action: Stall}
    - {name: order}
    - {action: wait, except: ['']}
    readsAllEvents: [auction, '']
`))
	for _, want := range []string{
		"activityRetries[1].name: an earlier entry", "activityRetries[1].maxAttempts: 0 allows no attempt", "activityRetries[1].interval: -1s is negative",
		"activityRetries[2].maxInterval: 1s is shorter", "activityRetries[2].except[0]: missing",
		"onFailure[1].name: an earlier entry", "onFailure[1].action: missing", `onFailure[2].action: "wait" is not one of fail, stall`,
		"onFailure[2].except[0]: missing", "readsAllEvents[1]: missing",
	} {
		require.ErrorContains(t, err, want)
	}
	assert.NotRegexp(t, `(activityRetries|onFailure|readsAllEvents)\[0]`, err.Error())
}

func TestADoubtfulEntryAllowsNoRetries(t *testing.T) {
	const general = ", {maxAttempts: 7}"
	for entries, want := range map[string][]int{
		"{name: charge, maxRetries: 0}" + general:                {1, 7},
		"{name: charge, maxAttempts: 5, exept: [A]}" + general:   {1, 7},
		"{name: charge, maxAttempts: 1, maxAttempts: 5}":         {1},
		"{name: , maxAttempts: 5}":                               {1},
		"{name: '', maxAttempts: 5}":                             {1},
		"{activity: mail, maxAttempts: 5}":                       {1},
		"null":                                                   {1},
		"{name: 'charge, refund', maxAttempts: 1}" + general:     {1, 1},
		"{name: charge, refund, maxAttempts: 1}" + general:       {1, 1},
		"{name: charge, names: [refund]}" + general:              {1, 1},
		"{name: 'charge ', maxAttempts: 1}" + general:            {1, 1},
		"{name: charge, maxAttempts: 1, name: refund}" + general: {1, 1},
	} {
		c, err := LoadConfiguration(nil, configFile(t, "  workflow: {activityRetries: ["+entries+", {name: send mail, maxAttempts: 3, x-note: a}]}\n"))
		require.NoError(t, err, entries)
		for i, attempts := range append(want, 3) {
			assert.Equal(t, &attempts, c.Spec.Workflow.ActivityRetries[i].MaxAttempts, "%s: entry %d", entries, i)
		}
		require.Len(t, c.Warnings, 1, entries)
		assert.Regexp(t, `^[^(]+\(until this is fixed, the entry retries nothing[^(]*$`, c.Warnings[0].Message)
		assert.NotEmpty(t, c.Warnings[0].Meant, "dapr lint fails on %s", entries)
	}
	_, err := LoadConfiguration(nil, configFile(t, "  workflow: {activityRetries: [{name: [charge, refund]}]}\n"))
	require.ErrorContains(t, err, "name: must be a string, not a list")
}

func TestRemovingQuotesIsSuggestedOnlyIfItGivesAList(t *testing.T) {
	_, err := LoadConfiguration(nil, configFile(t, "  workflow: {readsAllEvents: '[a]'}\n"))
	require.ErrorContains(t, err, "must be a list, not a string; remove the quotes")
	_, err = LoadConfiguration(nil, configFile(t, "  workflow: {readsAllEvents: 'a'}\n"))
	require.ErrorContains(t, err, "must be a list, not a string")
	require.NotContains(t, err.Error(), "quotes")
}
