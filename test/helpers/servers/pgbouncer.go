package servers

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// PgBouncer starts a pooler in transaction mode for a connection string that Postgres has returned, and returns the
// string for the pooler. settings are further lines for the section [pgbouncer].
func PgBouncer(tb testing.TB, server, settings string) string {
	tb.Helper()
	program, ready := find(tb, "pgbouncer", "/usr/sbin"), PostgresProgram(tb, "pg_isready")
	target, err := url.Parse(server)
	if err != nil {
		tb.Fatal(err)
	}
	const format = `[databases]
postgres = host=%s port=%s user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
pool_mode = transaction
%s
`
	target.Host = start(tb, "postgres", func(dir, port string) *exec.Cmd {
		file := filepath.Join(dir, "pgbouncer.ini")
		if err := os.WriteFile(file, fmt.Appendf(nil, format, target.Hostname(), target.Port(), port, settings), 0o644); err != nil {
			tb.Fatal(err)
		}
		return exec.Command(program, file)
	}, func(address string) error {
		host, port, _ := net.SplitHostPort(address)
		return exec.Command(ready, "-h", host, "-p", port, "-d", "postgres").Run()
	})
	return target.String()
}
