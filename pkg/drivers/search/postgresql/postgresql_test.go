package postgresql_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/postgresql"
	"github.com/hyperdapr/dapr/pkg/drivers/search/searchtest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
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
	searchtest.RunListing(t, d)

	other, err := open("public.two_")
	require.NoError(t, err)
	require.NoError(t, other.CreateIndex(ctx, "model", nil), "another prefix has other indexes")

	conn, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer conn.Close(ctx)
	searchtest.RunRevision(t, other, func(change func(string) string) {
		const next = "SELECT index_n, page, data FROM two_pages WHERE (index_n, page) > ($1, $2) ORDER BY 1, 2 LIMIT 1"
		var data []byte
		for index, page := 0, 0; conn.QueryRow(ctx, next, index, page).Scan(&index, &page, &data) == nil; {
			older{conn}.Exec(t, "UPDATE two_pages SET data = $3 WHERE index_n = $1 AND page = $2", index, page, []byte(change(string(data))))
		}
	})
	_, err = conn.Exec(ctx, "ANALYZE") // with statistics, the planner chooses joins that reorder rows
	require.NoError(t, err)
	var same []search.Document
	for i := range 20 {
		same = append(same, search.Document{ID: fmt.Sprint(i), Content: []byte(`{"text":"same"}`), Fields: map[string]any{"text": "same"}})
	}
	_, err = d.Put(ctx, "text", same, retrieval.Write{})
	require.NoError(t, err)
	page, err := d.Search(ctx, "text", search.Query{Text: "same", Limit: 1})
	require.NoError(t, err)
	require.Equal(t, "0", page.Hits[0].ID, "equal scores are in the order of the writes")

	_, err = conn.Exec(ctx, "UPDATE one_formats SET version = 3")
	require.NoError(t, err)
	_, err = open("one_")
	require.ErrorContains(t, err, "have version 3")
}

// older writes with the statements of a sidecar that knows only version 1, whose tokens are the folded words.
type older struct{ *pgx.Conn }

func (o older) Exec(t *testing.T, statement string, args ...any) {
	t.Helper()
	_, err := o.Conn.Exec(t.Context(), statement, args...)
	require.NoError(t, err)
}

func (o older) Create(t *testing.T, index string) {
	t.Helper()
	o.Exec(t, "INSERT INTO dapr_search_indexes (name, properties) VALUES ($1, 'null')", index)
}

func (o older) Drop(t *testing.T) {
	t.Helper()
	o.Exec(t, "DELETE FROM dapr_search_indexes")
}

func (o older) Write(t *testing.T, words map[string]string) {
	t.Helper()
	list, err := json.Marshal(words)
	require.NoError(t, err)
	o.Exec(t, "DELETE FROM dapr_search_documents WHERE id IN (SELECT key FROM json_each_text($1::text::json) WHERE value = '')", string(list))
	o.Exec(t, `INSERT INTO dapr_search_documents SELECT n, key, jsonb_build_object('text', value), 'null', json_build_object('text', value)::text::bytea, (value || ':1')::tsvector
		FROM dapr_search_indexes, json_each_text($1::text::json) WHERE value <> ''
		ON CONFLICT (index_n, id) DO UPDATE SET fields = excluded.fields, content = excluded.content, tokens = excluded.tokens`, string(list))
}

func (o older) Count(t *testing.T, word string) (count int) {
	t.Helper()
	require.NoError(t, o.QueryRow(t.Context(), "SELECT count(*) FROM dapr_search_documents WHERE tokens @@ $1::text::tsquery", word).Scan(&count))
	return count
}

func (o older) Rows(t *testing.T) (count int) {
	t.Helper()
	require.NoError(t, o.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM dapr_search_indexes) + (SELECT count(*) FROM dapr_search_documents) +
		(SELECT count(*) FROM dapr_search_pages)`).Scan(&count))
	return count
}

func TestTablesOfAnOlderSidecar(t *testing.T) {
	ctx, url := t.Context(), servers.Postgres(t)
	conn, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer conn.Close(ctx)
	o := older{conn}
	o.Exec(t, `CREATE TABLE dapr_search_formats (name text PRIMARY KEY, version integer NOT NULL);
		INSERT INTO dapr_search_formats VALUES ('search', 1);
		CREATE TABLE dapr_search_indexes (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE, properties json NOT NULL);
		CREATE TABLE dapr_search_documents (
			index_n bigint REFERENCES dapr_search_indexes ON DELETE CASCADE, id text COLLATE "C", PRIMARY KEY (index_n, id),
			fields jsonb NOT NULL, metadata text NOT NULL, content bytea NOT NULL, tokens tsvector NOT NULL);
		CREATE INDEX ON dapr_search_documents USING gin (tokens);
		CREATE ROLE search_app; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO search_app`)
	var log strings.Builder
	open := func(options string) search.Driver {
		d := postgresql.New(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))
		require.NoError(t, d.Init(ctx, metadata.Base{Properties: map[string]string{"connectionString": url + options}}))
		return d
	}
	var text strings.Builder
	for i := range 60000 {
		fmt.Fprint(&text, i, " ")
	}
	for round := range 3 { // the owner creates the new tables in the first, and the role may use them in the last, but not lock
		if round == 2 {
			o.Exec(t, "GRANT ALL ON ALL TABLES IN SCHEMA public TO search_app; REVOKE UPDATE ON dapr_search_indexes FROM search_app")
		}
		log.Reset()
		d := open("&role=search_app")
		require.Contains(t, log.String(), "as the owner")
		require.NoError(t, d.CreateIndex(ctx, "limited", nil))
		written, err := d.Put(ctx, "limited", []search.Document{
			{ID: "large", Content: []byte("{}"), Fields: map[string]any{"text": text.String()}},
			{ID: "small", Content: []byte(`{"text":"apples"}`), Fields: map[string]any{"text": "apples"}},
		}, retrieval.Write{})
		require.NoError(t, err)
		require.Len(t, written.Failed, 1)
		require.ErrorContains(t, written.Failed["large"], "split the document")
		owner := open("")
		for word, d := range map[string]search.Driver{"apples": d, "apple": owner} {
			page, err := d.Search(ctx, "limited", search.Query{Text: word, Limit: 9})
			require.NoError(t, err)
			require.Len(t, page.Hits, 1, "%s in round %d", word, round)
		}
		require.NoError(t, d.DeleteIndex(ctx, "limited"))
		require.NoError(t, d.Close())
		require.NoError(t, owner.Close())
	}
	searchtest.RunRebuild(t, o, func() search.Driver { return open("") })
}
