package workflows

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestErrorGroupsIgnoreIDsAndNumbersButNotStatuses(t *testing.T) {
	group := errorGroupOf(workflowapi.Instance{ID: "ann", Name: "order", Stall: "ann: task #1 failed: 503 for bill-7"})
	for i, want := range map[workflowapi.Instance]bool{
		{ID: "eu/bob", Name: "order", Stall: "eu/bob: task #12 failed: 503 for 0b5e-face"}: true,
		{ID: "ann", Name: "order", Stall: "ann: task #1 failed: 402 for bill-7"}:           false,
		{ID: "ann", Name: "order", Stall: "ann: task #1 hung: 503 for bill-7"}:             false,
		{ID: "ann", Name: "refund", Stall: "ann: task #1 failed: 503 for bill-7"}:          false,
	} {
		assert.Equal(t, want, hasError(i, group), "%s of %s", i.Stall, i.Name)
	}
}
