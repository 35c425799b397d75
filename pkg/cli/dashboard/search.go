package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

const (
	// maxHighlighted is the number of fields that the search API highlights in one query.
	maxHighlighted = 16
	// maxPathBytes and maxPathKeys are the limits of the search API for the path of a field.
	maxPathBytes, maxPathKeys = 256, 16
)

// fieldExcerpt is the text of a field around its matches.
type fieldExcerpt struct {
	Field     string
	Fragments []fragment
}

func loadIndex(ctx context.Context, r *request) (any, error) {
	return loadItems(ctx, r, stores.Search, func(l *itemList, store stores.Store) error {
		filter, err := r.filter()
		if err != nil {
			return err
		}
		q := stores.Query{Text: strings.TrimSpace(r.Get("q")), Filter: filter, Limit: hitsPerPage}
		if q.Text == "" && filter == nil {
			return l.list(ctx, r, store, "You can still search the documents, and the filter {} matches all.")
		}
		l.Command = r.storeCommand(store, "query", nonEmpty(l.Name, q.Text), "--filter", string(filter))
		return l.search(ctx, r, store, q)
	})
}

// search adds a page of hits. The API highlights only the fields that a query names, and an index has no schema, so a
// first query finds the fields. A token belongs to one query, so the links to later pages have the fields too.
func (l *itemList) search(ctx context.Context, r *request, store stores.Store, q stores.Query) error {
	page, _ := url.ParseQuery(r.Get("page")) // the sidecar rejects a damaged token
	q.Token, q.Highlight = page.Get("after"), page["field"]
	result, err := store.Query(ctx, l.Name, q)
	if err == nil && q.Token == "" && q.Text != "" && len(result.Hits) > 0 {
		q.Highlight = textFields(result.Hits)
		result, err = store.Query(ctx, l.Name, q)
	}
	if err != nil {
		return err
	}
	l.Result = &result
	if result.Token != "" {
		l.Next = url.Values{"after": {result.Token}, "field": q.Highlight}.Encode()
	}
	for _, hit := range result.Hits {
		row := rowOf(hit.Item)
		row.Score = hit.Score
		for _, field := range slices.Sorted(maps.Keys(hit.Highlights)) {
			if fragments := excerpt(hit.Highlights[field]); fragments != nil {
				row.Excerpts = append(row.Excerpts, fieldExcerpt{field, fragments})
			}
		}
		l.Rows = append(l.Rows, row)
	}
	return nil
}

// textFields returns the paths of the fields that have the most text in the hits.
func textFields(hits []stores.Hit) []string {
	sizes := make(map[string]int)
	var measure func(path string, value any)
	measure = func(path string, value any) {
		switch v := value.(type) {
		case string:
			sizes[path] += len(v)
		case float64:
			sizes[path]++
		case []any:
			for _, element := range v {
				measure(path, element)
			}
		case map[string]any:
			for key, child := range v {
				if below, ok := fieldPath(path, key); ok {
					measure(below, child)
				}
			}
		}
	}
	for _, hit := range hits {
		var content map[string]any
		_ = json.Unmarshal(hit.Content, &content) // anything but an object has no fields
		measure("", content)
	}
	paths := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(sizes[b]-sizes[a], strings.Compare(a, b)) })
	return paths[:min(len(paths), maxHighlighted)]
}

// fieldPath returns the path of a key of the object at parent. ok is false for one that would fail the whole query.
func fieldPath(parent, key string) (path string, ok bool) {
	if key == "" || strings.ContainsAny(key, ".\x00") {
		return "", false
	}
	path = strings.TrimPrefix(parent+"."+key, ".")
	return path, len(path) <= maxPathBytes && strings.Count(path, ".") < maxPathKeys
}
