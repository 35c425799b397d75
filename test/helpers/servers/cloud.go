package servers

import (
	"os"
	"os/exec"
	"testing"
)

// AWS starts moto, an emulator of the services of AWS, and returns its URL. It accepts any credentials.
func AWS(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "moto_server", conda(tb))
	return "http://" + start(tb, "", func(_, port string) *exec.Cmd {
		cmd := exec.Command(program, "--host", "127.0.0.1", "--port", port)
		cmd.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=any", "AWS_SECRET_ACCESS_KEY=any")
		return cmd
	}, func(address string) error {
		return talk(address, "GET /moto-api/ HTTP/1.0\r\n\r\n", "HTTP/1.1 200")
	})
}

// Vault starts a HashiCorp Vault with an empty key-value engine at secret/. It returns the URL and the root token.
func Vault(tb testing.TB) (url, token string) {
	tb.Helper()
	program, token := find(tb, "vault", conda(tb)), "root"
	return "http://" + start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(program, "server", "-dev", "-dev-no-store-token", "-dev-root-token-id", token, "-dev-listen-address", "127.0.0.1:"+port)
	}, func(address string) error {
		return talk(address, "GET /v1/secret/config HTTP/1.0\r\nX-Vault-Token: "+token+"\r\n\r\n", "HTTP/1.0 200")
	}), token
}

// AMQP starts amqp.js, a mock of Azure Service Bus, Azure Event Hubs and Solace. It returns the address, host:port.
func AMQP(tb testing.TB) string {
	tb.Helper()
	node, program := find(tb, "node"), inProject(tb, "test/helpers/servers/amqp.js")
	return start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(node, program, port)
	}, func(address string) error {
		const header = "AMQP\x03\x01\x00\x00"
		return talk(address, header, header)
	})
}
