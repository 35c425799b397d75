package cosmosdb

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
)

// maxPage is the most documents that one request asks for.
const maxPage = 1000

// end is the cursor after the last page of the service.
const end = "end"

// Find implements jsonquery.Finder. The service rounds numbers, and orders by several fields only with an index for
// just these. So it selects and orders roughly, and the sidecar does the rest.
func (s *store) Find(ctx context.Context, q *jsonquery.Query) (results []jsonquery.Result, err error) {
	wanted := 0 // all
	if q.Limit > 0 {
		wanted = q.Skip + min(q.Limit, 1<<30)
	}
	if len(q.Sort) == 0 {
		results, err = s.findUnsorted(ctx, q, wanted)
	} else {
		results, err = s.findSorted(ctx, q, wanted, true)
		if status(err) == http.StatusBadRequest { // its gateway cannot order across partitions, and no order works without an index
			results, err = s.findSorted(ctx, q, wanted, false)
		}
	}
	return results[min(q.Skip, len(results)):], err
}

// findUnsorted returns results in the service's own order, which only its continuation token can resume.
func (s *store) findUnsorted(ctx context.Context, q *jsonquery.Query, wanted int) (results []jsonquery.Result, err error) {
	cursor, selection := "", selectAll(q)
	if q.After != nil {
		cursor = q.After.Cursor
	}
	for cursor != end && (wanted == 0 || len(results) < wanted) {
		var page []jsonquery.Result
		if page, cursor, err = s.readPage(ctx, q, selection, cursor, wanted-len(results)); err != nil {
			return nil, err
		}
		results = append(results, page...)
	}
	if len(results) > 0 {
		results[len(results)-1].Cursor = cursor
	}
	return results, nil
}

// findSorted reads three groups, by the type of the first field. ORDER BY is reliable only for scalars, and can leave
// out the values that lack the field. In each of the other groups, all values tie.
func (s *store) findSorted(ctx context.Context, q *jsonquery.Query, wanted int, ordered bool) (results []jsonquery.Result, err error) {
	groups := []*statement{selectNulls(q), selectScalars(q, ordered), selectOthers(q)}
	if q.After != nil {
		rank := jsonquery.RankOf(q.After.Sorted[0])
		current := map[jsonquery.Rank]int{jsonquery.RankBool: 1, jsonquery.RankNumber: 1, jsonquery.RankString: 1, jsonquery.RankOther: 2}[rank]
		if q.Sort[0].Descending {
			groups = groups[:current+1]
		} else {
			groups = groups[current:]
		}
	}
	if q.Sort[0].Descending {
		slices.Reverse(groups)
	}
	for _, group := range groups {
		first, err := s.findFirst(ctx, q, group, max(wanted-len(results), 0))
		if err != nil {
			return nil, err
		}
		results = append(results, first...)
		if wanted > 0 && len(results) >= wanted {
			break
		}
	}
	return results, nil
}

// findFirst keeps the first results of all that it reads. If the service orders them by the first field, it can stop early.
func (s *store) findFirst(ctx context.Context, q *jsonquery.Query, selection *statement, wanted int) (results []jsonquery.Result, err error) {
	size := maxPage
	if selection.ordered && wanted > 0 {
		size = wanted + 2 // with the last result of the page before, and one that shows the end of a tie
	}
	for cursor := ""; cursor != end; size = min(2*size, maxPage) {
		var page []jsonquery.Result
		if page, cursor, err = s.readPage(ctx, q, selection, cursor, size); err != nil {
			return nil, err
		}
		for _, r := range page {
			if q.After == nil || q.ComparePositions(r.Position(), *q.After) > 0 {
				results = append(results, r)
			}
		}
		if wanted == 0 || len(results) <= wanted {
			continue
		}
		results = sorted(q, results)[:wanted]
		if selection.ordered && !roughlyEqual(page[len(page)-1].Sorted[0], results[wanted-1].Sorted[0]) {
			break
		}
	}
	return sorted(q, results), nil
}

func sorted(q *jsonquery.Query, results []jsonquery.Result) []jsonquery.Result {
	slices.SortFunc(results, func(a, b jsonquery.Result) int { return q.ComparePositions(a.Position(), b.Position()) })
	return results
}

// roughlyEqual reports whether the service may return two values in any order.
func roughlyEqual(a, b any) bool {
	x, isNumber := a.(json.Number)
	y, bothAre := b.(json.Number)
	if isNumber && bothAre {
		return rounded(x) == rounded(y)
	}
	return jsonquery.Compare(a, b) == 0
}

func rounded(n json.Number) float64 {
	f, _ := n.Float64() // numbers beyond its range are neither stored as such nor allowed in a query
	return f
}

// readPage reads up to size documents, or maxPage if size is below 1. It returns those that match, and the next cursor.
func (s *store) readPage(ctx context.Context, q *jsonquery.Query, selection *statement, cursor string, size int) ([]jsonquery.Result, string, error) {
	partition := everyPartition()
	if _, named := q.Metadata["partitionKey"]; named {
		key, err := partitionOf("", q.Metadata)
		if err != nil {
			return nil, "", err
		}
		partition = azcosmos.NewPartitionKeyString(key)
	}
	options := &azcosmos.QueryOptions{QueryParameters: selection.parameters, PageSizeHint: maxPage}
	if size > 0 {
		options.PageSizeHint = int32(min(size, maxPage))
	}
	if cursor != "" {
		options.ContinuationToken = &cursor
	}
	page, err := s.container.NewQueryItemsPager(selection.text, partition, options).NextPage(ctx)
	if err != nil {
		return nil, "", err
	}
	var results []jsonquery.Result
	for _, item := range page.Items {
		var d document
		if err := json.Unmarshal(item, &d); err != nil {
			return nil, "", err
		}
		r := jsonquery.Result{QueryItem: state.QueryItem{Key: d.Key, ETag: &d.ETag}}
		if r.Data, err = d.data(); err != nil {
			r.Error = err.Error()
		}
		visible := r.Data
		if d.IsBinary || d.IsText {
			visible = nil
		}
		if q.Owns(d.Key) && !s.isExpired(&d) && q.Filter.Matches(jsonquery.Decode(visible)) {
			r.Sorted = q.SortedBy(visible)
			results = append(results, r)
		}
	}
	if page.ContinuationToken == nil || *page.ContinuationToken == "" {
		return results, end, nil
	}
	return results, *page.ContinuationToken, nil
}
