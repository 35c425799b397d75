package local

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestNeedsRedis(t *testing.T) {
	for text, want := range map[string]int{
		"state.redis      redisHost=localhost:6379":                   6379,
		"pubsub.redis     redishost=127.0.0.1:7000":                   7000,
		"lock.redis       redisHost=[::1]:6379":                       6379,
		"state.redis      redisHost=redis.example:6379":               0,
		"state.redis      redisHost=localhost:6379 enableTLS=true":    0,
		"state.redis      redisHost=localhost:6379 redisType=cluster": 0,
		"state.redis      redisHost=localhost:6379 failover=true":     0,
		"state.redis      redisHost=localhost:6379,localhost:6380":    0,
		"state.postgresql redisHost=localhost:6379":                   0,
	} {
		words := strings.Fields(text)
		c := &resource.Component{Spec: resource.ComponentSpec{Type: words[0]}}
		for _, w := range words[1:] {
			name, value, _ := strings.Cut(w, "=")
			v := resource.Value(value)
			c.Spec.Metadata = append(c.Spec.Metadata, resource.NameValuePair{Name: name, Value: &v})
		}
		got := needsRedis([]*resource.Component{c, c})
		if want == 0 {
			require.Empty(t, got, text)
			continue
		}
		require.Equal(t, []need{{port: want}}, got, text)
	}
}
