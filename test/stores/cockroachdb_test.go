package stores

import (
	"cmp"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/cockroachdb"
	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/state/cockroachdb"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
	"github.com/hyperdapr/dapr/pkg/runtime/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

type cockroachDriver interface {
	contrib.Store
	contrib.TransactionalStore
	contrib.KeysLiker
	keyrule.Checker
	ComparesValues()
}

// shortKeys is the driver with a limit that only PostgreSQL has.
type shortKeys struct{ cockroachDriver }

func (s shortKeys) CheckKey(key string) error {
	return cmp.Or(keyrule.Rule{MaxBytes: 2600}.CheckKey(key), s.cockroachDriver.CheckKey(key))
}

func init() {
	state.Drivers.Register("state.cockroachdb.shortkeys", components.Library(func(log logger.Logger) contrib.Store {
		return shortKeys{cockroachdb.New(log).(cockroachDriver)}
	}))
}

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

	settings := map[string]string{"connectionString": url}
	statetest.Run(t, spec("state.cockroachdb.shortkeys", "v1", settings))
	s := spec("state.cockroachdb", "v1", settings)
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
