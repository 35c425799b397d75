package raced

import (
	"database/sql"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestMySQL(t *testing.T) {
	t.Parallel()
	source := servers.MySQL(t)
	s := spec("state.mysql", "v1", map[string]string{"connectionString": source})
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	t.Run("tables that ignore trailing spaces", func(t *testing.T) { testPaddedTables(t, source) })
	t.Run("sidecars that create the schema together", func(t *testing.T) {
		var sidecars sync.WaitGroup
		for i := range 6 {
			sidecars.Go(func() {
				t.Run(strconv.Itoa(i), func(t *testing.T) {
					b := open(t, spec("state.mysql", "v1", map[string]string{"connectionString": source, "schemaName": "together"}))
					require.NoError(t, saveText(t, b, strconv.Itoa(i), "1"))
				})
			})
		}
		sidecars.Wait()
	})
	t.Run("a value over max_allowed_packet", func(t *testing.T) {
		const limit = 16 << 20 // the default of MariaDB
		b := open(t, s)
		large := state.SaveRequest{Key: "large", Value: make([]byte, limit*3/4)}
		for _, err := range []error{
			saveText(t, b, "large", strconv.Quote(strings.Repeat("x", limit))),
			b.Transact(t.Context(), "statestore", []state.Operation{{Type: "upsert", SaveRequest: large}}, nil),
		} {
			require.ErrorAs(t, err, new(*driver.KeyError))
			require.ErrorContains(t, err, "max_allowed_packet of 16777216 bytes")
		}
		require.NoError(t, saveText(t, b, "large", strconv.Quote(strings.Repeat("x", 1<<20))))
	})
}

func testPaddedTables(t *testing.T, source string) {
	t.Helper()
	db, err := sql.Open("mysql", source+"dapr_state_store")
	require.NoError(t, err)
	defer db.Close()
	// existing opens a store whose table has the collation and the keys.
	existing := func(table, collation string, keys ...string) *state.Block {
		for _, statement := range []string{"CREATE TABLE " + table + " LIKE state", "ALTER TABLE " + table + " MODIFY id VARCHAR(255) COLLATE " + collation + " NOT NULL"} {
			_, err := db.ExecContext(t.Context(), statement)
			require.NoError(t, err)
		}
		for _, key := range keys {
			_, err := db.ExecContext(t.Context(), "INSERT INTO "+table+" (id, value, isbinary, eTag) VALUES (?, '0', false, 'e')", "app||"+key)
			require.NoError(t, err)
		}
		return open(t, spec("state.mysql", "v1", map[string]string{"connectionString": source, "tableName": table}))
	}

	for _, b := range []*state.Block{existing("unused", "utf8mb4_bin"), existing("unpadded", "utf8mb4_nopad_bin", "old")} {
		require.NoError(t, saveText(t, b, "k", "1"))
		require.NoError(t, saveText(t, b, "k ", "2"))
		require.Equal(t, "1", readText(t, b, "k"))
		require.Equal(t, "2", readText(t, b, "k "))
	}

	b := existing("used", "utf8mb3_bin", "k", "old ")
	require.ErrorContains(t, saveText(t, b, "k ", "1"), "a key must not end with a space")
	require.ErrorContains(t, b.Delete(t.Context(), "statestore", state.DeleteRequest{Key: "k "}), "a key must not end with a space")
	require.Equal(t, "0", readText(t, b, "k"))
	require.NoError(t, saveText(t, b, "old ", "1"))
	require.Equal(t, "1", readText(t, b, "old "))
	require.NoError(t, saveText(t, b, strings.Repeat("é", 250), "1"))
	require.ErrorContains(t, saveText(t, b, strings.Repeat("é", 251), "1"), "at most 255 characters")
	require.ErrorContains(t, saveText(t, b, "🚀", "1"), "only characters of the character set")
}
