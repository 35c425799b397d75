// Package natstest starts NATS servers with a stream. It is apart from package servers, because it links the server and
// its client.
package natstest

import (
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// JetStream starts a NATS server in the process of the test and returns its address, host:port. Its stream
// "events" keeps the events of the topics.
func JetStream(tb testing.TB, topics ...string) string {
	tb.Helper()
	server, err := natsserver.NewServer(&natsserver.Options{Host: "127.0.0.1", Port: natsserver.RANDOM_PORT, JetStream: true, StoreDir: tb.TempDir(), NoLog: true, NoSigs: true})
	if err != nil {
		tb.Fatal(err)
	}
	server.Start()
	tb.Cleanup(func() {
		server.Shutdown()
		server.WaitForShutdown()
	})
	if !server.ReadyForConnections(time.Minute) {
		tb.Fatal("the NATS server does not start")
	}
	conn, err := nats.Connect(server.ClientURL())
	if err != nil {
		tb.Fatal(err)
	}
	defer conn.Close()
	stream, err := conn.JetStream()
	if err == nil {
		_, err = stream.AddStream(&nats.StreamConfig{Name: "events", Subjects: topics})
	}
	if err != nil {
		tb.Fatal(err)
	}
	return server.Addr().String()
}
