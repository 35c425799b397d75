package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

func TestOverridesOfAnOutboxEventHaveAnyCase(t *testing.T) {
	var o Operation
	o.Metadata = map[string]string{"CloudEvent.Type": "paid", "cloudevent.orderId": "7"}
	event := new(Block).event(&o, tracing.Link{})
	require.Subset(t, event, map[string]any{"type": "paid", "orderId": "7"})
	require.NotContains(t, event, "CloudEvent.Type")
}
