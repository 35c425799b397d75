package vectortest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const (
	modelDimensions = 19 // more than a SIMD register, with a rest
	modelIDs        = 60
	modelSteps      = 60
	tolerance       = 1e-4
)

// A modelRecord has the fields of its metadata as Go values, so that the model needs no filter language.
type modelRecord struct {
	*pb.VectorRecord
	year int
	city string // "" if the record has no dealer
}

var modelFilters = []struct {
	json   string
	passes func(modelRecord) bool
}{
	{`{}`, func(modelRecord) bool { return true }},
	{`{"year": 3}`, func(r modelRecord) bool { return r.year == 3 }},
	{`{"year": "x"}`, func(modelRecord) bool { return false }},
	{`{"year": {"$gte": 2, "$lt": 7}}`, func(r modelRecord) bool { return r.year >= 2 && r.year < 7 }},
	{`{"dealer.city": {"$in": ["Oslo", "it's"]}}`, func(r modelRecord) bool { return r.city == "Oslo" || r.city == "it's" }},
	{`{"dealer.city": {"$ne": "Oslo"}}`, func(r modelRecord) bool { return r.city != "Oslo" }},
	{`{"dealer.city": {"$exists": false}}`, func(r modelRecord) bool { return r.city == "" }},
	{`{"$or": [{"year": {"$gt": 7}}, {"$not": {"year": {"$nin": [0, 1]}}}]}`, func(r modelRecord) bool { return r.year > 7 || r.year <= 1 }},
}

type model struct {
	random  *rand.Rand
	name    string
	metric  vector.Metric
	records map[string]modelRecord
}

// compareWithModel makes random writes and reads, each through any of the stores, which share their data.
func compareWithModel(t *testing.T, stores ...*Store) {
	metrics := stores[0].metrics()
	for _, metric := range metrics {
		m := model{rand.New(rand.NewPCG(1, uint64(metric))), fmt.Sprint("model-", len(stores), "-", metric), metric, make(map[string]modelRecord)}
		anyStore := func() *Store { return stores[m.random.IntN(len(stores))] }
		anyStore().Create(t, m.name, modelDimensions, metric)
		for range modelSteps {
			for range 1 + m.random.IntN(3) {
				m.write(t, anyStore())
			}
			m.get(t, anyStore())
			m.query(t, anyStore(), metrics[m.random.IntN(len(metrics))])
		}
	}
}

func (m *model) someIDs() (ids []string) {
	for _, n := range m.random.Perm(modelIDs)[:1+m.random.IntN(8)] {
		ids = append(ids, fmt.Sprint("id-", n))
	}
	return ids
}

func (m *model) someValues() []float32 {
	values := make([]float32, modelDimensions)
	for i := range values {
		values[i] = float32(m.random.NormFloat64())
	}
	return values
}

func (m *model) write(t *testing.T, s *Store) {
	ids := m.someIDs()
	if m.random.IntN(3) == 0 {
		s.Delete(t, m.name, ids...)
		maps.DeleteFunc(m.records, func(id string, _ modelRecord) bool { return slices.Contains(ids, id) })
		return
	}
	var records []*pb.VectorRecord
	for _, id := range ids {
		r := modelRecord{Record(id, m.someValues()...), m.random.IntN(10), []string{"", "Oslo", "Lima", "it's"}[m.random.IntN(4)]}
		r.Payload = fmt.Append(nil, m.random.Int())
		r.Metadata = Object(t, fmt.Sprintf(`{"year": %d}`, r.year))
		if r.city != "" {
			r.Metadata = Object(t, fmt.Sprintf(`{"year": %d, "dealer": {"city": %q}}`, r.year, r.city))
		}
		m.records[id] = r
		records = append(records, r.VectorRecord)
	}
	s.Upsert(t, m.name, records...)
}

func (m *model) get(t *testing.T, s *Store) {
	ids := m.someIDs()
	var want []*pb.VectorRecord
	for _, id := range ids {
		if r, ok := m.records[id]; ok {
			want = append(want, r.VectorRecord)
		}
	}
	requireSame(t, s.get(t, m.name, true, ids...), want...)
	info, err := s.describe(t, m.name)
	require.NoError(t, err)
	require.Len(t, m.records, int(info.GetRecordCount()))
}

func (m *model) query(t *testing.T, s *Store, metric vector.Metric) {
	values := m.someValues()
	q := Near(values...)
	if source, ok := m.records[m.someIDs()[0]]; ok {
		values, q = source.GetValues(), byID(source.GetId())
	}
	f := modelFilters[m.random.IntN(len(modelFilters))]
	topK := m.random.IntN(20)
	q.Filter, q.TopK, q.IncludeValues, q.IncludePayload = Object(t, f.json), new(uint32(topK)), new(true), new(true)
	if metric != m.metric {
		q.Metric = metric
	}

	var want []float64
	for id, r := range m.records {
		if f.passes(r) && (id != q.GetById() || s.has(OwnMatch)) {
			want = append(want, modelScore(metric, values, r.GetValues()))
		}
	}
	slices.Sort(want)
	if metric != vector.Euclidean {
		slices.Reverse(want)
	}
	res := s.Query(t, m.name, q)
	require.Equal(t, metric, res.GetMetric())
	require.Len(t, res.GetMatches(), min(len(want), cmp.Or(topK, 10)), "%v", q)
	for i, match := range res.GetMatches() {
		stored := m.records[match.GetRecord().GetId()]
		requireSame(t, []*pb.VectorRecord{match.GetRecord()}, stored.VectorRecord)
		require.True(t, f.passes(stored), f.json)
		require.InDelta(t, want[i], match.GetScore(), tolerance)
		require.InDelta(t, modelScore(metric, values, stored.GetValues()), match.GetScore(), tolerance)
	}
}

func modelScore(metric vector.Metric, a, b []float32) float64 {
	dot := func(a, b []float32) (sum float64) {
		for i := range a {
			sum += float64(a[i]) * float64(b[i])
		}
		return sum
	}
	switch metric {
	case vector.Cosine:
		return dot(a, b) / math.Sqrt(dot(a, a)*dot(b, b))
	case vector.Euclidean:
		return math.Sqrt(dot(a, a) - 2*dot(a, b) + dot(b, b))
	}
	return dot(a, b)
}
