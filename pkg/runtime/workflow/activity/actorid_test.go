package activity

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestAnotherReplicaReadsEveryInstanceID(t *testing.T) {
	for _, id := range []string{"a", "a:", "a:::", ":", "::a", "a::1::2"} {
		sent := key{appID: "shop", instanceID: id, executionID: "e", generation: 2, taskID: 7}
		c := &host.Call{Actor: host.Actor{ID: sent.actorID()}, Request: &app.Request{Header: http.Header{}}}
		c.Caller.AppID = "shop"
		c.Request.Header.Set(executionHeader, `"e"`)
		read, err := keyOf(c)
		require.NoError(t, err, id)
		require.Equal(t, sent, read)
	}
}
