package searchtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
)

const listedIndex = "listed"

// RunListing tests List and DeleteMatching of an initialized driver.
func RunListing(t *testing.T, d search.Driver) {
	const index, count = listedIndex, 30
	cheap, err := filter.Parse(object{"price": object{"$lt": 20.0}})
	require.NoError(t, err)
	_, _, err = d.List(t.Context(), index, "", 1)
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = d.DeleteMatching(t.Context(), index, cheap, wait)
	require.Equal(t, codes.NotFound, status.Code(err))

	require.NoError(t, d.CreateIndex(t.Context(), index, settings))
	require.Empty(t, listedIDs(t, d, 5, nil))
	var all []search.Document
	var ids []string
	for n := range count {
		ids = append(ids, fmt.Sprint(n%7, "-", n))
		all = append(all, document(t, ids[n], object{"price": float64(n)}))
	}
	put(t, d, index, all...)
	for _, limit := range []int{1, 7, count, count + 1} {
		require.ElementsMatch(t, ids, listedIDs(t, d, limit, nil), "pages of %d", limit)
	}
	require.ElementsMatch(t, ids, listedIDs(t, d, 4, func(page []string) {
		_, err := d.Delete(t.Context(), index, page, wait)
		require.NoError(t, err)
	}), "a job that deletes what it has seen must not skip documents")

	put(t, d, index, all...)
	for w, more := wait, true; more; {
		written, err := d.DeleteMatching(t.Context(), index, cheap, w)
		require.NoError(t, err)
		more, w.Resume = written.More, written.Resume
	}
	require.ElementsMatch(t, ids[20:], listedIDs(t, d, 4, nil))
	require.Len(t, find(t, d, index, search.Query{}), count-20)
	require.NoError(t, d.DeleteIndex(t.Context(), index))
}

// listedIDs returns the IDs of all pages. Unless after is nil, it gets those of each page that has some.
func listedIDs(t *testing.T, d search.Driver, limit int, after func(page []string)) (ids []string) {
	for cursor, first := "", true; first || cursor != ""; first = false {
		documents, next, err := d.List(t.Context(), listedIndex, cursor, limit)
		require.NoError(t, err)
		require.LessOrEqual(t, len(documents), limit)
		var page []string
		for _, found := range documents {
			require.Equal(t, "hidden "+found.ID, found.Metadata["note"])
			require.Contains(t, string(found.Content), `"price"`)
			page = append(page, found.ID)
		}
		if after != nil && page != nil {
			after(page)
		}
		ids, cursor = append(ids, page...), next
	}
	return ids
}
