package subscription

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestQuotedMetadataOfTheJavaScriptSDK(t *testing.T) {
	s, err := New(resource.SubscriptionSpec{Metadata: map[string]string{
		"broadcast": `"true"`, "orderedBy": `"data.id"`, "maxConcurrent": `"5"`, "rate": `"6/1m"`, "routingKey": `"a"`,
		"rawPayload": `"true"`, "queueName": `"orders"`, "maxLen": "7",
	}}, Programmatic)
	require.NoError(t, err)
	require.True(t, s.Broadcast)
	require.Equal(t, []string{"data", "id"}, s.OrderedBy)
	require.Equal(t, 5, s.Limits.MaxConcurrent)
	require.Equal(t, 6, s.Limits.Rate.Count)
	require.True(t, s.Raw)
	require.Equal(t, "a", s.Metadata["routingKey"])
	require.Equal(t, "7", s.Metadata["maxLen"])
	require.Equal(t, `"orders"`, s.Metadata["queueName"], "the existing queue has this name")
}
