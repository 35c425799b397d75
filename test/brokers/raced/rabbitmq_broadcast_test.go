package raced

import (
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// broadcastQueue tests that the queue ends with its subscription, and with its connection.
func (r *rabbit) broadcastQueue(t *testing.T) {
	const topic = "broadcast-queue"
	cable := servers.NewCable(t, r.address)
	behindCable := &rabbit{cable.Address, r.admin}
	tail := behindCable.open(t, nil).Behaviour().Broadcast(contrib.SubscribeRequest{Topic: topic})
	deleteIfUnused := func() error { return r.channel(t).ExchangeDelete(topic, true, false) }

	_, end, err := tail.Receive(t.Context())
	require.NoError(t, err)
	require.ErrorContains(t, deleteIfUnused(), "in use")
	end()
	eventually.NoError(t, eventually.Limit, deleteIfUnused)

	_, end, err = tail.Receive(t.Context())
	require.NoError(t, err)
	defer end()
	require.ErrorContains(t, deleteIfUnused(), "in use")
	cable.Pull()
	eventually.NoError(t, eventually.Limit, deleteIfUnused)
}
