package servers_test

import (
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Two servers of the same kind must not share a port or directory.
func TestServersStart(t *testing.T) {
	for name, start := range map[string]func(testing.TB) string{
		"redis": servers.Redis, "postgres": servers.Postgres, "mysql": servers.MySQL,
	} {
		t.Run(name, func(t *testing.T) {
			first, second := start(t), start(t)
			if first == second {
				t.Fatalf("both servers are at %s", first)
			}
		})
	}
}
