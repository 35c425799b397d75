package lint_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFailureSettingsWithoutAnEffect(t *testing.T) {
	for settings, want := range map[string]string{
		`activityRetries: [{name: "*"}]`:            `c.yaml:5: .*activityRetries\[0\].name: .*omit the name`,
		`activityRetries: [{except: [A, "Card*"]}]`: `except\[1\]: .*without wildcards`,
		`onFailure: [{name: "v?", action: stall}]`:  `onFailure\[0\].name: .*without wildcards`,
		`onFailure: [{action: Fail, except: [A]}]`:  `except: has no effect`,
		`onFailure: [{action: stall, except: [A]}]`: `^$`,
		`onFailure: [{name: order, action: fail}]`:  `^$`,
	} {
		assert.Regexp(t, want, check(t, map[string]string{"c.yaml": document("Configuration", "c", "spec: {workflow: {"+settings+"}}")}), settings)
	}
}
