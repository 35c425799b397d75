package postgresql_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	search "github.com/hyperdapr/dapr/pkg/drivers/search/postgresql"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/postgresql"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func init() { vector.Drivers.Register("vector.postgresql", postgresql.New) }

// specOf takes more settings as names and values in turn.
func specOf(url string, more ...string) component.Spec {
	settings := map[string]string{"connectionString": url}
	for pair := range slices.Chunk(more, 2) {
		settings[pair[0]] = pair[1]
	}
	return vectortest.Spec("vector.postgresql", settings)
}

func refused(t *testing.T, spec component.Spec, message string) {
	t.Helper()
	require.ErrorContains(t, vectortest.NewBlock(t).Components().Open(t.Context(), spec), message)
}

func TestAServerWithoutTheExtension(t *testing.T) {
	url := servers.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	// This view hides pgvector on a machine whose own PostgreSQL has it.
	_, err = conn.Exec(t.Context(), "CREATE VIEW public.pg_available_extensions AS SELECT * FROM pg_catalog.pg_available_extensions WHERE name <> 'vector'")
	require.NoError(t, err)
	refused(t, specOf(url+"&search_path=public,pg_catalog"), "install pgvector 0.8 or later on the server")
	refused(t, specOf(url, "index", "ivfflat"), "use hnsw or none")
	refused(t, specOf(url, "efSearch", "1001"), "from 1 to 1000")
	refused(t, specOf(url, "tablePrefix", strings.Repeat("p", 41)), "at most 40 bytes")
}

func TestPGVector(t *testing.T) {
	url := servers.PGVector(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	exec := func(statements string) {
		_, err := conn.Exec(t.Context(), statements)
		require.NoError(t, err)
	}

	exec("CREATE ROLE app LOGIN; CREATE SCHEMA app AUTHORIZATION app")
	asApp := strings.Replace(url, "postgres@", "app@", 1)
	refused(t, specOf(asApp), "let an administrator run CREATE EXTENSION vector")
	vectortest.Open(t, specOf(url)) // as an administrator, it creates the extension
	t.Run("a start on a read-only server", func(t *testing.T) {
		require.Empty(t, vectortest.Open(t, specOf(url+"&default_transaction_read_only=on")).List(t))
	})
	t.Run("the prefix of a search store", func(t *testing.T) {
		spec, documents := specOf(url, "tablePrefix", "shop_"), search.New(telemetry.Discard())
		defer documents.Close()
		require.NoError(t, documents.Init(t.Context(), metadata.Base{Properties: spec.Metadata}))
		vectortest.Open(t, spec).Create(t, "cars", 2, 0)
		require.NoError(t, documents.CreateIndex(t.Context(), "cars", nil))
	})
	t.Run("a restored database uses a table's number again", func(t *testing.T) {
		spec := specOf(url, "tablePrefix", "restored_", "index", "none")
		reader, writer := vectortest.Open(t, spec), vectortest.Open(t, spec)
		for _, names := range [][]string{{"cars", "boats"}, {"boats", "cars"}} {
			exec("DROP TABLE IF EXISTS restored_1, restored_2; TRUNCATE restored_collections RESTART IDENTITY")
			for _, name := range names {
				writer.Create(t, name, 2, 0)
				writer.Upsert(t, name, vectortest.Record(name, 1, 0))
			}
			require.Equal(t, []string{"cars"}, vectortest.IDs(reader.Query(t, "cars", vectortest.Near(1, 0))))
		}
	})
	// The model expects exact results.
	t.Run("suite", func(t *testing.T) { vectortest.Run(t, specOf(url, "index", "none")) })
	t.Run("shared", func(t *testing.T) { vectortest.RunShared(t, specOf(asApp, "index", "none", "tablePrefix", "app.v_")) })
	t.Run("pages", func(t *testing.T) { vectortest.RunPages(t, specOf(url, "index", "none", "tablePrefix", "pages_")) })
	t.Run("writes beside queries", func(t *testing.T) { testWritesBesideQueries(t, url) })
	t.Run("a deletion beside a backup", func(t *testing.T) { testDeletionBesideABackup(t, url) })
	// These settings make the planner take the index, and let its scans give up early.
	t.Run("index", func(t *testing.T) { testIndex(t, asApp+"&enable_seqscan=off&hnsw.max_scan_tuples=500") })
	require.Eventually(t, func() bool { // a backend reports its statistics when it ends
		var used int
		err := conn.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_user_indexes WHERE indexrelname LIKE '%embedding%' AND idx_scan > 0").Scan(&used)
		return err == nil && used == 3
	}, time.Minute, 50*time.Millisecond, "the queries of each metric use its index")

	refused(t, specOf(url+"&search_path=app"), "pgvector is in the schema public")
	exec("UPDATE dapr_vector_formats SET version = 2")
	refused(t, specOf(url), "the vector tables have version 2")
	exec("UPDATE pg_extension SET extversion = '0.7.4' WHERE extname = 'vector'")
	refused(t, specOf(url), "the database has pgvector 0.7.4")
}

func testIndex(t *testing.T, url string) {
	t.Helper()
	indexed := vectortest.Open(t, specOf(url, "tablePrefix", "indexed_", "efSearch", "40"))
	exact := vectortest.Open(t, specOf(url, "tablePrefix", "exact_", "index", "none"))
	random := rand.New(rand.NewPCG(1, 2))
	point := func() (values []float32) {
		for range 6 {
			values = append(values, float32(random.NormFloat64()))
		}
		return values
	}
	var records []*pb.VectorRecord
	for i := range 1500 {
		r := vectortest.Record(fmt.Sprint(i), point()...)
		r.Metadata = vectortest.Object(t, fmt.Sprintf(`{"n": %d}`, i))
		records = append(records, r)
	}
	for _, metric := range []vector.Metric{vector.Cosine, vector.DotProduct, vector.Euclidean} {
		name := metric.String()
		for _, s := range []*vectortest.Store{indexed, exact} {
			s.Create(t, name, 6, metric)
			s.Upsert(t, name, records...)
		}
		for _, filter := range []string{`{}`, `{"n": {"$lt": 150}}`, `{"n": {"$lt": 5}}`} {
			var wanted, found float64
			for range 20 {
				q := vectortest.Near(point()...)
				q.Filter = vectortest.Object(t, filter)
				want, got := vectortest.IDs(exact.Query(t, name, q)), vectortest.IDs(indexed.Query(t, name, q))
				require.Len(t, got, len(want))
				wanted += float64(len(want))
				found += float64(len(slices.DeleteFunc(got, func(id string) bool { return !slices.Contains(want, id) })))
			}
			require.GreaterOrEqual(t, found/wanted, 0.95, "%v %s", metric, filter)
		}
	}
	indexed.Create(t, "too long for an index", 2001, 0)
	for name, want := range map[string]string{vector.Cosine.String(): "hnsw", "too long for an index": "exact"} {
		info, err := indexed.Block.GetCollection(t.Context(), &pb.GetCollectionRequestAlpha1{StoreName: indexed.Name, Collection: name})
		require.NoError(t, err)
		require.Equal(t, want, info.GetProperties()["index"])
	}
}
