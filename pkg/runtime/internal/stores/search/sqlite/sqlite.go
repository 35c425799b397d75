// Package sqlite is the search driver for SQLite's FTS5, in a file or in memory.
package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/fulltext"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/sqlsearch"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

var format = sqlitefile.Format{
	Name: "search", Version: 1,
	Schema: "CREATE TABLE search_indexes (n INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, properties TEXT NOT NULL)",
}

type store struct {
	inMemory bool
	file     *sqlitefile.File
}

// New returns the driver of search.sqlite.
func New(*slog.Logger) search.Driver { return new(store) }

// NewInMemory returns the driver of search.in-memory.
func NewInMemory(*slog.Logger) search.Driver { return &store{inMemory: true} }

// GetComponentMetadata returns the names of the settings. The sidecar itself applies the timeout.
func (s *store) GetComponentMetadata() metadata.MetadataMap {
	if s.inMemory {
		return metadata.MetadataMap{"timeout": {}}
	}
	return metadata.MetadataMap{"connectionString": {}, "timeout": {}}
}

// Init implements search.Driver. It does not touch the file.
func (s *store) Init(ctx context.Context, base metadata.Base) (err error) {
	if s.inMemory {
		s.file, err = sqlitefile.InMemory(format)
		return err
	}
	path, _ := base.GetProperty("connectionString")
	s.file, err = sqlitefile.New(ctx, path, format)
	return err
}

// Close implements search.Driver.
func (s *store) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// tables are those of one index, in a transaction. Each index has its own, so that the frequency of a word in one
// does not change the scores in another.
type tables struct {
	*sql.Tx
	names      *strings.Replacer
	properties []byte
}

func tablesOf(tx *sql.Tx, n int64) tables {
	return tables{Tx: tx, names: strings.NewReplacer("{documents}", fmt.Sprint("search_documents_", n), "{words}", fmt.Sprint("search_words_", n))}
}

// sql puts the names of the tables into a statement.
func (t tables) sql(statement string) string { return t.names.Replace(statement) }

// within calls do with the tables of an index. transact is the file's Read or Update.
func within(ctx context.Context, transact func(context.Context, func(*sql.Tx) error) error, index string, do func(tables) error) error {
	err := transact(ctx, func(tx *sql.Tx) error {
		var n int64
		var properties []byte
		err := tx.QueryRowContext(ctx, "SELECT n, properties FROM search_indexes WHERE name = ?", index).Scan(&n, &properties)
		if errors.Is(err, sql.ErrNoRows) {
			return search.ErrNoIndex(index)
		}
		if err != nil {
			return err
		}
		t := tablesOf(tx, n)
		t.properties = properties
		return do(t)
	})
	if errors.Is(err, sqlitefile.ErrNoFile) {
		return search.ErrNoIndex(index)
	}
	return err
}

// each calls do for each row of a query.
func (t tables) each(ctx context.Context, query string, args []any, do func(*sql.Rows) error) error {
	rows, err := t.QueryContext(ctx, t.sql(query), args...)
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

// CreateIndex implements search.Driver.
func (s *store) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	properties, err := sqlsearch.Properties(settings)
	if err != nil {
		return err
	}
	return s.file.Write(ctx, func(tx *sql.Tx) error {
		var n int64
		err := tx.QueryRowContext(ctx, "INSERT INTO search_indexes (name, properties) VALUES (?, ?) ON CONFLICT DO NOTHING RETURNING n", index, properties).Scan(&n)
		if errors.Is(err, sql.ErrNoRows) {
			return search.ErrIndexExists(index)
		}
		if err != nil {
			return err
		}
		// FTS5 keeps the tokens, which it needs to correct its statistics when a document is replaced.
		_, err = tx.ExecContext(ctx, tablesOf(tx, n).sql(`
			CREATE TABLE {documents} (n INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, fields BLOB NOT NULL, metadata TEXT NOT NULL, content BLOB NOT NULL);
			CREATE VIRTUAL TABLE {words} USING fts5(tokens, tokenize = "ascii tokenchars '_'")`))
		return err
	})
}

// GetIndex implements search.Driver.
func (s *store) GetIndex(ctx context.Context, index string) (info search.Index, err error) {
	err = within(ctx, s.file.Read, index, func(t tables) error {
		if err := json.Unmarshal(t.properties, &info.Properties); err != nil {
			return err
		}
		return t.QueryRowContext(ctx, t.sql("SELECT count(*) FROM {documents}")).Scan(&info.Documents)
	})
	return info, err
}

