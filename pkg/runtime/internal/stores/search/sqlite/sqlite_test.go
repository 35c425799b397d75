package sqlite_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/sqlite"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

func open(t *testing.T, d search.Driver, file string) search.Driver {
	t.Helper()
	require.NoError(t, d.Init(t.Context(), metadata.Base{Properties: map[string]string{"connectionString": file}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func TestSuite(t *testing.T) {
	for name, d := range map[string]search.Driver{"file": sqlite.New(nil), "memory": sqlite.NewInMemory(nil)} {
		t.Run(name, func(t *testing.T) {
			open(t, d, filepath.Join(t.TempDir(), "a #1 100%", "search.db"))
			searchtest.Run(t, d)
			searchtest.RunOwn(t, d)
		})
	}
}

func TestSidecarsShareANewFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "search.db")
	reader := open(t, sqlite.New(nil), file)
	names, err := reader.ListIndexes(t.Context())
	require.NoError(t, err)
	require.Empty(t, names)
	require.NoFileExists(t, file)

	var writers sync.WaitGroup
	for i := range 4 {
		d := open(t, sqlite.New(nil), file)
		writers.Go(func() {
			if err := d.CreateIndex(t.Context(), "a", nil); err != nil {
				assert.ErrorContains(t, err, "already exists")
			}
			for j := range 10 {
				_, err := d.Put(t.Context(), "a", []search.Document{{ID: fmt.Sprint(i, j), Content: []byte("{}"), Fields: map[string]any{}}}, storeapi.Write{})
				assert.NoError(t, err)
			}
		})
	}
	writers.Wait()
	index, err := reader.GetIndex(t.Context(), "a")
	require.NoError(t, err)
	require.EqualValues(t, 40, index.Documents)

	db, err := sql.Open("sqlite", file)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec("UPDATE dapr_formats SET version = 2")
	require.NoError(t, err)
	_, err = open(t, sqlite.New(nil), file).ListIndexes(t.Context())
	require.ErrorContains(t, err, "have version 2")
}
