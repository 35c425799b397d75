package natstest

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Cluster starts a cluster, and returns it with a client. Its stream "events" keeps the events of the topics on all servers.
func Cluster(tb testing.TB, topics ...string) (*servers.NATSCluster, jetstream.JetStream) {
	tb.Helper()
	cluster := servers.NewNATSCluster(tb)
	conn, err := nats.Connect(cluster.URLs[0], nats.Timeout(time.Minute))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(conn.Close)
	client, err := jetstream.New(conn)
	if err != nil {
		tb.Fatal(err)
	}
	eventually.NoError(tb, eventually.Limit, func() error { // the servers first elect a leader
		ctx, cancel := context.WithTimeout(tb.Context(), time.Second)
		defer cancel()
		_, err := client.CreateStream(ctx, jetstream.StreamConfig{Name: "events", Subjects: topics, Replicas: len(cluster.URLs)})
		return err
	})
	return cluster, client
}
