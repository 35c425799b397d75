// Package vectortest has the tests that every driver of a vector store must pass. They call the driver through the
// building block.
package vectortest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// What a store can lack.
const (
	OtherMetrics = "metrics other than cosine"
	AnyNames     = "names and IDs with other characters than letters, digits, - and _"
	OwnMatch     = "the record of a query by ID among its matches"
)

// Spec returns a component of a type.
func Spec(typ string, settings map[string]string) component.Spec {
	return resource.ResolvedComponent{Name: "vectors", Type: typ, Version: "v1", Metadata: settings}
}

// Run tests the empty store that spec describes. It leaves out what the store lacks.
func Run(t *testing.T, spec component.Spec, lacks ...string) {
	t.Helper()
	s := Open(t, spec)
	s.lacks = lacks
	t.Run("collections", s.collections)
	t.Run("records", s.records)
	t.Run("bad vectors", s.badVectors)
	t.Run("filters", s.filters)
	t.Run("scores", s.scores)
	t.Run("concurrency", s.concurrency)
	if s.has(AnyNames) {
		t.Run("odd names", s.oddNames)
	}
	t.Run("model", func(t *testing.T) { compareWithModel(t, s) })
}

// RunShared tests that two sidecars see each other's writes at once, and that a later one finds them too.
func RunShared(t *testing.T, spec component.Spec, lacks ...string) {
	t.Helper()
	a, b := Open(t, spec), Open(t, spec)
	a.lacks, b.lacks = lacks, lacks
	compareWithModel(t, a, b)

	a.Create(t, "replaced", 2, vector.Cosine)
	a.Upsert(t, "replaced", Record("old", 1, 0))
	require.Equal(t, []string{"old"}, IDs(b.Query(t, "replaced", Near(1, 0))))
	require.NoError(t, a.drop(t, "replaced"))
	a.Create(t, "replaced", 3, vector.Cosine)
	a.Upsert(t, "replaced", Record("new", 1, 0, 0))
	require.Equal(t, []string{"new"}, IDs(b.Query(t, "replaced", Near(1, 0, 0))))
	require.NoError(t, a.drop(t, "replaced"))
	_, err := b.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: b.Name, Collection: "replaced", Query: Near(1, 0, 0)})
	requireCode(t, codes.NotFound, err)
	a.Create(t, "replaced", 3, vector.Cosine)
	require.Empty(t, IDs(b.Query(t, "replaced", Near(1, 0, 0))))
	a.Upsert(t, "replaced", Record("new", 1, 0, 0))

	a.close(t)
	b.close(t)
	require.Equal(t, []string{"new"}, IDs(Open(t, spec).Query(t, "replaced", Near(1, 0, 0))))
}

// Store is an open component in a block of its own. Its methods fail the test if the call fails.
type Store struct {
	Block *vector.Block
	Name  string
	lacks []string
}

// Open opens a component until the end of the test.
func Open(t *testing.T, spec component.Spec) *Store {
	t.Helper()
	s := &Store{Block: NewBlock(t), Name: spec.Name}
	require.NoError(t, s.Block.Components().Open(t.Context(), spec))
	t.Cleanup(func() { s.close(t) })
	return s
}

// NewBlock returns a block without stores, whose calls have time for a busy machine.
func NewBlock(t *testing.T) *vector.Block {
	t.Helper()
	return vector.New(vector.Options{Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app"), Hooks: struct{ testhooks.Hooks }{}})
}

func (s *Store) close(t *testing.T) {
	t.Helper()
	require.NoError(t, s.Block.Components().Close(context.WithoutCancel(t.Context()), s.Name))
}

func (s *Store) has(feature string) bool { return !slices.Contains(s.lacks, feature) }

func (s *Store) metrics() []vector.Metric {
	if s.has(OtherMetrics) {
		return []vector.Metric{vector.Cosine, vector.DotProduct, vector.Euclidean}
	}
	return []vector.Metric{vector.Cosine}
}

// matchesByID returns those of the IDs that a query by the ID source finds.
func (s *Store) matchesByID(source string, ids ...string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == source && !s.has(OwnMatch) })
}

