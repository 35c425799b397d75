// Package kafkatest starts a fake Kafka broker, and creates topics. It is apart from package servers, because it links
// the broker and a client.
package kafkatest

import (
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Broker starts a Kafka broker in the process of the test and returns its address, host:port.
// disconnect closes all its connections. The broker tells the clients its address, so a Cable
// needs [BehindCable].
func Broker(tb testing.TB, topics ...string) (address string, disconnect func()) {
	tb.Helper()
	clients := new(clients)
	return fakeKafka(tb, topics, clients.listen), clients.disconnect
}

// BehindCable is [Broker] with a cable through which all clients connect.
func BehindCable(tb testing.TB, topics ...string) (cable *servers.Cable) {
	tb.Helper()
	fakeKafka(tb, topics, func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		cable = servers.NewCable(tb, l.Addr().String())
		advertised, err := net.ResolveTCPAddr(network, cable.Address)
		return relayed{l, advertised}, err
	})
	return cable
}

// relayed is a listener that claims the address of a relay.
type relayed struct {
	net.Listener
	address net.Addr
}

// Addr implements net.Listener.
func (r relayed) Addr() net.Addr { return r.address }

func fakeKafka(tb testing.TB, topics []string, listen func(network, address string) (net.Listener, error)) (address string) {
	tb.Helper()
	const partitions = 2
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topics...), kfake.ListenFn(listen))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(cluster.Close)
	return cluster.ListenAddrs()[0]
}

// clients are the connections that a listener has accepted.
type clients struct {
	net.Listener

	mu    sync.Mutex
	conns []net.Conn
}

func (c *clients) listen(network, address string) (net.Listener, error) {
	var err error
	c.Listener, err = net.Listen(network, address)
	return c, err
}

// Accept implements net.Listener.
func (c *clients) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *clients) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// CreateTopic creates a topic once the brokers that it needs have registered.
func CreateTopic(tb testing.TB, address string, topic kmsg.CreateTopicsRequestTopic) {
	tb.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		tb.Fatal(err)
	}
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	eventually.NoError(tb, eventually.Limit, func() error {
		response, err := request.RequestWith(tb.Context(), client)
		if err != nil || response.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].ErrorCode)
	})
}
