package postgresql_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/postgresql"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestPostgreSQL(t *testing.T) {
	ctx, url := t.Context(), servers.Postgres(t)
	open := func(prefix string) (search.Driver, error) {
		d := postgresql.New(slog.New(slog.DiscardHandler))
		t.Cleanup(func() { d.Close() })
		return d, d.Init(ctx, metadata.Base{Properties: map[string]string{"connectionString": url, "tablePrefix": prefix}})
	}
	_, err := open(strings.Repeat("p", 41))
	require.ErrorContains(t, err, "at most 40 bytes")
	var starts sync.WaitGroup
	for range 3 {
		starts.Go(func() {
			_, err := open("one_")
			assert.NoError(t, err, "sidecars start together")
		})
	}
	starts.Wait()
	d, err := open("one_")
	require.NoError(t, err)
	searchtest.Run(t, d)
	searchtest.RunOwn(t, d)

	other, err := open("public.two_")
	require.NoError(t, err)
	require.NoError(t, other.CreateIndex(ctx, "model", nil), "another prefix has other indexes")
	var text strings.Builder
	for i := range 60000 {
		fmt.Fprint(&text, i, " ")
	}
	written, err := other.Put(ctx, "model", []search.Document{
		{ID: "large", Content: []byte("{}"), Fields: map[string]any{"text": text.String()}}, {ID: "small", Content: []byte("{}"), Fields: map[string]any{}},
	}, storeapi.Write{})
	require.NoError(t, err)
	require.Len(t, written.Failed, 1)
	require.ErrorContains(t, written.Failed["large"], "split the document")

	conn, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "UPDATE one_formats SET version = 2")
	require.NoError(t, err)
	_, err = open("one_")
	require.ErrorContains(t, err, "have version 2")
}
