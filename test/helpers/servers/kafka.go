package servers

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// kafkaCommon needs the port of the controller and a directory. The broker's session is long enough for a busy machine.
const kafkaCommon = `
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:PLAINTEXT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%s
log.dirs=%s
num.partitions=2
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=2097152
broker.session.timeout.ms=120000
initial.broker.registration.timeout.ms=240000
`

// kafkaAlone needs the port for clients, that of the controller, the address that clients are told, and a second port and
// address for clients.
const kafkaAlone = `
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%s,CONTROLLER://127.0.0.1:%s,SECOND://127.0.0.1:%[4]s
advertised.listeners=PLAINTEXT://%[3]s,CONTROLLER://127.0.0.1:%[2]s,SECOND://%[5]s
offsets.topic.replication.factor=1
`

// kafkaInPair needs the roles, the ID and the listeners.
const kafkaInPair = `
process.roles=%s
node.id=%d
listeners=%s
offsets.topic.replication.factor=2
auto.create.topics.enable=false
`

// formatKafka prepares a server in dir, and returns a function that makes the command to run it.
func formatKafka(tb testing.TB, dir, controllerPort, own string) func() *exec.Cmd {
	tb.Helper()
	java := find(tb, "java")
	settings := writeFile(tb, dir, "server.properties", fmt.Sprintf(kafkaCommon, controllerPort, filepath.Join(dir, "data"))+own)
	options := append(JavaOptions(Jars(tb, "kafka")+"/*", dir), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
	run(tb, "", dir, java, slices.Concat(options, []string{"kafka.tools.StorageTool", "format", "--config", settings, "--cluster-id", "tests"})...)
	return func() *exec.Cmd {
		return exec.Command(java, slices.Concat(options, []string{"kafka.Kafka", settings})...)
	}
}

func kafkaResponds(address string) error {
	return talk(address, "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\x00\x00", "\x00\x00") // ApiVersions, and the length of its response
}

// ApacheKafka starts a Kafka server, which creates each topic at its first use. All clients connect
// through the cable. kafkatest.Broker starts much faster.
func ApacheKafka(tb testing.TB) *Cable {
	tb.Helper()
	cable, _ := ApacheKafkaWithTwoCables(tb)
	return cable
}

// ApacheKafkaWithTwoCables is [ApacheKafka] with a second cable. A client stays on the one whose address it has.
func ApacheKafkaWithTwoCables(tb testing.TB) (cable, second *Cable) {
	tb.Helper()
	start(tb, "", func(dir, port string) *exec.Cmd {
		cable = NewCable(tb, "127.0.0.1:"+port)
		secondPort, controllerPort := FreePort(tb), FreePort(tb)
		second = NewCable(tb, "127.0.0.1:"+secondPort)
		return formatKafka(tb, dir, controllerPort, fmt.Sprintf(kafkaAlone, port, controllerPort, cable.Address, secondPort, second.Address))()
	}, kafkaResponds)
	return cable, second
}

// KafkaPair is a cluster of the brokers 1 and 2, of which the first is also the controller. It creates no topics by
// itself. Both have the offsets of consumer groups, so the first group must join while both run.
type KafkaPair struct {
	// Address is the host:port of broker 1.
	Address string

	tb            testing.TB
	secondAddress string
	newSecond     func() *exec.Cmd
	second        *exec.Cmd
}

// NewKafkaPair starts both brokers.
func NewKafkaPair(tb testing.TB) *KafkaPair {
	tb.Helper()
	controllerPort := FreePort(tb)
	k := &KafkaPair{tb: tb, secondAddress: net.JoinHostPort("127.0.0.1", FreePort(tb))}
	k.Address = start(tb, "", func(dir, port string) *exec.Cmd {
		listeners := "PLAINTEXT://127.0.0.1:" + port + ",CONTROLLER://127.0.0.1:" + controllerPort
		return formatKafka(tb, dir, controllerPort, fmt.Sprintf(kafkaInPair, "broker,controller", 1, listeners))()
	}, kafkaResponds)
	k.newSecond = formatKafka(tb, directory(tb, ""), controllerPort, fmt.Sprintf(kafkaInPair, "broker", 2, "PLAINTEXT://"+k.secondAddress))
	k.StartSecond()
	return k
}

// StartSecond starts broker 2 with the data that it had.
func (k *KafkaPair) StartSecond() {
	k.tb.Helper()
	start(k.tb, "", func(string, string) *exec.Cmd {
		k.second = k.newSecond()
		return k.second
	}, func(string) error { return kafkaResponds(k.secondAddress) })
}

// StopSecond shuts broker 2 down. Broker 1 then leads the partitions of which it has a replica, and the others have no leader.
func (k *KafkaPair) StopSecond() {
	k.tb.Helper()
	terminate(k.second.Process)
	eventually.True(k.tb, func() bool { return errors.Is(k.second.Process.Signal(syscall.Signal(0)), os.ErrProcessDone) }, "broker 2 has ended")
}
