package meilisearch

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
)

// embedder is the name under which a collection has its vectors.
const embedder = "default"

type vectorDriver struct{ client }

// NewVector returns the driver of vector.meilisearch.
func NewVector(*slog.Logger) vector.Driver {
	return &vectorDriver{client{missing: vector.NoCollection, exists: vector.CollectionExists}}
}

func checkMetric(metric vector.Metric) error {
	if cmp.Or(metric, vector.Cosine) != vector.Cosine {
		return status.Errorf(codes.InvalidArgument, "Meilisearch does not support %v: use %v", metric, vector.Cosine)
	}
	return nil
}

// CreateCollection implements vector.Driver.
func (d *vectorDriver) CreateCollection(ctx context.Context, name string, shape vector.Shape, settings map[string]string) error {
	lists, err := attributeLists(settings, filterable, sortable)
	if err := cmp.Or(err, checkMetric(shape.Metric)); err != nil {
		return err
	}
	return d.create(ctx, name, object{
		filterable: withAttribute(lists[filterable], metadataField), sortable: lists[sortable],
		searchable:   []string{idField}, // or else the server indexes the payloads as text
		"embedders":  object{embedder: object{"source": "userProvided", "dimensions": shape.Dimensions}},
		"pagination": object{"maxTotalHits": vector.MaxTopK + 1}, // a query by ID finds its own record too
	})
}

func (d *vectorDriver) shape(ctx context.Context, collection string) (vector.Shape, indexSettings, error) {
	settings, err := d.settings(ctx, collection)
	shape := vector.Shape{Dimensions: settings.Embedders[embedder].Dimensions, Metric: vector.Cosine}
	if err == nil && shape.Dimensions == 0 {
		err = status.Errorf(codes.FailedPrecondition, "the index %q of Meilisearch is not a collection, because it has no embedder %q with dimensions: use another name",
			collection, embedder)
	}
	return shape, settings, err
}

// GetCollection implements vector.Driver.
func (d *vectorDriver) GetCollection(ctx context.Context, name string) (vector.Info, error) {
	shape, settings, err := d.shape(ctx, name)
	if err != nil {
		return vector.Info{}, err
	}
	settings.Searchable, settings.Localized = nil, nil
	count, err := d.count(ctx, name)
	return vector.Info{Shape: shape, Records: count, Properties: settings.properties()}, err
}

// ListCollections implements vector.Driver.
func (d *vectorDriver) ListCollections(ctx context.Context) ([]string, error) { return d.list(ctx) }

// DeleteCollection implements vector.Driver.
func (d *vectorDriver) DeleteCollection(ctx context.Context, name string) error {
	return d.drop(ctx, name)
}

// Upsert implements vector.Driver. A task fails as a whole, so it gets no record that the server would refuse.
func (d *vectorDriver) Upsert(ctx context.Context, collection string, records []vector.Record, w retrieval.Write) (vector.Written, error) {
	shape, _, err := d.shape(ctx, collection)
	if err != nil {
		return vector.Written{}, err
	}
	records, failed := shape.Accept(records)
	var documents []object
	for _, r := range records {
		if err := checkID(r.ID); err != nil {
			failed = append(failed, vector.Failure{ID: r.ID, Err: err})
			continue
		}
		document := object{idField: r.ID, "_vectors": object{embedder: r.Values}}
		if r.Metadata != nil {
			document[metadataField] = r.Metadata
		}
		if r.Payload != nil {
			document[payloadField] = r.Payload
		}
		documents = append(documents, document)
	}
	queued, err := d.put(ctx, collection, documents, w)
	return vector.Written{Queued: queued, Failed: failed}, err
}

// Delete implements vector.Driver.
func (d *vectorDriver) Delete(ctx context.Context, collection string, ids []string, w retrieval.Write) (vector.Written, error) {
	queued, err := d.remove(ctx, collection, ids, w)
	return vector.Written{Queued: queued}, err
}

// DeleteMatching implements vector.Driver.
func (d *vectorDriver) DeleteMatching(ctx context.Context, collection string, f *filter.Expr, w retrieval.Write) (vector.Written, error) {
	queued, err := d.removeMatching(ctx, collection, f, metadataAttribute, w)
	return vector.Written{Queued: queued}, err
}

// metadataAttribute names a path in a filter.
func metadataAttribute(path []string) (string, error) {
	return metadataField + "." + strings.Join(path, "."), nil
}

type storedRecord struct {
	ID       string `json:"id"`
	Metadata object `json:"daprMetadata"`
	Payload  []byte `json:"daprPayload"`
	Vectors  map[string]struct {
		Embeddings embeddings `json:"embeddings"`
	} `json:"_vectors"`
	// Score is (1 + cosine) / 2.
	Score float64 `json:"_rankingScore"`
}

// embeddings is a document's first vector. Meilisearch writes either one vector or a list of them.
type embeddings []float32

