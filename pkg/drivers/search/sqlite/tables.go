package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

// tables implements sqlsearch.Tables. A list is passed to a statement as a JSON array.
type tables struct {
	tx    *sql.Tx
	names *strings.Replacer
	info  sqlsearch.Info
}

func tablesOf(tx *sql.Tx, n int64, info sqlsearch.Info) tables {
	names := strings.NewReplacer("{n}", fmt.Sprint(n), "{documents}", fmt.Sprint("search_documents_", n), "{words}", fmt.Sprint("search_words_", n))
	return tables{tx: tx, names: names, info: info}
}

// sql puts the number of the index and the names of its tables into a statement.
func (t tables) sql(statement string) string { return t.names.Replace(statement) }

func (t tables) exec(ctx context.Context, statement string, args ...any) error {
	_, err := t.tx.ExecContext(ctx, t.sql(statement), args...)
	return err
}

func (t tables) each(ctx context.Context, do sqlsearch.Each, query string, args ...any) error {
	rows, err := t.tx.QueryContext(ctx, t.sql(query), args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := do(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// execAll runs one statement with each list of arguments.
func (t tables) execAll(ctx context.Context, statement string, rows [][]any) error {
	prepared, err := t.tx.PrepareContext(ctx, t.sql(statement))
	if err != nil {
		return err
	}
	defer prepared.Close()
	for _, args := range rows {
		if _, err := prepared.ExecContext(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

func (t tables) Info() sqlsearch.Info { return t.info }

func (t tables) Rename(ctx context.Context, name string) error {
	return t.exec(ctx, "UPDATE search_indexes SET name = ? WHERE n = {n}", name)
}

func (t tables) Drop(ctx context.Context) error {
	return t.exec(ctx, "DROP TABLE IF EXISTS {words}; DROP TABLE {documents}; DELETE FROM search_indexes WHERE n = {n}")
}

func (t tables) hasLegacyTokens() bool { return t.info.Version == sqlsearch.LegacyVersion }

// Put refuses no document.
func (t tables) Put(ctx context.Context, documents []search.Document) (failed map[string]error, _ error) {
	ids := make([]string, len(documents))
	rows := make([][]any, len(documents))
	for i, d := range documents {
		ids[i] = d.ID
		rows[i] = []any{d.ID, filter.JSON(d.Fields), filter.JSON(d.Metadata), d.Content}
	}
	if err := t.Delete(ctx, ids, nil); err != nil {
		return failed, err
	}
	err := t.execAll(ctx, "INSERT INTO {documents} (id, fields, metadata, content) VALUES (?, jsonb(?), ?, ?)", rows)
	if err != nil || !t.hasLegacyTokens() {
		return failed, err
	}
	// A statement of another table can make FTS5 write its pending words, so it gets all of them at the end.
	var last int
	if err := t.tx.QueryRowContext(ctx, "SELECT last_insert_rowid()").Scan(&last); err != nil {
		return failed, err
	}
	for i, d := range documents {
		var tokens []byte
		sqlsearch.LegacyTokens(d.Fields, func(token string) { tokens = append(append(tokens, token...), ' ') })
		rows[i] = []any{last - len(documents) + 1 + i, string(tokens)}
	}
	return failed, t.execAll(ctx, "INSERT INTO {words} (rowid, tokens) VALUES (?, ?)", rows)
}

// withIDs selects the documents whose IDs are in a list.
const withIDs = " FROM {documents} WHERE id IN (SELECT value FROM json_each(?1))"

// Delete needs no filter, because nobody else writes during the transaction.
func (t tables) Delete(ctx context.Context, ids []string, _ *filter.Expr) error {
	statement := "DELETE" + withIDs
	if t.hasLegacyTokens() {
		statement = "DELETE FROM {words} WHERE rowid IN (SELECT n" + withIDs + "); " + statement
	}
	return t.exec(ctx, statement, filter.JSON(ids))
}

func (t tables) Get(ctx context.Context, ids []string, do sqlsearch.Each) error {
	return t.each(ctx, do, "SELECT id, content, metadata"+withIDs, filter.JSON(ids))
}

// rowOf reads a cursor, which is the number of a row.
func rowOf(cursor string) (int64, error) {
	n, err := strconv.ParseInt("0"+cursor, 10, 64)
	if err != nil {
		return 0, retrieval.ErrCursor
	}
	return n, nil
}

// List needs no limit of bytes, because SQLite reads only the rows that do asks for.
func (t tables) List(ctx context.Context, cursor string, limit, _ int, do sqlsearch.Each) error {
	after, err := rowOf(cursor)
	if err != nil {
		return err
	}
	return t.each(ctx, do, "SELECT id, content, metadata, n FROM {documents} WHERE n > ? ORDER BY n LIMIT ?", after, limit)
}
