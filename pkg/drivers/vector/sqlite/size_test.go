package sqlite_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestWritesBesideQueries(t *testing.T) {
	d := vectortest.OpenDriver(t, vectortest.Spec(typ, newFile(t)))
	vectortest.RunBesideQueries(t, d, "queried", func(string) vectortest.Stall { return vectortest.StallScans(t) })
}

func TestMemoryBesideAnotherSidecar(t *testing.T) {
	vectortest.RunMemory(t, func(t *testing.T) (writer, reader vectortest.Driver) {
		t.Helper()
		settings := newFile(t)
		settings["maxMemory"] = fmt.Sprint(vectortest.MemoryLimit)
		return vectortest.OpenDriver(t, vectortest.Spec(typ, settings)), vectortest.OpenDriver(t, vectortest.Spec(typ, settings))
	})
}

func TestADeletedCollectionIsSweptAlsoAfterAnInterruption(t *testing.T) {
	t.Parallel()
	settings := newFile(t)
	first := vectortest.OpenDriver(t, vectortest.Spec(typ, settings))
	first.Fill(t, "large", vectortest.Numbered(4500, 1000))
	first.Fill(t, "kept", vectortest.Numbered(3, 10_000))
	db, err := sql.Open("sqlite", settings["connectionString"]+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	number := func(query string) (n int) {
		require.NoError(t, db.QueryRow(query).Scan(&n))
		return n
	}
	pages := number("PRAGMA page_count")

	// The call must succeed although only a part of the records can be deleted.
	_, err = db.Exec("CREATE TRIGGER interrupt AFTER DELETE ON vector_records WHEN old.id = '0-0' BEGIN SELECT raise(ABORT, 'interrupted'); END")
	require.NoError(t, err)
	require.NoError(t, first.DeleteCollection(t.Context(), "large"))
	first.Fill(t, "large", vectortest.Numbered(2, 0))
	require.NoError(t, first.Close())
	require.Greater(t, number("SELECT count(*) FROM vector_records"), 5)
	_, err = db.Exec("DROP TRIGGER interrupt")
	require.NoError(t, err)

	second := vectortest.OpenDriver(t, vectortest.Spec(typ, settings))
	for name, count := range map[string]int{"large": 2, "kept": 3} {
		records, _, err := second.List(t.Context(), name, "", 10)
		require.NoError(t, err)
		require.Len(t, records, count)
	}
	eventually.True(t, func() bool { return number("SELECT count(*) FROM vector_writes") == 2 }, "only the other collections have writes")
	require.Equal(t, 5, number("SELECT count(*) FROM vector_records"))
	require.Less(t, number("PRAGMA page_count"), pages/20)
}
