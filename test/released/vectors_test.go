//go:build linux

package released

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func collections(store string) string { return "/v1.0-alpha1/vector/" + store + "/collections" }

type vectorRecord struct {
	ID       string    `json:"id"`
	Values   []float32 `json:"values"`
	Payload  []byte    `json:"payload,omitempty"`
	Metadata object    `json:"metadata,omitempty"`
}

// vectorRecords are in each collection of contentFixture.
var vectorRecords = []vectorRecord{
	{"near", []float32{0.9, 0.3, -1e-7}, []byte("\x00\xff ü"), object{"year": 2024.0, "author": object{"city": "Zürich"}}},
	{"aligned", []float32{3, 0, 0}, nil, object{"year": 2019.0}},
	{"größe/1 €", []float32{10, 10, 0}, nil, nil},
}

// storedMetrics are the collections by their names. Each metric gives the neighbors of (1, 0, 0) another order.
var storedMetrics = map[string]struct {
	metric    string
	neighbors []string
}{
	"cosine":    {"DISTANCE_METRIC_COSINE", []string{"aligned", "near", "größe/1 €"}},
	"dot":       {"DISTANCE_METRIC_DOT_PRODUCT", []string{"größe/1 €", "aligned", "near"}},
	"euclidean": {"DISTANCE_METRIC_EUCLIDEAN", []string{"near", "aligned", "größe/1 €"}},
}

func (s *sidecar) putVectors(collection string, records ...vectorRecord) {
	s.t.Helper()
	s.putAll(collection+"/vectors", object{"records": records})
}

// writeVectors also replaces and deletes records.
func (s *sidecar) writeVectors(store string) {
	for name, c := range storedMetrics {
		collection := collections(store) + "/" + name
		s.post(collection, object{"dimensions": 3, "metric": c.metric})
		s.putVectors(collection, vectorRecord{ID: "near", Values: []float32{0, 0, 1}}, vectorRecord{ID: "deleted", Values: []float32{1, 0, 0}})
		s.putVectors(collection, vectorRecords...)
		s.post(collection+"/vectors/delete", object{"ids": []string{"deleted"}})
	}
}

// neighbors returns the records that pass a filter, the nearest to (1, 0, 0) first.
func (s *sidecar) neighbors(collection string, filter object) (ids []string, records []vectorRecord) {
	s.t.Helper()
	query := object{"vector": object{"values": []int{1, 0, 0}}, "filter": filter, "includeValues": true, "includePayload": true}
	var response struct {
		Matches []struct{ Record vectorRecord }
	}
	require.NoError(s.t, json.Unmarshal(s.post(collection+"/query", object{"query": query}), &response))
	for _, match := range response.Matches {
		ids, records = append(ids, match.Record.ID), append(records, match.Record)
	}
	return ids, records
}

func (s *sidecar) checkAndChangeVectors(store string) {
	var list struct{ Collections []string }
	s.get(collections(store), &list)
	assert.ElementsMatch(s.t, slices.Collect(maps.Keys(storedMetrics)), list.Collections)
	for name, c := range storedMetrics {
		collection := collections(store) + "/" + name
		var info struct {
			RecordCount, Metric string
			Dimensions          int
		}
		s.get(collection, &info)
		assert.Equal(s.t, []any{"3", c.metric, 3}, []any{info.RecordCount, info.Metric, info.Dimensions}, name)
		ids, records := s.neighbors(collection, nil)
		assert.Equal(s.t, c.neighbors, ids, name)
		assert.ElementsMatch(s.t, vectorRecords, records, name)
		ids, _ = s.neighbors(collection, object{"author.city": "Zürich"})
		assert.Equal(s.t, []string{"near"}, ids, name)
	}
	cosine := collections(store) + "/cosine"
	s.putVectors(cosine, vectorRecord{ID: "aligned", Values: []float32{-1, 0, 0}}, vectorRecord{ID: "new", Values: []float32{1, 0, 0}})
	s.post(cosine+"/vectors/delete", object{"ids": []string{"near"}})
	s.post(collections(store)+"/added", object{"dimensions": 3})
}

func (s *sidecar) checkChangedVectors(store string) {
	for name, want := range map[string][]string{"cosine": {"new", "größe/1 €", "aligned"}, "dot": storedMetrics["dot"].neighbors, "added": nil} {
		ids, _ := s.neighbors(collections(store)+"/"+name, nil)
		assert.Equal(s.t, want, ids, name)
	}
}