// ListIndexes implements search.Driver.
func (s *store) ListIndexes(ctx context.Context) (names []string, err error) {
	err = s.file.Read(ctx, func(tx *sql.Tx) error {
		var list []byte
		if err := tx.QueryRowContext(ctx, "SELECT json_group_array(name) FROM search_indexes").Scan(&list); err != nil {
			return err
		}
		return json.Unmarshal(list, &names)
	})
	if errors.Is(err, sqlitefile.ErrNoFile) {
		return nil, nil
	}
	return names, err
}

// DeleteIndex implements search.Driver.
func (s *store) DeleteIndex(ctx context.Context, index string) error {
	return within(ctx, s.file.Update, index, func(t tables) error {
		_, err := t.ExecContext(ctx, t.sql("DROP TABLE {words}; DROP TABLE {documents}; DELETE FROM search_indexes WHERE name = ?"), index)
		return err
	})
}

// Put implements search.Driver. It writes all documents or none.
func (s *store) Put(ctx context.Context, index string, documents []search.Document, _ storeapi.Write) (search.Written, error) {
	ids := make([]string, len(documents))
	for i, d := range documents {
		ids[i] = d.ID
	}
	return search.Written{}, within(ctx, s.file.Update, index, func(t tables) error {
		if err := t.delete(ctx, ids); err != nil {
			return err
		}
		addDocument, err := t.PrepareContext(ctx, t.sql("INSERT INTO {documents} (id, fields, metadata, content) VALUES (?, jsonb(?), ?, ?)"))
		if err != nil {
			return err
		}
		defer addDocument.Close()
		addWords, err := t.PrepareContext(ctx, t.sql("INSERT INTO {words} (rowid, tokens) VALUES (?, ?)"))
		if err != nil {
			return err
		}
		defer addWords.Close()
		// A statement of another table can make FTS5 write its pending words, so the two loops are apart.
		rows := make([]int64, len(documents))
		for i, d := range documents {
			result, err := addDocument.ExecContext(ctx, d.ID, sqlsearch.JSON(d.Fields), sqlsearch.JSON(d.Metadata), d.Content)
			if err == nil {
				rows[i], err = result.LastInsertId()
			}
			if err != nil {
				return err
			}
		}
		for i, d := range documents {
			var tokens []byte
			fulltext.Tokens(d.Fields, func(token string) { tokens = append(append(tokens, token...), ' ') })
			if _, err := addWords.ExecContext(ctx, rows[i], string(tokens)); err != nil {
				return err
			}
		}
		return nil
	})
}

// withIDs selects the documents whose IDs are in a JSON array.
const withIDs = " FROM {documents} WHERE id IN (SELECT value FROM json_each(?1))"

// Get implements search.Driver.
func (s *store) Get(ctx context.Context, index string, ids []string) (documents []search.Document, err error) {
	err = within(ctx, s.file.Read, index, func(t tables) error {
		var reader sqlsearch.Reader
		documents = nil
		return t.each(ctx, "SELECT id, content, metadata"+withIDs, []any{sqlsearch.JSON(ids)}, func(rows *sql.Rows) error {
			d, err := reader.Scan(rows)
			documents = append(documents, d)
			return err
		})
	})
	return documents, err
}

// Delete implements search.Driver.
func (s *store) Delete(ctx context.Context, index string, ids []string, _ storeapi.Write) (search.Written, error) {
	return search.Written{}, within(ctx, s.file.Update, index, func(t tables) error { return t.delete(ctx, ids) })
}

func (t tables) delete(ctx context.Context, ids []string) error {
	_, err := t.ExecContext(ctx, t.sql("DELETE FROM {words} WHERE rowid IN (SELECT n"+withIDs+"); DELETE"+withIDs), sqlsearch.JSON(ids))
	return err
}

// DeleteMatching implements search.Driver.
func (s *store) DeleteMatching(ctx context.Context, index string, f *filter.Expr, w storeapi.Write) (search.Written, error) {
	return sqlsearch.DeleteMatching(ctx, s, index, f, w)
}

// List implements search.Driver. The cursor is the number of a row.
func (s *store) List(ctx context.Context, index, cursor string, limit int) (documents []search.Document, next string, err error) {
	err = within(ctx, s.file.Read, index, func(t tables) error {
		var reader sqlsearch.Reader
		documents = nil
		const query = "SELECT id, content, metadata, n FROM {documents} WHERE n > CAST(? AS INTEGER) ORDER BY n LIMIT ?"
		return t.each(ctx, query, []any{cursor, limit}, func(rows *sql.Rows) error {
			d, err := reader.Scan(rows, &next)
			documents = append(documents, d)
			return err
		})
	})
	if len(documents) < limit {
		next = ""
	}
	return documents, next, err
}
