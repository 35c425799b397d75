package sqlite_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/sqlite"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const typ = "vector.sqlite"

func init() { vector.Drivers.Register(typ, sqlite.New) }

func newFile(t *testing.T) map[string]string {
	t.Helper()
	return map[string]string{"connectionString": filepath.Join(t.TempDir(), "data", "vectors.db")}
}

func TestSuite(t *testing.T) {
	t.Parallel()
	vectortest.Run(t, vectortest.Spec(typ, newFile(t)))
}

func TestSharedFile(t *testing.T) {
	t.Parallel()
	vectortest.RunShared(t, vectortest.Spec(typ, newFile(t)))
}

func TestExact(t *testing.T) {
	settings := newFile(t)
	settings["maxMemory"] = "1Mi"
	vectortest.RunExact(t, vectortest.Spec(typ, settings))
}

func TestOnlyAWriteCreatesTheFile(t *testing.T) {
	settings := newFile(t)
	s := vectortest.Open(t, vectortest.Spec(typ, settings))
	require.Empty(t, s.List(t))
	require.NoDirExists(t, filepath.Dir(settings["connectionString"]))
	s.Create(t, "cars", 2, 0)
	require.FileExists(t, settings["connectionString"])
}

func TestAReaderMissesNoForgottenDeletion(t *testing.T) {
	settings := newFile(t)
	writer, reader := vectortest.Open(t, vectortest.Spec(typ, settings)), vectortest.Open(t, vectortest.Spec(typ, settings))
	writer.Create(t, "cars", 1, 0)
	writer.Upsert(t, "cars", vectortest.Record("deleted", 1), vectortest.Record("kept", 1))
	require.Len(t, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1))), 2)
	writer.Delete(t, "cars", "deleted")

	db, err := sql.Open("sqlite", settings["connectionString"])
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec("UPDATE vector_collections SET revision = revision + 999") // as after so many writes
	require.NoError(t, err)
	writer.Upsert(t, "cars", vectortest.Record("new", 1))
	var remembered int
	require.NoError(t, db.QueryRow("SELECT count(*) FROM vector_writes").Scan(&remembered))
	require.Equal(t, 1, remembered)
	require.Equal(t, []string{"kept", "new"}, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1))))
}

func TestAReaderFollowsARestoredBackup(t *testing.T) {
	settings := newFile(t)
	writer, reader := vectortest.Open(t, vectortest.Spec(typ, settings)), vectortest.Open(t, vectortest.Spec(typ, settings))
	writer.Create(t, "cars", 1, 0)
	writer.Upsert(t, "cars", vectortest.Record("saved", 1))
	db, err := sql.Open("sqlite", settings["connectionString"])
	require.NoError(t, err)
	defer db.Close()
	forEachTable := func(statements string) {
		for _, table := range []string{"vector_collections", "vector_records", "vector_writes"} {
			_, err := db.Exec(fmt.Sprintf(statements, table))
			require.NoError(t, err)
		}
	}
	forEachTable("CREATE TABLE saved_%[1]s AS SELECT * FROM %[1]s")

	for later := range 3 { // the file's revision is then below, at and above the reader's
		writer.Upsert(t, "cars", vectortest.Record("lost", 1))
		require.Contains(t, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1))), "lost")
		forEachTable("DELETE FROM %[1]s; INSERT INTO %[1]s SELECT * FROM saved_%[1]s")
		want := []string{"saved"}
		for i := range later {
			writer.Upsert(t, "cars", vectortest.Record(fmt.Sprint(i), 1))
			want = append(want, fmt.Sprint(i))
		}
		require.ElementsMatch(t, want, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1))))
		forEachTable("DELETE FROM %[1]s; INSERT INTO %[1]s SELECT * FROM saved_%[1]s")
	}
}

func TestALoadOutlastsItsQuery(t *testing.T) {
	d := sqlite.New(telemetry.Discard())
	require.NoError(t, d.Init(t.Context(), metadata.Base{Properties: newFile(t)}))
	defer d.Close()
	require.NoError(t, d.CreateCollection(t.Context(), "cars", vector.Shape{Dimensions: 1, Metric: vector.Cosine}, nil))
	slowToLoad := map[string]any{"list": make([]any, 10_000)}
	var records []vector.Record
	for i := range 100 {
		records = append(records, vector.Record{ID: fmt.Sprint(i), Values: []float32{1}, Metadata: slowToLoad})
	}
	_, err := d.Upsert(t.Context(), "cars", records, retrieval.Write{})
	require.NoError(t, err)
	eventually.NoError(t, eventually.Limit, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := d.Query(ctx, "cars", []vector.Query{{Values: []float32{1}, TopK: 1}})
		return err
	})
}

func TestALowerLimitRefusesToLoadUntilRecordsAreDeleted(t *testing.T) {
	settings := newFile(t)
	writer := vectortest.Open(t, vectortest.Spec(typ, settings))
	writer.Create(t, "cars", 1, 0)
	writer.Upsert(t, "cars", vectortest.Record("small", 1), &pb.VectorRecord{Id: "large", Values: []float32{1}, Payload: make([]byte, 2000)})
	reader := vectortest.Open(t, vectortest.Spec(typ, map[string]string{"connectionString": settings["connectionString"], "maxMemory": "1Ki"}))
	_, err := reader.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: reader.Name, Collection: "cars", Query: vectortest.Near(1)})
	require.ErrorContains(t, err, "its maxMemory is 1 KiB")
	reader.Delete(t, "cars", "large")
	require.Equal(t, []string{"small"}, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1))))
}

func TestPages(t *testing.T) {
	t.Parallel()
	vectortest.RunPages(t, vectortest.Spec(typ, newFile(t)))
}
