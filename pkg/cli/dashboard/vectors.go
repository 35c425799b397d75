package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

func loadCollection(ctx context.Context, r *request) (any, error) {
	return loadItems(ctx, r, stores.Vector, func(l *itemList, store stores.Store) error {
		filter, err := r.filter()
		if err != nil {
			return err
		}
		q := stores.Query{ByID: r.Get("near"), Filter: filter, Limit: hitsPerPage}
		pasted := strings.TrimSpace(r.Get("vector"))
		switch {
		case q.ByID == "" && pasted == "" && filter == nil:
			return l.list(ctx, r, store, "You can still find the neighbors of a record or a vector.")
		case (q.ByID == "") == (pasted == ""):
			return &notice{Icon: "alert", Title: "Enter either a record ID or a vector", Text: "A query finds the records that are nearest to it, among those that pass the filter."}
		case pasted == "":
			l.Command = r.storeCommand(store, "query", []string{l.Name}, "--id", q.ByID, "--filter", string(filter))
		default:
			if q.Values, err = parseVector(pasted); err != nil {
				return &notice{Icon: "alert", Title: "Invalid vector", Text: "A vector is a list of numbers, such as [0.1, -0.2, 0.3], but " + err.Error() + "."}
			}
			if values, err := json.Marshal(q.Values); err == nil && len(values) <= previewLength { // a longer command would fill the page
				l.Command = r.storeCommand(store, "query", []string{l.Name, string(values)}, "--filter", string(filter))
			}
		}
		result, err := store.Query(ctx, l.Name, q)
		l.Result = &result
		for _, hit := range result.Hits {
			row := rowOf(hit.Item)
			row.Score = hit.Score
			l.Rows = append(l.Rows, row)
		}
		return err
	})
}

// parseVector reads numbers as JSON, Python, NumPy and pgvector print them: between optional brackets, and separated by
// commas or white space.
func parseVector(text string) ([]float32, error) {
	words := strings.FieldsFunc(strings.Trim(text, "[]() "), func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	if len(words) == 0 {
		return nil, fmt.Errorf("%.40q has none", text)
	}
	values := make([]float32, len(words))
	for i, word := range words {
		value, err := strconv.ParseFloat(word, 32)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return nil, fmt.Errorf("value %d is %.40q", i+1, word)
		}
		values[i] = float32(value)
	}
	return values, nil
}
