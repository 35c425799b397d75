package lint_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretKeyRefWithoutAStore(t *testing.T) {
	for setting, effect := range map[string]string{"redisPassword": "redisPassword is empty", "primaryEncryptionKey": "the component does not start"} {
		store := component("s", "state.redis", "[{name: redisHost, value: h}, {name: "+setting+", secretKeyRef: {name: a}}]", "")
		require.Equal(t, "warning: a/s.yaml:6: spec.metadata[1].secretKeyRef: outside Kubernetes, "+effect+": set auth.secretStore to the name of a secret store\n",
			check(t, map[string]string{"a/s.yaml": store}))
	}
}
