package components

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// awaitReason waits until the sidecar's metadata says why the binding gets no events.
func (b *bound) awaitReason(t *testing.T, part string) {
	t.Helper()
	eventually.True(t, func() bool {
		res := new(runtimev1.GetMetadataResponse)
		b.Describe(res)
		return strings.Contains(res.GetExtendedMetadata()["notReceiving/"+name+"/"], part)
	}, "the metadata says %s", part)
}

func (a aws) lostQueues(t *testing.T) {
	s := a.settings(settings{"messageWaitTimeSeconds": "1"})
	pubsubtest.Recovers(t, spec("pubsub.aws.snssqs", s), "lost", pubsubtest.Fault{Cause: func(t *testing.T) {
		a.queue(t, "DeleteQueue", "lost", `"Unused": 1`)
	}})

	b := openBinding(t, "bindings.aws.sqs", a.settings(settings{"queueName": "missing"}))
	b.receive(t)
	b.awaitReason(t, "NonExistentQueue")
}

func TestGCPPubSubRecovers(t *testing.T) {
	server := startPubSub(t)
	cable := servers.NewCable(t, server.Addr)
	t.Setenv("PUBSUB_EMULATOR_HOST", cable.Address)
	pubsubtest.Recovers(t, spec("pubsub.gcp.pubsub", settings{"projectID": "shop", "endpoint": cable.Address}), "lost", pubsubtest.Fault{Cause: func(t *testing.T) {
		_, err := server.GServer.DeleteSubscription(t.Context(), &pubsubpb.DeleteSubscriptionRequest{Subscription: "projects/shop/subscriptions/lost-lost"})
		require.NoError(t, err)
		cable.Replug() // the emulator leaves the streams of a deleted subscription open
	}})
}

func TestGCPPubSubBindingWaitsForItsSubscription(t *testing.T) {
	server := startPubSub(t)
	const topic = "projects/shop/topics/jobs"
	_, err := server.GServer.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic})
	require.NoError(t, err)
	b := openBinding(t, "bindings.gcp.pubsub", settings{"projectID": "shop", "topic": "jobs", "subscription": "late"})
	b.receive(t)
	b.awaitReason(t, "NotFound")
	_, err = server.GServer.CreateSubscription(t.Context(), &pubsubpb.Subscription{Name: "projects/shop/subscriptions/late", Topic: topic, AckDeadlineSeconds: 10})
	require.NoError(t, err)
	b.call(t, "create", "1", nil)
	b.gets(t, "1", http.StatusOK)
}

// Only the connection of the subscription is lost, because the library's driver cannot publish after a loss.
func TestSolaceRecovers(t *testing.T) {
	t.Parallel()
	var connections []net.Conn
	var mu sync.Mutex
	address := servers.Relay(t, servers.AMQP(t), func(client, server net.Conn) {
		mu.Lock()
		defer mu.Unlock()
		connections = append(connections, client, server)
		go io.Copy(client, server)
		go io.Copy(server, client)
	})
	s := settings{"url": "amqp://" + address, "username": "any", "password": "any"}
	pubsubtest.Recovers(t, spec("pubsub.solace.amqp", s), "lost", pubsubtest.Fault{Cause: func(*testing.T) {
		mu.Lock()
		defer mu.Unlock()
		for _, conn := range connections[2:] {
			conn.Close()
		}
	}})
}
