package daprd

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// instanceNumber in a component is replaced for each instance of the app.
const instanceNumber = "INSTANCE"

func killedRedis(t *testing.T, home string) (resource string, restart func()) {
	t.Helper()
	port := servers.FreePort(t)
	server := newVictim(t, func() *exec.Cmd {
		return exec.Command("redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", home, "--save", "", "--appendonly", "yes", "--appendfsync", "no")
	})
	return component("pubsub", "pubsub.redis", "redisHost=127.0.0.1:"+port, "processingTimeout=2s"), server.restart
}

// localService starts "controlplane local". ready waits for the process that runs now.
func localService(t *testing.T, home string) (service *victim, ready func() localservice.Service) {
	t.Helper()
	path := rig.Program(t, "controlplane")
	directory := filepath.Join(home, "local")
	require.NoError(t, servers.ReserveLocalPorts(directory))
	service = newVictim(t, func() *exec.Cmd {
		return exec.Command(path, "local", "--folder", directory)
	})
	return service, func() (s localservice.Service) {
		eventually.True(t, func() bool {
			data, err := os.ReadFile(filepath.Join(directory, "service.json"))
			return err == nil && json.Unmarshal(data, &s) == nil && s.API != "" && s.PID == service.Cmd.Process.Pid
		}, "the local service starts")
		return s
	}
}

func killedDefault(t *testing.T, home string) (resource string, restart func()) {
	t.Helper()
	service, ready := localService(t, home)
	s := ready()
	return component("pubsub", "pubsub.jetstream", "natsURL=nats://"+s.Broker, "seedKey="+s.BrokerKey, "jwt=none", "streamName=topics", "ackWait=2s"), func() {
		service.restart()
		ready()
	}
}

func killedEmbeddedRedis(t *testing.T, home string) (resource string, restart func()) {
	t.Helper()
	service, ready := localService(t, home)
	port := servers.FreePort(t)
	startRedis := func() {
		s := ready()
		a, err := rig.Request(http.DefaultClient, http.MethodPut, "http://"+s.API+"/redis/"+port, "", "Authorization: Bearer "+s.Secret)
		require.NoError(t, err)
		require.Less(t, a.Status, http.StatusMultipleChoices, a.Body)
	}
	startRedis()
	return component("pubsub", "pubsub.redis", "redisHost=127.0.0.1:"+port, "processingTimeout=2s"), func() {
		service.restart()
		startRedis()
	}
}

// The servers of the other brokers stay, and lose all their connections instead.

func cut(t *testing.T, server string) (address string, disconnect func()) {
	t.Helper()
	cable := servers.NewCable(t, server)
	return cable.Address, func() {
		cable.Pull()
		cable.Plug()
	}
}

func cutRabbitMQ(t *testing.T, _ string) (resource string, restart func()) {
	t.Helper()
	address, disconnect := cut(t, servers.RabbitMQ(t))
	return component("pubsub", "pubsub.rabbitmq", "connectionString=amqp://guest:guest@"+address, "deletedWhenUnused=false"), disconnect
}

// With MQTT, each instance gets all events, so that each event counts once more as a duplicate.
func cutMQTT(t *testing.T, _ string) (resource string, restart func()) {
	t.Helper()
	address, disconnect := cut(t, servers.MQTT(t))
	return component("pubsub", "pubsub.mqtt3", "url=mqtt://"+address, "consumerID=a"+instanceNumber), disconnect
}

func cutKafka(t *testing.T, _ string) (resource string, restart func()) {
	t.Helper()
	address, disconnect := kafkatest.Broker(t, "t")
	return component("pubsub", "pubsub.kafka", "brokers="+address, "authType=none", "initialOffset=oldest"), disconnect
}
