package workflows

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestParentsEndBeforeTheirChildren(t *testing.T) {
	family := []workflowapi.Instance{{ID: "c", Parent: "b"}, {ID: "a"}, {ID: "b", Parent: "a"}, {ID: "d", Parent: "unselected"}}
	terminate := Change{Action: workflowapi.Terminate}
	for name, tt := range map[string]struct {
		change    Change
		instances []workflowapi.Instance
		want      [][]string
	}{
		"termination":  {terminate, family, [][]string{{"a", "d"}, {"b"}, {"c"}}},
		"forced purge": {Change{Action: workflowapi.Purge, ActionRequest: workflowapi.ActionRequest{Force: true}}, family, [][]string{{"a", "d"}, {"b"}, {"c"}}},
		"suspension":   {Change{Action: workflowapi.Suspend}, family, [][]string{{"c", "a", "b", "d"}}},
		"cycle":        {terminate, []workflowapi.Instance{{ID: "a", Parent: "b"}, {ID: "b", Parent: "a"}}, [][]string{{"a"}, {"b"}}},
		"the same ID":  {terminate, []workflowapi.Instance{{ID: "a", Parent: "a"}, {ID: "b", Parent: "b"}}, [][]string{{"a", "b"}}},
	} {
		var got [][]string
		for left := tt.instances; len(left) > 0; {
			now, later := tt.change.parentsFirst(left)
			require.NotEmpty(t, now, name)
			ids := make([]string, len(now))
			for n, i := range now {
				ids[n] = i.ID
			}
			got, left = append(got, ids), later
		}
		assert.Equal(t, tt.want, got, name)
	}
}
