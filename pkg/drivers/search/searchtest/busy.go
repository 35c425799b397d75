package searchtest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// writesBesideQueries keeps slow queries running until a write has ended. So that must not need a moment without one.
func writesBesideQueries(t *testing.T, d search.Driver) {
	const index, clients = "busy", 8
	require.NoError(t, d.CreateIndex(t.Context(), index, settings))
	var documents []search.Document
	for i := range 1500 {
		documents = append(documents, document(t, fmt.Sprint(i), object{"price": float64(i)}))
	}
	put(t, d, index, documents...)
	slow := &filter.Expr{Op: filter.Or}
	for i := range 100 {
		slow.Children = append(slow.Children, &filter.Expr{Op: filter.Less, Path: []string{"price"}, Values: []any{float64(-i)}})
	}

	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var ended atomic.Bool
	for range clients {
		running.Go(func() {
			for {
				_, err := d.Search(ctx, index, search.Query{Filter: slow, Limit: 1})
				if ctx.Err() != nil || !assert.NoError(t, err) {
					return
				}
				ended.Store(true)
			}
		})
	}
	eventually.True(t, ended.Load, "the queries run")
	_, err := d.Put(ctx, index, documents[:1], wait)
	require.NoError(t, err)
}