func waiting() *pb.IndexingOptionsAlpha1 {
	return &pb.IndexingOptionsAlpha1{
		Mode: pb.IndexingMode_INDEXING_MODE_WAIT_FOR_COMPLETION, WaitTimeout: durationpb.New(50 * time.Second),
		OnWaitTimeout: pb.IndexingWaitTimeoutAction_INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST,
	}
}

// Create creates a collection.
func (s *Store) Create(t *testing.T, name string, dimensions uint32, metric vector.Metric) {
	t.Helper()
	_, err := s.Block.CreateCollection(t.Context(), &pb.CreateCollectionRequestAlpha1{StoreName: s.Name, Collection: name, Dimensions: dimensions, Metric: metric})
	require.NoError(t, err)
}

func (s *Store) describe(t *testing.T, name string) (*pb.GetCollectionResponseAlpha1, error) {
	return s.Block.GetCollection(t.Context(), &pb.GetCollectionRequestAlpha1{StoreName: s.Name, Collection: name})
}

// List returns the names of the collections.
func (s *Store) List(t *testing.T) []string {
	t.Helper()
	res, err := s.Block.ListCollections(t.Context(), &pb.ListCollectionsRequestAlpha1{StoreName: s.Name})
	require.NoError(t, err)
	return res.GetCollections()
}

func (s *Store) drop(t *testing.T, name string) error {
	_, err := s.Block.DeleteCollection(t.Context(), &pb.DeleteCollectionRequestAlpha1{StoreName: s.Name, Collection: name})
	return err
}

func (s *Store) tryUpsert(t *testing.T, collection string, records ...*pb.VectorRecord) (*pb.UpsertVectorsResponseAlpha1, error) {
	return s.Block.Upsert(t.Context(), &pb.UpsertVectorsRequestAlpha1{StoreName: s.Name, Collection: collection, Records: records, Options: waiting()})
}

// Upsert writes records.
func (s *Store) Upsert(t *testing.T, collection string, records ...*pb.VectorRecord) {
	t.Helper()
	res, err := s.tryUpsert(t, collection, records...)
	require.NoError(t, err)
	require.Empty(t, res.GetFailedItems())
	require.Equal(t, pb.IndexAck_INDEX_ACK_COMPLETED, res.GetAck())
}

// Delete deletes records.
func (s *Store) Delete(t *testing.T, collection string, ids ...string) {
	t.Helper()
	res, err := s.Block.Delete(t.Context(), &pb.DeleteVectorsRequestAlpha1{StoreName: s.Name, Collection: collection, Ids: ids, Options: waiting()})
	require.NoError(t, err)
	require.Equal(t, pb.IndexAck_INDEX_ACK_COMPLETED, res.GetAck())
}

func (s *Store) get(t *testing.T, collection string, withValues bool, ids ...string) []*pb.VectorRecord {
	t.Helper()
	res, err := s.Block.Get(t.Context(), &pb.GetVectorsRequestAlpha1{StoreName: s.Name, Collection: collection, Ids: ids, IncludeValues: &withValues})
	require.NoError(t, err)
	return res.GetRecords()
}

func (s *Store) tryQuery(t *testing.T, collection string, q *pb.VectorQuery) (*pb.QueryVectorsResponseAlpha1, error) {
	return s.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: s.Name, Collection: collection, Query: q})
}

// Query runs one query.
func (s *Store) Query(t *testing.T, collection string, q *pb.VectorQuery) *pb.QueryVectorsResponseAlpha1 {
	t.Helper()
	res, err := s.tryQuery(t, collection, q)
	require.NoError(t, err)
	return res
}

