package subscription

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestQuotedMetadataOfTheJavaScriptSDK(t *testing.T) {
	s, err := New(resource.SubscriptionSpec{Metadata: map[string]string{
		"broadcast": `"true"`, "orderedBy": `"data.id"`, "maxConcurrent": `"5"`, "rate": `"6/1m"`, "routingKey": `"a"`,
	}}, Programmatic)
	require.NoError(t, err)
	require.True(t, s.Broadcast)
	require.Equal(t, []string{"data", "id"}, s.OrderedBy)
	require.Equal(t, 5, s.Limits.MaxConcurrent)
	require.Equal(t, 6, s.Limits.Rate.Count)
	require.Equal(t, `"a"`, s.Metadata["routingKey"])
}
