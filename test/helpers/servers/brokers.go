package servers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// RabbitMQ starts a RabbitMQ server and returns its address, host:port. The account is guest, with
// the password guest. Each setting has the form "consumer_timeout 1000".
func RabbitMQ(tb testing.TB, settings ...string) string {
	tb.Helper()
	program := find(tb, "/usr/lib/rabbitmq/bin/rabbitmq-server") // the one in PATH changes the account
	var flags strings.Builder
	for _, setting := range settings {
		flags.WriteString(" -rabbit " + setting)
	}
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
				" -kernel inet_dist_use_interface {127,0,0,1} +sbwt none"+flags.String())
		return cmd
	}, func(address string) error {
		return talk(address, "AMQP\x00\x00\x09\x01", "\x01\x00\x00")
	})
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
