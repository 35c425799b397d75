package envelope

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverridesHaveAnyCase(t *testing.T) {
	data, err := New(&Event{Metadata: map[string]string{
		"CloudEvent.Type": "paid", "cloudevent.SOURCE": "till", "cloudevent.traceParent": "parent", "cloudevent.id": "exact", "cloudevent.ID": "other",
	}}, Options{})
	require.NoError(t, err)
	var event map[string]any
	require.NoError(t, json.Unmarshal(data, &event))
	require.Subset(t, event, map[string]any{"type": "paid", "source": "till", "traceparent": "parent", "id": "exact"})
}
