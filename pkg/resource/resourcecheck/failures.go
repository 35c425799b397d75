package resourcecheck

import (
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// checkFailures finds the parts of activityRetries and onFailure that are valid, but unlikely to have an effect.
func (c *checker) checkFailures(config *resource.Configuration) {
	checkWildcards := func(item, name string, except []string) {
		if strings.ContainsAny(name, "*?") {
			c.warning(config.Head(), item+".name", "%.200q is compared literally, without wildcards: give each name an entry, or omit the name to match all", name)
		}
		for i, words := range except {
			if strings.Contains(words, "*") {
				c.warning(config.Head(), fmt.Sprintf("%s.except[%d]", item, i),
					"%.200q is compared literally, without wildcards: list each error by its type, or by whole words of its message", words)
			}
		}
	}
	for i, r := range config.Spec.Workflow.ActivityRetries {
		checkWildcards(fmt.Sprintf("spec.workflow.activityRetries[%d]", i), r.Name, r.Except)
	}
	for i, r := range config.Spec.Workflow.OnFailure {
		item := fmt.Sprintf("spec.workflow.onFailure[%d]", i)
		checkWildcards(item, r.Name, r.Except)
		if strings.EqualFold(r.Action, "fail") && len(r.Except) > 0 {
			c.warning(config.Head(), item+".except", "has no effect with the action fail: remove it, or use the action stall and list the errors that fail the instance")
		}
	}
}
