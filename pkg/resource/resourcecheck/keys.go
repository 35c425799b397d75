package resourcecheck

import (
	"fmt"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// checkKeys compiles the expressions of spec.workflow.keys as a sidecar does.
func (c *checker) checkKeys(config *resource.Configuration) {
	for i, item := range config.Spec.Workflow.Keys {
		if _, err := workflowkey.Compile(item.Key); err != nil {
			c.problem(config.Head(), fmt.Sprintf("spec.workflow.keys[%d].key", i), "%v", err)
		}
	}
}