// Record returns a record without payload and metadata.
func Record(id string, values ...float32) *pb.VectorRecord {
	return &pb.VectorRecord{Id: id, Values: values}
}

// Near returns a query for a vector.
func Near(values ...float32) *pb.VectorQuery {
	return &pb.VectorQuery{Kind: &pb.VectorQuery_Vector{Vector: Record("", values...)}}
}

func byID(id string) *pb.VectorQuery { return &pb.VectorQuery{Kind: &pb.VectorQuery_ById{ById: id}} }

// IDs returns those of the matches, in their order.
func IDs(res *pb.QueryVectorsResponseAlpha1) (ids []string) {
	for _, m := range res.GetMatches() {
		ids = append(ids, m.GetRecord().GetId())
	}
	return ids
}

// Object parses a JSON object.
func Object(t *testing.T, text string) *structpb.Struct {
	t.Helper()
	object := new(structpb.Struct)
	require.NoError(t, protojson.Unmarshal([]byte(text), object))
	return object
}

func requireSame(t *testing.T, got []*pb.VectorRecord, want ...*pb.VectorRecord) {
	t.Helper()
	require.Len(t, got, len(want))
	for i := range want {
		require.True(t, proto.Equal(want[i], got[i]), "want %v\ngot  %v", want[i], got[i])
	}
}

func requireCode(t *testing.T, want codes.Code, err error) {
	t.Helper()
	require.Equal(t, want, status.Code(err), "%v", err)
}

func (s *Store) collections(t *testing.T) {
	requireMissing := func() {
		require.Empty(t, s.List(t))
		_, err := s.describe(t, "cars")
		requireCode(t, codes.NotFound, err)
		requireCode(t, codes.NotFound, s.drop(t, "cars"))
		_, err = s.tryUpsert(t, "cars", Record("a", 1, 0))
		requireCode(t, codes.NotFound, err)
		_, err = s.Block.Get(t.Context(), &pb.GetVectorsRequestAlpha1{StoreName: s.Name, Collection: "cars", Ids: []string{"a"}})
		requireCode(t, codes.NotFound, err)
		_, err = s.Block.Delete(t.Context(), &pb.DeleteVectorsRequestAlpha1{StoreName: s.Name, Collection: "cars", Ids: []string{"a"}, Options: waiting()})
		requireCode(t, codes.NotFound, err)
		_, err = s.tryQuery(t, "cars", Near(1, 0))
		requireCode(t, codes.NotFound, err)
	}
	requireMissing()
	s.Create(t, "cars", 2, 0)
	s.Create(t, "Cars", vector.MaxDimensions, 0)
	require.Equal(t, []string{"Cars", "cars"}, s.List(t))
	_, err := s.Block.CreateCollection(t.Context(), &pb.CreateCollectionRequestAlpha1{StoreName: s.Name, Collection: "cars", Dimensions: 3})
	requireCode(t, codes.AlreadyExists, err)
	require.Empty(t, IDs(s.Query(t, "cars", Near(1, 0))))

	longest := slices.Repeat([]float32{0.5}, vector.MaxDimensions)
	s.Upsert(t, "Cars", Record("long", longest...))
	s.Upsert(t, "cars", Record("a", 1, 0), Record("b", 0, 1))
	require.Equal(t, []string{"long"}, IDs(s.Query(t, "Cars", Near(longest...))))
	info, err := s.describe(t, "cars")
	require.NoError(t, err)
	require.Equal(t, []any{"cars", uint32(2), vector.Cosine, uint64(2)}, []any{info.GetCollection(), info.GetDimensions(), info.GetMetric(), info.GetRecordCount()})

	require.NoError(t, s.drop(t, "cars"))
	require.NoError(t, s.drop(t, "Cars"))
	requireMissing()
	s.Create(t, "cars", 3, 0)
	require.Empty(t, s.get(t, "cars", true, "a"))
}

