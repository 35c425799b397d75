package stores

import (
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/cockroachdb"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const uniqueRowID = `CREATE SEQUENCE row_ids; CREATE FUNCTION unique_rowid() RETURNS int8 LANGUAGE sql AS $$ SELECT nextval('row_ids') $$`

// No package has CockroachDB. With one more function, PostgreSQL understands all statements of the driver.
func TestCockroachDBOnPostgreSQL(t *testing.T) {
	t.Parallel()
	url := servers.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), uniqueRowID)
	require.NoError(t, err)

	s := spec("state.cockroachdb", "v1", map[string]string{"connectionString": url})
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	statetest.RunQueries(t, with(s, "tableName", "queried"))
	runWorkflows(t, s)

	c, dapr := newClient(t, s), openLibrary(t, library.New, s)
	for _, want := range []string{"1", "2", "3"} {
		require.NoError(t, c.save(jsonValue("k", `1`)))
		require.Equal(t, want, c.get("k").ETag)
	}
	require.NoError(t, dapr.Set(t.Context(), &contrib.SetRequest{Key: "app||k", Value: 1}))
	require.Equal(t, "2", c.get("k").ETag, libraryFixed)
	shareValues(t, c, dapr)
}