// UnmarshalJSON implements json.Unmarshaler.
func (e *embeddings) UnmarshalJSON(text []byte) error {
	var list [][]float32
	if json.Unmarshal(text, &list) == nil && len(list) > 0 {
		*e = list[0]
		return nil
	}
	return json.Unmarshal(text, (*[]float32)(e))
}

func (s storedRecord) record() vector.Record {
	return vector.Record{ID: s.ID, Values: s.Vectors[embedder].Embeddings, Payload: s.Payload, Metadata: s.Metadata}
}

// Get implements vector.Driver.
func (d *vectorDriver) Get(ctx context.Context, collection string, ids []string, withValues bool) ([]vector.Record, error) {
	stored, err := fetch[storedRecord](ctx, &d.client, collection, ids, withValues)
	return recordsOf(stored), err
}

// List implements vector.Driver.
func (d *vectorDriver) List(ctx context.Context, collection, cursor string, limit int) ([]vector.Record, string, error) {
	stored, next, err := listPage[storedRecord](ctx, &d.client, collection, cursor, limit, true)
	return recordsOf(stored), next, err
}

func recordsOf(stored []storedRecord) (records []vector.Record) {
	for _, s := range stored {
		records = append(records, s.record())
	}
	return records
}

// Query implements vector.Driver. It sends all queries in one request.
func (d *vectorDriver) Query(ctx context.Context, collection string, queries []vector.Query) ([]vector.Result, error) {
	shape, settings, err := d.shape(ctx, collection)
	if err != nil {
		return nil, err
	}
	sources, err := d.sources(ctx, collection, queries)
	if err != nil {
		return nil, err
	}
	results := make([]vector.Result, len(queries))
	var requests []object
	var positions []int
	for i, q := range queries {
		var request object
		q, err := shape.Resolve(q, func(id string) []float32 { return sources[id] })
		if err == nil {
			request, err = vectorRequest(collection, q, settings.Pagination.MaxTotalHits)
		}
		results[i] = vector.Result{Metric: vector.Cosine, Err: err}
		if err == nil {
			requests = append(requests, request)
			positions = append(positions, i)
		}
	}
	if requests == nil {
		return results, nil
	}
	var response struct {
		Results []struct {
			Hits []storedRecord `json:"hits"`
		} `json:"results"`
	}
	err = d.call(ctx, http.MethodPost, "multi-search", object{"queries": requests}, &response)
	switch {
	case isMissing(err):
		return nil, d.missing(collection)
	case err != nil:
		return nil, err
	case len(response.Results) != len(requests):
		return nil, status.Errorf(codes.Internal, "Meilisearch has returned %d results for %d queries", len(response.Results), len(requests))
	}
	for n, i := range positions {
		hits := slices.DeleteFunc(response.Results[n].Hits, func(s storedRecord) bool { return s.ID == queries[i].ByID })
		for _, hit := range hits[:min(len(hits), queries[i].TopK)] {
			results[i].Matches = append(results[i].Matches, vector.Match{Record: hit.record(), Score: min(max(2*hit.Score-1, -1), 1)})
		}
	}
	return results, nil
}

// sources returns the vectors of the records that the queries name by ID.
func (d *vectorDriver) sources(ctx context.Context, collection string, queries []vector.Query) (map[string][]float32, error) {
	var ids []string
	for _, q := range queries {
		if q.ByID != "" {
			ids = append(ids, q.ByID)
		}
	}
	values := make(map[string][]float32)
	if ids == nil {
		return values, nil
	}
	records, err := d.Get(ctx, collection, ids, true)
	for _, r := range records {
		values[r.ID] = r.Values
	}
	return values, err
}

func vectorRequest(collection string, q vector.Query, maxTotalHits int) (object, error) {
	condition, err := compile(q.Filter, metadataAttribute)
	if err := cmp.Or(err, checkMetric(q.Metric)); err != nil {
		return nil, err
	}
	limit := q.TopK
	if q.ByID != "" {
		limit++
	}
	if limit > maxTotalHits {
		return nil, status.Errorf(codes.InvalidArgument, "the query needs %d hits, but the index has a pagination.maxTotalHits of %d: raise that in Meilisearch, or lower topK",
			limit, maxTotalHits)
	}
	attributes := []string{idField, metadataField}
	if q.WithPayload {
		attributes = append(attributes, payloadField)
	}
	if q.WithValues {
		attributes = append(attributes, "_vectors")
	}
	request := object{
		"indexUid": collection, "vector": q.Values, "hybrid": object{"embedder": embedder, "semanticRatio": 1}, "limit": limit,
		"attributesToRetrieve": attributes, "retrieveVectors": q.WithValues, "showRankingScore": true,
	}
	if condition != "" {
		request["filter"] = condition
	}
	return request, nil
}