func (s *Store) records(t *testing.T) {
	s.Create(t, "records", 3, 0)
	full := &pb.VectorRecord{
		Id: "full", Values: []float32{0.1, -1e-40, 1.2345678e12}, Payload: []byte{0, 0xff, '"'},
		Metadata: Object(t, `{"text": "é\"'\\ 😀", "big": 1e300, "small": 0.1, "none": null, "list": [1, {"a": []}], "a.b": {}}`),
	}
	empty := &pb.VectorRecord{Id: "empty", Values: []float32{1, 0, 0}, Payload: []byte{}, Metadata: Object(t, `{}`)}
	bare := Record("bare", 0, 1, 0)
	s.Upsert(t, "records", full, empty, bare)
	requireSame(t, s.get(t, "records", true, "bare", "missing", "full", "empty"), bare, full, empty)
	requireSame(t, s.get(t, "records", false, "full"), &pb.VectorRecord{Id: "full", Payload: full.GetPayload(), Metadata: full.GetMetadata()})
	for _, r := range []*pb.VectorRecord{full, empty, bare} {
		q := Near(r.GetValues()...)
		requireSame(t, []*pb.VectorRecord{s.Query(t, "records", q).GetMatches()[0].GetRecord()}, &pb.VectorRecord{Id: r.GetId(), Metadata: r.GetMetadata()})
		q.IncludeValues, q.IncludePayload = new(true), new(true)
		requireSame(t, []*pb.VectorRecord{s.Query(t, "records", q).GetMatches()[0].GetRecord()}, r)
	}

	s.Upsert(t, "records", Record("full", 0, 0, 1))
	s.Delete(t, "records", "bare", "missing", "bare")
	requireSame(t, s.get(t, "records", true, "full", "bare"), Record("full", 0, 0, 1))
}

func (s *Store) badVectors(t *testing.T) {
	s.Create(t, "bad", 2, 0)
	for message, values := range map[string][]float32{
		"has 3 values, but the collection has 2 dimensions": {1, 2, 3},
		"has 1 values":       {1},
		"values[1] is NaN":   {1, float32(math.NaN())},
		"values[0] is +Inf":  {float32(math.Inf(1)), 1},
		"values[1] is -Inf":  {1, float32(math.Inf(-1))},
		"the limit is 1e+15": {math.MaxFloat32, 1},
		"a zero vector":      {0, 0},
		"at least 1e-15":     {1e-30, 0},
	} {
		s.Delete(t, "bad", "good")
		res, err := s.tryUpsert(t, "bad", Record("bad", values...), Record("good", 1, 0))
		require.NoError(t, err)
		require.Len(t, res.GetFailedItems(), 1)
		failed := res.GetFailedItems()[0]
		require.Equal(t, "bad", failed.GetId())
		requireCode(t, codes.InvalidArgument, status.ErrorProto(failed.GetError()))
		require.Contains(t, failed.GetError().GetMessage(), message)
		requireSame(t, s.get(t, "bad", true, "bad", "good"), Record("good", 1, 0))

		_, err = s.tryQuery(t, "bad", Near(values...))
		requireCode(t, codes.InvalidArgument, err)
		require.ErrorContains(t, err, message)
	}

	res, err := s.Block.BatchQuery(t.Context(), &pb.BatchQueryVectorsRequestAlpha1{
		StoreName: s.Name, Collection: "bad", Queries: []*pb.VectorQuery{{}, Near(1, 2, 3), Near(1, 0), byID("missing")},
	})
	require.NoError(t, err)
	require.Len(t, res.GetResults(), 4)
	for i, want := range []codes.Code{codes.InvalidArgument, codes.InvalidArgument, codes.OK, codes.NotFound} {
		requireCode(t, want, status.ErrorProto(res.GetResults()[i].GetError()))
	}
	require.Equal(t, []string{"good"}, IDs(res.GetResults()[2].GetResponse()))
}

