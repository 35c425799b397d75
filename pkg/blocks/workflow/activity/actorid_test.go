package activity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
)

func TestAnotherReplicaReadsEveryInstanceID(t *testing.T) {
	for _, id := range []string{"a", "a:", "a:::", ":", "::a", "a::1::2"} {
		sent := key{appID: "shop", instanceID: id, executionID: "e", generation: 2, taskID: 7, attempt: 3}
		c := new(callOf(host.Actor{ID: sent.actorID()}, sent, findMethod, nil))
		c.Caller.AppID = "shop"
		read, err := keyOf(c)
		require.NoError(t, err, id)
		require.Equal(t, sent, read)
	}
}
