//go:build linux

package released

import (
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// psqlOnly matches the comments of a dump, and the commands that only psql understands.
var psqlOnly = regexp.MustCompile(`(?m)^(--|\\).*\n`)

// dumpPostgres writes a database to a file in the home directory. The dump must name the table.
func (m *machine) dumpPostgres(database, file, table string) {
	program := servers.PostgresProgram(m.t, "pg_dump")
	if file == pgvectorDump { // pg_dump rejects a server that is newer than itself
		program = filepath.Join("..", "..", ".cache", "pgvector", "bin", "pg_dump")
	}
	dump, err := exec.Command(program, "--inserts", "--no-owner", database).Output()
	require.NoError(m.t, err)
	require.Contains(m.t, string(dump), table)
	m.write(file, psqlOnly.ReplaceAllString(string(dump), ""))
}

func (m *machine) restorePostgres(database, file string) {
	conn, err := pgx.Connect(m.t.Context(), database)
	require.NoError(m.t, err)
	defer conn.Close(m.t.Context())
	_, err = conn.Exec(m.t.Context(), m.read(file))
	require.NoError(m.t, err)
}