func (s *Store) scores(t *testing.T) {
	for _, metric := range s.metrics() {
		want := map[vector.Metric]struct {
			ids    []string
			scores []float64
		}{
			vector.Cosine:     {[]string{"same", "long", "across", "opposite"}, []float64{1, 0.6, 0, -1}},
			vector.DotProduct: {[]string{"long", "same", "across", "opposite"}, []float64{12, 4, 0, -2}},
			vector.Euclidean:  {[]string{"same", "across", "opposite", "long"}, []float64{0, 2.5, 3, math.Sqrt(80)}},
		}[metric]
		name := metric.String()
		s.Create(t, name, 2, metric)
		s.Upsert(t, name, Record("opposite", -1, 0), Record("long", 6, 8), Record("same", 2, 0), Record("across", 0, 1.5))
		res := s.Query(t, name, Near(2, 0))
		require.Equal(t, metric, res.GetMetric())
		require.Equal(t, want.ids, IDs(res))
		for i, m := range res.GetMatches() {
			require.InDelta(t, want.scores[i], m.GetScore(), 1e-5)
		}

		q := Near(2, 0)
		q.ScoreThreshold = new(res.GetMatches()[1].GetScore())
		require.Equal(t, want.ids[:2], IDs(s.Query(t, name, q)), "the threshold is inclusive")
		require.Equal(t, s.matchesByID("same", want.ids...), IDs(s.Query(t, name, byID("same"))))
	}
	if s.has(OtherMetrics) {
		name := vector.Euclidean.String()
		s.Upsert(t, name, Record("zero", 0, 0))
		require.Equal(t, "zero", IDs(s.Query(t, name, Near(0, 0)))[0])
		q := Near(2, 0)
		q.Metric = vector.Cosine
		require.Equal(t, []string{"same", "long", "across", "opposite"}, IDs(s.Query(t, name, q)))
	}
}

// concurrency writes the same records in opposite orders, beside queries. A record always has the payload of its vector.
func (s *Store) concurrency(t *testing.T) {
	s.Create(t, "busy", 2, 0)
	var group sync.WaitGroup
	for writer := range 4 {
		group.Go(func() {
			for round := range 5 {
				n := byte(10*writer + round)
				var records []*pb.VectorRecord
				for i := range 8 {
					records = append(records, &pb.VectorRecord{Id: fmt.Sprint(i), Values: []float32{float32(i + 1), float32(n)}, Payload: []byte{n}})
				}
				if writer%2 == 1 {
					slices.Reverse(records)
				}
				_, err := s.tryUpsert(t, "busy", records...)
				assert.NoError(t, err)
				q := Near(1, 1)
				q.IncludeValues, q.IncludePayload = new(true), new(true)
				res, err := s.tryQuery(t, "busy", q)
				assert.NoError(t, err)
				assert.Len(t, res.GetMatches(), len(records))
				for _, m := range res.GetMatches() {
					assert.Equal(t, []byte{byte(m.GetRecord().GetValues()[1])}, m.GetRecord().GetPayload())
				}
			}
		})
	}
	group.Wait()
}

func (s *Store) oddNames(t *testing.T) {
	for _, name := range []string{`a"; DROP TABLE b; --`, "it's $1 ?1 %", "../ü/😀", `{a,"b"}\`, "NULL", strings.Repeat("n", 255)} {
		s.Create(t, name, 2, 0)
		require.Contains(t, s.List(t), name)
		s.Upsert(t, name, Record(name, 1, 0), Record("other", 0, 1))
		requireSame(t, s.get(t, name, true, name), Record(name, 1, 0))
		require.Equal(t, s.matchesByID(name, name, "other"), IDs(s.Query(t, name, byID(name))))
		s.Delete(t, name, name)
		require.Equal(t, []string{"other"}, IDs(s.Query(t, name, Near(1, 0))))
		require.NoError(t, s.drop(t, name))
	}
}
