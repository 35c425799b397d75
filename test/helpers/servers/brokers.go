package servers

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/twmb/franz-go/pkg/kfake"
)

// RabbitMQ starts a RabbitMQ server and returns its address, host:port. The account is guest, with
// the password guest.
func RabbitMQ(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "/usr/lib/rabbitmq/bin/rabbitmq-server") // the one in PATH changes the account
	return start(tb, "", func(dir, port string) *exec.Cmd {
		cmd := exec.Command(program)
		cmd.Env = append(os.Environ(), // see "man rabbitmq-env.conf"
			"HOME="+dir, "RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir, "RABBITMQ_LOGS=-", "RABBITMQ_PID_FILE="+dir+"/pid",
			"RABBITMQ_CONFIG_FILE="+dir+"/config", "RABBITMQ_CONF_ENV_FILE="+dir+"/environment", "RABBITMQ_ENABLED_PLUGINS_FILE="+dir+"/plugins",
			"RABBITMQ_ENABLED_PLUGINS=rabbitmq_consistent_hash_exchange",
			"RABBITMQ_NODENAME=rabbit@localhost", "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT="+port,
			// With a port of its own for the cluster, the server needs no epmd, which would outlive the
			// test. It tries to start epmd every minute.
			"ERL_AFLAGS=-start_epmd false",
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-sname rabbit@localhost -erl_epmd_port "+FreePort(tb)+
				" -kernel inet_dist_use_interface {127,0,0,1} +sbwt none")
		return cmd
	}, func(address string) error {
		return talk(address, "AMQP\x00\x00\x09\x01", "\x01\x00\x00")
	})
}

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

// Kafka starts a Kafka broker in the process of the test and returns its address, host:port.
// disconnect closes all its connections. The broker tells the clients its address, so a Cable
// needs [KafkaBehindCable].
func Kafka(tb testing.TB, topics ...string) (address string, disconnect func()) {
	tb.Helper()
	clients := new(clients)
	return fakeKafka(tb, topics, clients.listen), clients.disconnect
}

// KafkaBehindCable is [Kafka] with a cable through which all clients connect.
func KafkaBehindCable(tb testing.TB, topics ...string) (cable *Cable) {
	tb.Helper()
	fakeKafka(tb, topics, func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		cable = NewCable(tb, l.Addr().String())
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

// MQTT starts an MQTT broker and returns its address, host:port.
func MQTT(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "mosquitto", "/usr/sbin", "/opt/homebrew/sbin", "/usr/local/sbin")
	return start(tb, "", func(dir, port string) *exec.Cmd {
		settings, file := "listener "+port+" 127.0.0.1\nallow_anonymous true\nuser root\nmax_queued_messages 0\n", filepath.Join(dir, "mosquitto.conf")
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			tb.Fatal(err)
		}
		return exec.Command(program, "-c", file)
	}, func(address string) error {
		return talk(address, "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01x", "\x20\x02\x00\x00")
	})
}
