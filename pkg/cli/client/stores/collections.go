package stores

import (
	"context"
	"net/http"
	"slices"
)

// Collection is an index of a search store, or a collection of a vector store.
type Collection struct {
	Name string `json:"name"`
	// Count is the number of items, which may be an estimate.
	Count int64 `json:"count"`
	// Dimensions and Metric, such as DISTANCE_METRIC_COSINE, are the shape of a collection of vectors.
	Dimensions int    `json:"dimensions,omitempty"`
	Metric     string `json:"metric,omitempty"`
	// Properties are settings, and what the driver says about the state.
	Properties map[string]string `json:"properties,omitempty"`
}

// collectionPath returns the path of a collection, followed by the segments.
func (s Store) collectionPath(name string, segments ...string) string {
	return s.path(append([]string{s.Kind.Words().Collections, name}, segments...)...)
}

// Collections returns the names of the indexes or collections, sorted.
func (s Store) Collections(ctx context.Context) ([]string, error) {
	var out struct{ Indexes, Collections []string }
	err := s.call(ctx, http.MethodGet, s.path(s.Kind.Words().Collections), nil, &out)
	return slices.Sorted(slices.Values(append(out.Indexes, out.Collections...))), err
}

// Describe returns an index or a collection.
func (s Store) Describe(ctx context.Context, name string) (Collection, error) {
	var out struct {
		Collection
		DocumentCount int64 `json:",string"`
		RecordCount   int64 `json:",string"`
	}
	err := s.call(ctx, http.MethodGet, s.collectionPath(name), nil, &out)
	out.Name, out.Count = name, out.DocumentCount+out.RecordCount
	return out.Collection, err
}

// Create creates an index or a collection, with the properties as its settings.
func (s Store) Create(ctx context.Context, c Collection) error {
	return s.call(ctx, http.MethodPost, s.collectionPath(c.Name), struct {
		Dimensions int               `json:"dimensions,omitempty"`
		Metric     string            `json:"metric,omitempty"`
		Metadata   map[string]string `json:"metadata,omitempty"`
	}{c.Dimensions, c.Metric, c.Properties}, nil)
}
