package attention

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

func TestAServerThatIsDownOrEmptyFails(t *testing.T) {
	for title, server := range map[string]symptom.Server{
		"does not respond":          {Down: "timeout"},
		"has lost the table state":  {Product: "postgres", MissingTable: "state"},
		"has lost the topic orders": {Product: "redis", MissingTable: "orders"},
	} {
		item, isFaulty := ofServer("shop", server)
		assert.True(t, isFaulty && item.Fails, title)
		assert.Contains(t, item.Title, title)
	}
	_, isFaulty := ofServer("shop", symptom.Server{Product: "redis", MemoryShare: 0.5})
	assert.False(t, isFaulty)
}
