package search

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

func (s *store) search(ctx context.Context, in *proto119.SearchRequestAlpha1) (*proto119.SearchResponseAlpha1, error) {
	given := in.GetQuery()
	q, mistake := readQuery(given)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	returned, mistake := readPaths("query.return_fields", given.GetReturnFields(), maxReturnFields)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	if token := given.GetContinuationToken(); token != "" {
		number, matches := strings.CutPrefix(token, tokenPrefix(in))
		offset, err := strconv.ParseUint(number, 10, 30)
		if !matches || err != nil {
			return nil, s.invalid(mistakeIn("query.continuation_token", "it does not belong to this query: change nothing else between pages"))
		}
		q.Offset = int(offset)
	}
	page, err := outbound.Read(ctx, s.target, opSearch, Page.size, func(ctx context.Context) (Page, error) { return s.Search(ctx, in.GetIndex(), q) })
	if err != nil {
		return nil, retrieval.FromDriver(err)
	}
	out := &proto119.SearchResponseAlpha1{TotalHitsRelation: page.Relation}
	if page.Relation != proto119.TotalHitsRelation_TOTAL_HITS_RELATION_UNSPECIFIED {
		out.TotalHits = &page.Total
	}
	if page.More {
		out.ContinuationToken = new(tokenPrefix(in) + strconv.Itoa(q.Offset+len(page.Hits)))
	}
	for _, hit := range page.Hits {
		m := &proto119.SearchHit{Document: hit.message(given.GetIncludeContent()), Score: hit.Score, Highlights: hit.Highlights}
		if len(returned) > 0 {
			if m.Document.Content, err = project(hit.Content, returned); err != nil {
				return nil, retrieval.FromDriver(fmt.Errorf("the stored document %q: %w", hit.ID, err))
			}
		}
		out.Hits = append(out.Hits, m)
	}
	return out, nil
}

// mistakeIn returns a mistake whose message begins with its field.
func mistakeIn(field, format string, args ...any) *retrieval.Mistake {
	return retrieval.Mistakef(field, "%s: %s", field, fmt.Sprintf(format, args...))
}

func readQuery(given *proto119.SearchQuery) (q Query, m *retrieval.Mistake) {
	q = Query{Text: given.GetText(), Limit: int(cmp.Or(given.GetTopK(), defaultTopK))}
	if len(q.Text) > maxTextBytes {
		return q, mistakeIn("query.text", "it has %d bytes, and the limit is %d", len(q.Text), maxTextBytes)
	}
	if given.GetTopK() > maxTopK {
		return q, mistakeIn("query.top_k", "it is %d, and the limit is %d", given.GetTopK(), maxTopK)
	}
	if m := retrieval.CheckCount("query.sort", len(given.GetSort()), maxFields); m != nil {
		return q, m
	}
	if native := given.GetNative(); native != nil {
		q.Native = retrieval.Object(native)
		if err := retrieval.CheckObject(q.Native); err != nil {
			return q, mistakeIn("query.native", "%v", err)
		}
	}
	var err error
	if q.Filter, err = filter.Parse(retrieval.Object(given.GetFilter())); err != nil {
		return q, mistakeIn("query.filter", "%v", err)
	}
	for _, clause := range given.GetSort() {
		path, err := filter.ParsePath(clause.GetField())
		if err != nil {
			return q, mistakeIn("query.sort", "%v", err)
		}
		if _, known := proto119.SortOrder_name[int32(clause.GetOrder())]; !known {
			return q, mistakeIn("query.sort", "the order %d is unknown: use SORT_ORDER_ASC or SORT_ORDER_DESC", clause.GetOrder())
		}
		q.Sort = append(q.Sort, Sort{Path: path, Descending: clause.GetOrder() == proto119.SortOrder_SORT_ORDER_DESC})
	}
	if q.SearchFields, m = readPaths("query.search_fields", given.GetSearchFields(), maxFields); m != nil {
		return q, m
	}
	q.HighlightFields, m = readPaths("query.highlight_fields", given.GetHighlightFields(), maxFields)
	return q, m
}

func readPaths(field string, names []string, limit int) (paths [][]string, _ *retrieval.Mistake) {
	if m := retrieval.CheckCount(field, len(names), limit); m != nil {
		return nil, m
	}
	for _, name := range names {
		path, err := filter.ParsePath(name)
		if err != nil {
			return nil, mistakeIn(field, "%v", err)
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// tokenPrefix returns what a query's continuation tokens have before the offset: a version, and a hash of the query.
func tokenPrefix(in *proto119.SearchRequestAlpha1) string {
	query := new(proto119.SearchQuery)
	proto.Merge(query, in.GetQuery())
	query.ContinuationToken = nil
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(query) // it was decoded from a request
	sum := sha256.Sum256(append([]byte(in.GetIndex()+"\x00"), encoded...))
	return fmt.Sprintf("1.%x.", sum[:8])
}

// project returns an object with only the fields at the paths. Numbers keep all their digits.
func project(content []byte, paths [][]string) ([]byte, error) {
	fields, err := retrieval.DecodeContent(content)
	if err != nil {
		return nil, err
	}
	result, _ := prune(fields, paths)
	return json.Marshal(result)
}

// prune returns what the paths select in a value, and whether that is anything. The elements of an array keep their
// positions: an object without the fields becomes {}, and a scalar null.
func prune(value any, paths [][]string) (_ any, found bool) {
	if slices.ContainsFunc(paths, func(path []string) bool { return len(path) == 0 }) {
		return value, true
	}
	switch v := value.(type) {
	case map[string]any:
		below := make(map[string][][]string)
		for _, path := range paths {
			if _, exists := v[path[0]]; exists {
				below[path[0]] = append(below[path[0]], path[1:])
			}
		}
		object := make(map[string]any)
		for key, rest := range below {
			if child, selected := prune(v[key], rest); selected {
				object[key] = child
			}
		}
		return object, len(object) > 0
	case []any:
		elements := make([]any, len(v))
		for i, element := range v {
			child, selected := prune(element, paths)
			elements[i] = child
			found = found || selected
		}
		return elements, found
	}
	return nil, false
}

func (p Page) size() int { return outbound.Sum(Hit.size)(p.Hits) }
