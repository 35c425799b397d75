package vector_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const typ = "vector.in-memory"

func init() { vector.Drivers.Register(typ, inmemory.New) }

func TestInvalidRequests(t *testing.T) {
	s := vectortest.Open(t, vectortest.Spec(typ, nil))
	create := func(name string, dimensions uint32, metric vector.Metric) error {
		_, err := s.Block.CreateCollection(t.Context(), &pb.CreateCollectionRequestAlpha1{StoreName: s.Name, Collection: name, Dimensions: dimensions, Metric: metric})
		return err
	}
	upsert := func(records ...*pb.VectorRecord) error {
		_, err := s.Block.Upsert(t.Context(), &pb.UpsertVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Records: records})
		return err
	}
	query := func(q *pb.VectorQuery) error {
		_, err := s.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Query: q})
		return err
	}
	_, tooManyQueries := s.Block.BatchQuery(t.Context(), &pb.BatchQueryVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Queries: make([]*pb.VectorQuery, 101)})
	_, tooManyIDs := s.Block.Get(t.Context(), &pb.GetVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Ids: make([]string, 10001)})
	_, noTimeout := s.Block.Delete(t.Context(), &pb.DeleteVectorsRequestAlpha1{
		StoreName: s.Name, Collection: "c", Options: &pb.IndexingOptionsAlpha1{Mode: pb.IndexingMode_INDEXING_MODE_WAIT_FOR_COMPLETION},
	})
	near, a := vectortest.Near(1).GetKind(), vectortest.Record("a", 1)
	nan := &structpb.Struct{Fields: map[string]*structpb.Value{"n": structpb.NewNumberValue(math.NaN())}}
	deep := vectortest.Object(t, strings.Repeat(`{"$not":`, 40)+"{}"+strings.Repeat("}", 40))
	for _, tt := range []struct {
		err            error
		field, message string
	}{
		{create("", 1, 0), "collection", "must not be empty"},
		{create(strings.Repeat("c", 256), 1, 0), "collection", "the limit is 255"},
		{create("c", 0, 0), "dimensions", "from 1 to 16000"},
		{create("c", 16001, 0), "dimensions", "from 1 to 16000"},
		{create("c", 1, 4), "metric", "the metric 4 is unknown"},
		{upsert(vectortest.Record("", 1)), "records.id", "must not be empty"},
		{upsert(vectortest.Record("a\x00", 1)), "records.id", "NUL"},
		{upsert(vectortest.Record(strings.Repeat("a", 513), 1)), "records.id", "the limit is 512"},
		{upsert(slices.Repeat([]*pb.VectorRecord{a}, 10001)...), "records", "the limit is 10000"},
		{upsert(&pb.VectorRecord{Id: "a", Metadata: nan}), "records.metadata", "NaN is not a finite number"},
		{upsert(&pb.VectorRecord{Id: "a", Metadata: deep}), "records.metadata", "nested more than 32 levels"},
		{tooManyIDs, "ids", "the limit is 10000"},
		{noTimeout, "options", "waitTimeout"},
		{query(nil), "query", "query is required"},
		{query(new(pb.VectorQuery)), "query", "exactly one of vector or by_id"},
		{query(vectortest.Near()), "query.vector.values", "no values"},
		{query(&pb.VectorQuery{Kind: near, TopK: new(uint32(1001))}), "query.top_k", "the limit is 1000"},
		{query(&pb.VectorQuery{Kind: near, ScoreThreshold: new(math.NaN())}), "query.score_threshold", "finite"},
		{query(&pb.VectorQuery{Kind: near, Metric: -1}), "query.metric", "unknown"},
		{query(&pb.VectorQuery{Kind: near, Filter: nan}), "query.filter", "NaN is not a finite number"},
		{query(&pb.VectorQuery{Kind: near, Filter: deep}), "query.filter", "nested more than 16 levels"},
		{tooManyQueries, "queries", "the limit is 100:"},
	} {
		require.ErrorContains(t, tt.err, tt.message)
		e := apierror.From(tt.err)
		require.Equal(t, "ERR_VECTOR_INVALID_REQUEST", e.Code)
		require.Equal(t, tt.field, e.Details[0].(*errdetails.BadRequest).GetFieldViolations()[0].GetField())
	}
	require.NoError(t, upsert(), "an empty write does not reach the store")
}

func TestAResponseHasALimit(t *testing.T) {
	s := vectortest.Open(t, vectortest.Spec(typ, nil))
	s.Create(t, "c", 1, 0)
	payload := make([]byte, 1<<20)
	for i := range 64 {
		s.Upsert(t, "c", &pb.VectorRecord{Id: fmt.Sprint(i), Values: []float32{1}, Payload: payload})
	}
	q := vectortest.Near(1)
	q.TopK = new(uint32(64))
	require.Len(t, s.Query(t, "c", q).GetMatches(), 64)
	q.IncludePayload = new(true)
	_, err := s.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Query: q})
	require.ErrorContains(t, err, "larger than 64 MiB")
}
