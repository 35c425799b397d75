package lint_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestARateNeedsAConcurrencyLimit(t *testing.T) {
	lintLimit := func(item, others string) string {
		spec := "spec: {workflow: {activityConcurrencyLimits: [{name: embed, " + item + "}], " + others + "}}"
		return check(t, map[string]string{"c.yaml": document("Configuration", "c", spec)})
	}
	for _, item := range []string{"rate: 5/1s", "perKey: {rate: 5/1s}", "rate: 5/1s, perKey: {maxConcurrent: 1}"} {
		assert.Regexp(t, `c.yaml:5: .*"embed" has a rate but no concurrency limit`, lintLimit(item, ""))
		assert.Empty(t, lintLimit(item+", maxConcurrent: 5", ""))
		assert.Empty(t, lintLimit(item, "maxConcurrentActivityInvocations: 5"))
		assert.Empty(t, lintLimit(item, "globalMaxConcurrentActivityInvocations: 5"))
	}
	assert.Empty(t, lintLimit("perKey: {rate: 5/1s, maxConcurrent: 1}", ""))
}
