// Package sqlsearch has what the search drivers for SQLite and PostgreSQL share.
package sqlsearch

import (
	"context"
	"encoding/json"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/fulltext"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

const (
	// MaxCounted is where the count of hits stops, so that a page need not visit every match.
	MaxCounted = 1000
	// maxWords limits the different words of a query.
	maxWords = 128
	// maxResultBytes limits the documents that one call reads.
	maxResultBytes = 64 << 20
)

// JSON encodes a value that was decoded from JSON or protobuf.
func JSON(value any) string {
	text, _ := json.Marshal(value) // the block has refused what JSON cannot express
	return string(text)
}

// Properties returns what an index stores of its settings. Every field can be filtered and sorted, so the two settings
// of Meilisearch that ask for that already hold.
func Properties(settings map[string]string) (string, error) {
	for name := range settings {
		if name != "filterableAttributes" && name != "sortableAttributes" {
			return "", status.Errorf(codes.InvalidArgument, "this search store has no index setting %.60q: remove it from metadata", name)
		}
	}
	return JSON(settings), nil
}

// Words returns the words of a query. all says that it has no text, so that every document matches.
func Words(q search.Query) (words []string, all bool, err error) {
	if q.Native != nil {
		return nil, false, status.Error(codes.InvalidArgument, "this search store has no native queries: use text and filter")
	}
	if words = fulltext.Words(q.Text); len(words) > maxWords {
		return nil, false, status.Errorf(codes.InvalidArgument, "the text has %d different words: the limit is %d", len(words), maxWords)
	}
	return words, strings.TrimSpace(q.Text) == "", nil
}

// Terms returns the alternatives that match a word, in quotes. prefix is what the database writes behind a prefix.
func Terms(word string, fields [][]string, quote, prefix string) []string {
	if len(fields) == 0 {
		return []string{quote + word + quote}
	}
	terms := make([]string, len(fields))
	for i, path := range fields {
		terms[i] = quote + fulltext.InField(word, path) + quote + prefix
	}
	return terms
}

// Reader reads the documents of one call. The zero value is ready for use.
type Reader struct{ bytes int }

// Scan reads a row with the columns id, content and metadata, and then those for more.
func (r *Reader) Scan(row interface{ Scan(...any) error }, more ...any) (d search.Document, err error) {
	var metadata []byte
	if err := row.Scan(append([]any{&d.ID, &d.Content, &metadata}, more...)...); err != nil {
		return d, err
	}
	if r.bytes += len(d.Content) + len(metadata); r.bytes > maxResultBytes {
		return d, status.Errorf(codes.OutOfRange, "the documents have more than %d MiB: ask for fewer at once", maxResultBytes>>20)
	}
	err = json.Unmarshal(metadata, &d.Metadata)
	return d, err
}

// Page makes a page of up to q.Limit+1 hits. It calls count, which stops at MaxCounted, only if the hits do not show
// the total.
func Page(q search.Query, hits []search.Hit, count func(*int) error) (search.Page, error) {
	page := search.Page{Hits: hits[:min(len(hits), q.Limit)], More: len(hits) > q.Limit, Relation: proto119.TotalHitsRelation_TOTAL_HITS_RELATION_EXACT}
	total := q.Offset + len(hits)
	if pastTheEnd := len(hits) == 0 && q.Offset > 0; page.More || pastTheEnd {
		seen := total
		if err := count(&total); err != nil {
			return search.Page{}, err
		}
		if total == MaxCounted {
			page.Relation = proto119.TotalHitsRelation_TOTAL_HITS_RELATION_LOWER_BOUND
		}
		if page.More {
			total = max(total, seen)
		}
	}
	page.Total = uint64(total)
	return page, nil
}

// DeleteMatching deletes one page of the documents that pass a filter.
func DeleteMatching(ctx context.Context, d search.Driver, index string, f *filter.Expr, w storeapi.Write) (search.Written, error) {
	page, err := d.Search(ctx, index, search.Query{Filter: f, Limit: MaxCounted})
	if err != nil || len(page.Hits) == 0 {
		return search.Written{}, err
	}
	ids := make([]string, len(page.Hits))
	for i, hit := range page.Hits {
		ids[i] = hit.ID
	}
	written, err := d.Delete(ctx, index, ids, w)
	written.More = page.More
	return written, err
}
