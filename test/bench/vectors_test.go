package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var vectorCount = flag.Int("vectors", 100_000, "the number of stored vectors in BenchmarkVectors, at least 100")

const (
	vectorDimensions = 384
	vectorQueries    = 200
	vectorTenants    = 10 // a filter selects one of them
	anyTenant        = -1
)

// BenchmarkVectors asks a sidecar over gRPC for the 10 nearest vectors, in turns with the baseline. NumPy also says
// which ones are right.
func BenchmarkVectors(b *testing.B) {
	require.GreaterOrEqual(b, *vectorCount, 10*vectorTenants, "-vectors")
	vectors := embeddings(*vectorCount + vectorQueries)
	records, queries := vectors[:*vectorCount], vectors[*vectorCount:]
	numpy := startNumPy(b, vectors)

	b.Run("sqlite", func(b *testing.B) {
		settings := map[string]string{"connectionString": filepath.Join(b.TempDir(), "vectors.db"), "maxMemory": "-1", "timeout": "10m"}
		withVectorStore(b, "daprd", "vector.sqlite", settings, func(c vectorClient) {
			c.upsert(b, records)
			first, _ := c.nearest(b, queries[0], anyTenant)
			var ours, theirs []time.Duration
			for n := 0; b.Loop(); n = (n + 1) % vectorQueries {
				took, got := c.nearest(b, queries[n], anyTenant)
				baseline, want := numpy(b, n, anyTenant)
				require.ElementsMatch(b, want, got)
				ours = append(ours, took)
				theirs = append(theirs, baseline)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(millis(first), "ms-first-query")
			b.ReportMetric(medianMillis(ours), "ms")
			b.ReportMetric(medianMillis(theirs), "ms-numpy")
			b.ReportMetric(medianMillis(ours)/medianMillis(theirs), "times(goal:2)")
		})
	})
	b.Run("postgresql", func(b *testing.B) {
		url := servers.PGVector(b)
		withVectorStore(b, "daprd-all", "vector.postgresql", map[string]string{"connectionString": url, "timeout": "10m"}, func(c vectorClient) {
			direct := queryPGVector(b, url, func() { c.upsert(b, records) })
			for _, tenant := range []int{anyTenant, 3} {
				b.Run(fmt.Sprint("filter=", tenant != anyTenant), func(b *testing.B) {
					wanted := make([][]string, vectorQueries)
					for n := range wanted {
						_, wanted[n] = numpy(b, n, tenant)
					}
					var ours, theirs []time.Duration
					var found float64
					for n := 0; b.Loop(); n = (n + 1) % vectorQueries {
						took, got := c.nearest(b, queries[n], tenant)
						ours = append(ours, took)
						found += float64(len(slices.DeleteFunc(got, func(id string) bool { return !slices.Contains(wanted[n], id) })))
						// The same query would find its part of the index in the CPU's caches.
						theirs = append(theirs, direct(b, queries[(n+vectorQueries/2)%vectorQueries], tenant))
					}
					b.ReportMetric(0, "ns/op")
					b.ReportMetric(medianMillis(ours), "ms")
					b.ReportMetric(medianMillis(theirs), "ms-sql")
					b.ReportMetric(medianMillis(ours)-medianMillis(theirs), "ms-more(goal:1)")
					b.ReportMetric(found/float64(10*len(ours)), "recall(goal:0.95)")
				})
			}
		})
	})
}

func medianMillis(times []time.Duration) float64 {
	return millis(slices.Sorted(slices.Values(times))[len(times)/2])
}

// embeddings returns normalized vectors that vary mostly in 24 directions, as those of a language model have a low
// intrinsic dimension. Among uniformly random vectors, all are nearly equally far apart, and no index finds the nearest.
func embeddings(count int) [][]float32 {
	random := rand.New(rand.NewPCG(1, 2))
	directions := make([][vectorDimensions]float64, 24)
	for i := range directions {
		for j := range vectorDimensions {
			directions[i][j] = random.NormFloat64()
		}
	}
	vectors := make([][]float32, count)
	for n := range vectors {
		var sum [vectorDimensions]float64
		for i := range directions {
			weight := random.NormFloat64()
			for j := range sum {
				sum[j] += weight * directions[i][j]
			}
		}
		var squares float64
		for j := range sum {
			sum[j] += random.NormFloat64()
			squares += sum[j] * sum[j]
		}
		vectors[n] = make([]float32, vectorDimensions)
		for j := range sum {
			vectors[n][j] = float32(sum[j] / math.Sqrt(squares))
		}
	}
	return vectors
}

func littleEndian(values []float32) []byte {
	encoded, _ := binary.Append(nil, binary.LittleEndian, values) // floats have a fixed size
	return encoded
}

// startNumPy returns a function that asks nearest.py.
func startNumPy(b *testing.B, vectors [][]float32) func(b *testing.B, queryAndTenant ...any) (time.Duration, []string) {
	b.Helper()
	file := filepath.Join(b.TempDir(), "vectors")
	require.NoError(b, os.WriteFile(file, littleEndian(slices.Concat(vectors...)), 0o600))
	return startPython(b, "nearest.py", file, strconv.Itoa(vectorDimensions), strconv.Itoa(*vectorCount), strconv.Itoa(vectorTenants))
}

// queryPGVector returns a function that times the statement which a client of PostgreSQL would send. It calls load
// without the driver's index, because building that in memory afterwards is several times faster.
func queryPGVector(b *testing.B, url string, load func()) func(b *testing.B, values []float32, tenant int) time.Duration {
	b.Helper()
	conn, err := pgx.Connect(b.Context(), url+"&hnsw.ef_search=200&hnsw.iterative_scan=relaxed_order")
	require.NoError(b, err)
	b.Cleanup(func() { _ = conn.Close(context.WithoutCancel(b.Context())) })
	execute := func(statement string) {
		_, err := conn.Exec(b.Context(), statement)
		require.NoError(b, err)
	}
	const index = "dapr_vector_1_embedding_idx"
	var createIndex string
	require.NoError(b, conn.QueryRow(b.Context(), "SELECT indexdef FROM pg_indexes WHERE indexname = $1", index).Scan(&createIndex))
	execute("DROP INDEX " + index)
	load()
	execute("SET maintenance_work_mem = '1GB'; SET max_parallel_maintenance_workers = 0") // workers would need as much of /dev/shm
	execute(createIndex)
	execute("VACUUM ANALYZE")
	return func(b *testing.B, values []float32, tenant int) time.Duration {
		b.Helper()
		where := ""
		if tenant != anyTenant {
			where = fmt.Sprintf("WHERE metadata -> 'tenant' @> '%d'", tenant)
		}
		start := time.Now() // without the inner SELECT, a cached plan would convert the vector for each row
		tag, err := conn.Exec(b.Context(), "SELECT id, metadata, embedding <=> (SELECT $1::real[]::vector) AS distance FROM dapr_vector_1 "+where+" ORDER BY distance LIMIT 10", values)
		took := time.Since(start)
		require.NoError(b, err)
		require.EqualValues(b, 10, tag.RowsAffected())
		return took
	}
}

// vectorClient encodes its messages itself, because their Go types are internal to the sidecar.
type vectorClient struct{ conn *grpc.ClientConn }

func withVectorStore(b *testing.B, program, typ string, settings map[string]string, measure func(vectorClient)) {
	b.Helper()
	require.NoError(b, within(b.Context(), options{daprd: "../../bin/" + program}, io.Discard, func(ctx context.Context, run *bench) error {
		dir, err := run.component("vectors", typ, settings)
		require.NoError(b, err)
		sidecar, _, err := run.sidecar(ctx, "shop", "--resources-path", dir)
		require.NoError(b, err)
		defer sidecar.stop()
		conn, err := grpc.NewClient(sidecar.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(b, err)
		defer conn.Close()
		c := vectorClient{conn}
		c.call(b, "CreateCollection", protowire.AppendVarint(protowire.AppendTag(nil, 4, protowire.VarintType), vectorDimensions))
		measure(c)
		return nil
	}))
}

func (c vectorClient) upsert(b *testing.B, records [][]float32) {
	b.Helper()
	var batch []byte
	for n, values := range records {
		batch = append(batch, wireField(3, wireField(1, []byte(strconv.Itoa(n))), wireField(2, littleEndian(values)), wireField(4, ofTenant(b, n%vectorTenants)))...)
		if n%1000 == 999 || n == len(records)-1 {
			require.Empty(b, wireFields(c.call(b, "UpsertVectors", batch), 1), "failed items")
			batch = nil
		}
	}
}

// call adds the store and the collection to a request.
func (c vectorClient) call(b *testing.B, method string, fields []byte) []byte {
	b.Helper()
	in, out := new(emptypb.Empty), new(emptypb.Empty)
	in.ProtoReflect().SetUnknown(slices.Concat(wireField(1, []byte("vectors")), wireField(2, []byte("texts")), fields))
	require.NoError(b, c.conn.Invoke(b.Context(), "/dapr.proto.runtime.v1.Dapr/"+method+"Alpha1", in, out))
	return out.ProtoReflect().GetUnknown()
}

func (c vectorClient) nearest(b *testing.B, values []float32, tenant int) (took time.Duration, ids []string) {
	b.Helper()
	start := time.Now()
	query := wireField(1, wireField(2, littleEndian(values)))
	if tenant != anyTenant {
		query = append(query, wireField(4, ofTenant(b, tenant))...)
	}
	for _, match := range wireFields(c.call(b, "QueryVectors", wireField(3, query)), 1) {
		record := wireFields(match, 1)[0]
		ids = append(ids, string(wireFields(record, 1)[0]))
	}
	return time.Since(start), ids
}

// ofTenant is both a record's metadata and the filter that selects it.
func ofTenant(b *testing.B, tenant int) []byte {
	b.Helper()
	encoded, err := proto.Marshal(&structpb.Struct{Fields: map[string]*structpb.Value{"tenant": structpb.NewNumberValue(float64(tenant))}})
	require.NoError(b, err)
	return encoded
}

func wireField(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

// wireFields returns the values of a field whose type is a string or a message.
func wireFields(message []byte, number protowire.Number) (values [][]byte) {
	for len(message) > 0 {
		found, _, length := protowire.ConsumeField(message)
		if found == number {
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			values = append(values, value)
		}
		message = message[length:]
	}
	return values
}
