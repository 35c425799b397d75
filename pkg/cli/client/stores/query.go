package stores

import (
	"context"
	"encoding/json"
	"net/http"
)

// Query asks for the best items of an index or a collection.
type Query struct {
	// Filter is a JSON object, or nil.
	Filter json.RawMessage
	// Limit is the most hits to return, up to MaxPage; 0 means the sidecar's default.
	Limit int

	// Text has the words to find in an index. Without it, all documents match.
	Text string
	// Highlight names the fields for Hit.Highlights.
	Highlight []string
	// Token is the continuation token from the previous Result, or "" for the first page.
	Token string

	// Values is the vector to compare a collection's records with. ByID names a record whose vector takes its place.
	Values []float32
	ByID   string
}

// Result has the hits of a query, best first.
type Result struct {
	Hits []Hit
	// Total counts the documents of all pages, or is 0 if the store does not. Unless Exact is set, it is an estimate
	// or a lower bound.
	Total int64
	Exact bool
	// Token leads to the next page of documents. It is "" on the last one.
	Token string
	// Metric names the distance metric by which records were scored.
	Metric string
}

// Hit is a whole document, or a record without its values.
type Hit struct {
	Item
	Score float64
	// Highlights has the text of fields with <em> around the matches. Not every store escapes the rest as HTML.
	Highlights map[string]string
}

// Query searches an index, or finds the nearest records of a collection.
func (s Store) Query(ctx context.Context, collection string, q Query) (Result, error) {
	type vector struct {
		Values []float32 `json:"values,omitempty"`
	}
	in := struct {
		Filter    json.RawMessage `json:"filter,omitempty"`
		TopK      int             `json:"topK,omitempty"`
		Text      string          `json:"text,omitempty"`
		Highlight []string        `json:"highlightFields,omitempty"`
		Token     string          `json:"continuationToken,omitempty"`
		Content   bool            `json:"includeContent,omitempty"`
		Vector    vector          `json:"vector,omitzero"`
		ByID      string          `json:"byId,omitempty"`
		Payload   bool            `json:"includePayload,omitempty"`
	}{q.Filter, q.Limit, q.Text, q.Highlight, q.Token, s.Kind == Search, vector{q.Values}, q.ByID, s.Kind == Vector}
	var out struct {
		Hits []struct {
			Document   Item
			Score      float64
			Highlights map[string]string
		}
		Matches []struct {
			Record Item
			Score  float64
		}
		TotalHits                                    int64 `json:",string"`
		TotalHitsRelation, ContinuationToken, Metric string
	}
	err := s.call(ctx, http.MethodPost, s.collectionPath(collection, "query"), map[string]any{"query": in}, &out)
	result := Result{Total: out.TotalHits, Exact: out.TotalHitsRelation == "TOTAL_HITS_RELATION_EXACT", Token: out.ContinuationToken, Metric: out.Metric}
	for _, hit := range out.Hits {
		result.Hits = append(result.Hits, Hit{hit.Document, hit.Score, hit.Highlights})
	}
	for _, match := range out.Matches {
		result.Hits = append(result.Hits, Hit{Item: match.Record, Score: match.Score})
	}
	return result, err
}
