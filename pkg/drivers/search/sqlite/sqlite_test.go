package sqlite_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlite"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func open(t *testing.T, d search.Driver, file string) search.Driver {
	t.Helper()
	require.NoError(t, d.Init(t.Context(), metadata.Base{Properties: map[string]string{"connectionString": file, "matchingStrategy": "any"}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func TestSuite(t *testing.T) {
	for name, d := range map[string]search.Driver{"file": sqlite.New(telemetry.Discard()), "memory": sqlite.NewInMemory(telemetry.Discard())} {
		t.Run(name, func(t *testing.T) {
			open(t, d, filepath.Join(t.TempDir(), "a #1 100%", "search.db"))
			searchtest.Run(t, d)
			searchtest.RunOwn(t, d)
		})
	}
}

// older writes with the statements of a sidecar that knows only version 1, whose tokens are the folded words.
type older struct{ *sql.DB }

func (o older) Exec(t *testing.T, statement string, args ...any) {
	t.Helper()
	_, err := o.DB.Exec(statement, args...)
	require.NoError(t, err)
}

func (o older) Create(t *testing.T, index string) {
	t.Helper()
	o.Exec(t, `CREATE TABLE IF NOT EXISTS dapr_formats (name TEXT PRIMARY KEY, version INTEGER NOT NULL);
		INSERT OR IGNORE INTO dapr_formats VALUES ('search', 1);
		CREATE TABLE IF NOT EXISTS search_indexes (n INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, properties TEXT NOT NULL);
		INSERT INTO search_indexes VALUES (1, ?, 'null');
		CREATE TABLE search_documents_1 (n INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, fields BLOB NOT NULL, metadata TEXT NOT NULL, content BLOB NOT NULL);
		CREATE VIRTUAL TABLE search_words_1 USING fts5(tokens, tokenize = "ascii tokenchars '_'")`, index)
}

func (o older) Drop(t *testing.T) {
	t.Helper()
	o.Exec(t, "DROP TABLE search_words_1; DROP TABLE search_documents_1; DELETE FROM search_indexes")
}

func (o older) Write(t *testing.T, words map[string]string) {
	t.Helper()
	list, err := json.Marshal(words)
	require.NoError(t, err)
	o.Exec(t, `BEGIN IMMEDIATE;
		DELETE FROM search_words_1 WHERE rowid IN (SELECT n FROM search_documents_1 WHERE id IN (SELECT key FROM json_each(?1)));
		DELETE FROM search_documents_1 WHERE id IN (SELECT key FROM json_each(?1));
		INSERT INTO search_documents_1 (id, fields, metadata, content)
			SELECT key, jsonb_object('text', value), 'null', CAST(json_object('text', value) AS BLOB) FROM json_each(?1) WHERE value <> '';
		INSERT INTO search_words_1 (rowid, tokens) SELECT n, value FROM json_each(?1) JOIN search_documents_1 d ON d.id = key;
		COMMIT`, string(list))
}

func (o older) Count(t *testing.T, word string) (count int) {
	t.Helper()
	require.NoError(t, o.QueryRow("SELECT count(*) FROM search_words_1(?) w JOIN search_documents_1 ON n = w.rowid", word).Scan(&count))
	return count
}

func (o older) Rows(t *testing.T) (count int) {
	t.Helper()
	require.NoError(t, o.QueryRow(`SELECT (SELECT count(*) FROM search_indexes) + (SELECT count(*) FROM search_pages) + (SELECT count(*) FROM search_slots) +
		(SELECT count(*) FROM sqlite_schema WHERE name LIKE 'search_documents_%')`).Scan(&count))
	return count
}

func TestRebuildBesideAnOlderSidecar(t *testing.T) {
	file := filepath.Join(t.TempDir(), "search.db")
	db, err := sql.Open("sqlite", file+"?_pragma=journal_mode(WAL)&_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	searchtest.RunRebuild(t, older{db}, func() search.Driver {
		d := sqlite.New(telemetry.Discard())
		require.NoError(t, d.Init(t.Context(), metadata.Base{Properties: map[string]string{"connectionString": file}}))
		return d
	})
}

func TestRevision(t *testing.T) {
	file := filepath.Join(t.TempDir(), "search.db")
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	searchtest.RunRevision(t, open(t, sqlite.New(telemetry.Discard()), file), func(change func(string) string) {
		var data string
		for page := -1; db.QueryRow("SELECT page, data FROM search_pages WHERE page > ? ORDER BY page", page).Scan(&page, &data) == nil; {
			older{db}.Exec(t, "UPDATE search_pages SET data = ? WHERE page = ?", []byte(change(data)), page)
		}
	})
}

func TestInMemoryBehavesAsDaprs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, d := t.Context(), sqlite.NewInMemory(telemetry.Discard())
		require.ErrorContains(t, d.Init(ctx, metadata.Base{Properties: map[string]string{"matchingStrategy": "last"}}), "all or any")
		require.NoError(t, d.Init(ctx, metadata.Base{Properties: map[string]string{"indexingDelay": "2s"}}))
		defer d.Close()
		put := func(text string, w retrieval.Write) bool {
			written, err := d.Put(ctx, "a", []search.Document{{ID: text, Content: []byte(`{"t":"` + text + `"}`), Fields: map[string]any{"t": text}}}, w)
			require.NoError(t, err)
			return written.Queued
		}
		count := func(text string) int {
			page, err := d.Search(ctx, "a", search.Query{Text: text, Limit: 9})
			require.NoError(t, err)
			return len(page.Hits)
		}
		require.NoError(t, d.CreateIndex(ctx, "a", nil))
		require.True(t, put("red socks", retrieval.Write{}))
		require.NoError(t, d.DeleteIndex(ctx, "a"))
		require.NoError(t, d.CreateIndex(ctx, "a", nil))
		require.True(t, put("red hat", retrieval.Write{}))
		require.Zero(t, count("red"))
		require.False(t, put("red shoes", retrieval.Write{Wait: time.Minute}))
		require.Equal(t, 2, count("red"), "the deleted index has taken its queued write along")
		require.Equal(t, 1, count("red shoes"))
		require.Equal(t, 1, count("red sheos"))
		require.Zero(t, count("red boots"))
		put("red iPhone 14 of 5551234567", retrieval.Write{Wait: time.Minute})
		require.Equal(t, 1, count("iphone14, red, 555-123-4567"), "a code stands for its words")
		require.Zero(t, count("iphone 14 boots"), "but does not count them twice")
		put("John Johnson", retrieval.Write{Wait: time.Minute})
		put("red Johnson", retrieval.Write{Wait: time.Minute})
		require.Equal(t, 1, count("red johns"), "a stem and a completion count as one word")
	})
}

func TestSidecarsShareANewFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "search.db")
	reader := open(t, sqlite.New(telemetry.Discard()), file)
	names, err := reader.ListIndexes(t.Context())
	require.NoError(t, err)
	require.Empty(t, names)
	require.NoFileExists(t, file)

	var writers sync.WaitGroup
	for i := range 4 {
		d := open(t, sqlite.New(telemetry.Discard()), file)
		writers.Go(func() {
			if err := d.CreateIndex(t.Context(), "a", nil); err != nil {
				assert.ErrorContains(t, err, "already exists")
			}
			for j := range 10 {
				_, err := d.Put(t.Context(), "a", []search.Document{{ID: fmt.Sprint(i, j), Content: []byte("{}"), Fields: map[string]any{}}}, retrieval.Write{})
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
	_, err = db.Exec("UPDATE dapr_formats SET version = 3")
	require.NoError(t, err)
	_, err = open(t, sqlite.New(telemetry.Discard()), file).ListIndexes(t.Context())
	require.ErrorContains(t, err, "have version 3")
}
