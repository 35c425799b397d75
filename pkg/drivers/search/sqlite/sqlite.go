// Package sqlite is the search driver for SQLite, in a file or in memory.
package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

var format = sqlitefile.Format{
	Name: "search", Version: sqlsearch.Version,
	Schema:    "CREATE TABLE search_indexes (n INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, properties TEXT NOT NULL);" + invertedSchema,
	Additions: map[int]string{sqlsearch.LegacyVersion: invertedSchema},
}

type store struct {
	*sqlsearch.Store

	file *sqlitefile.File
}

// New returns the driver of search.sqlite.
func New(log *slog.Logger) search.Driver { return newStore(log) }

func newStore(log *slog.Logger) *store {
	s := new(store)
	s.Store = sqlsearch.New(s, log)
	return s
}

// GetComponentMetadata returns the names of the settings. The sidecar itself applies the timeout.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"connectionString": {}, "timeout": {}}
}

// Init implements search.Driver. It does not touch the file.
func (s *store) Init(ctx context.Context, base metadata.Base) (err error) {
	s.file, err = sqlitefile.New(ctx, base, format)
	return err
}

// Close implements search.Driver.
func (s *store) Close() error {
	s.Stop()
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// Read implements sqlsearch.Database.
func (s *store) Read(ctx context.Context, index string, do func(sqlsearch.Tables) error) error {
	return within(ctx, s.file.Read, index, do)
}

// Write implements sqlsearch.Database.
func (s *store) Write(ctx context.Context, index string, do func(sqlsearch.Tables) error) error {
	return within(ctx, s.file.Update, index, do)
}

// within calls do with the tables of an index. transact is the file's Read or Update.
func within(ctx context.Context, transact func(context.Context, func(*sql.Tx) error) error, index string, do func(sqlsearch.Tables) error) error {
	err := transact(ctx, func(tx *sql.Tx) error {
		t, err := find(ctx, tx, index)
		if err != nil {
			return err
		}
		return do(t)
	})
	if errors.Is(err, sqlitefile.ErrNoFile) || errors.Is(err, sql.ErrNoRows) {
		return search.ErrNoIndex(index)
	}
	return err
}

func find(ctx context.Context, tx *sql.Tx, index string) (tables, error) {
	var n int64
	var info sqlsearch.Info
	const query = "SELECT n, properties, (SELECT version FROM dapr_formats WHERE name = 'search') FROM search_indexes WHERE name = ?"
	err := tx.QueryRowContext(ctx, query, index).Scan(&n, &info.Properties, &info.Version)
	return tablesOf(tx, n, info), err
}

// CreateIndex implements search.Driver.
func (s *store) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	properties, err := s.Properties(index, settings)
	if err != nil {
		return err
	}
	return s.file.Write(ctx, func(tx *sql.Tx) error {
		err := tx.QueryRowContext(ctx, "INSERT INTO search_indexes (name, properties) VALUES (?, ?) ON CONFLICT DO NOTHING RETURNING n", index, properties).Scan(new(int64))
		if errors.Is(err, sql.ErrNoRows) {
			return search.ErrIndexExists(index)
		}
		if err != nil {
			return err
		}
		t, err := find(ctx, tx, index)
		if err != nil {
			return err
		}
		schema := "CREATE TABLE {documents} (n INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, fields BLOB NOT NULL, metadata TEXT NOT NULL, content BLOB NOT NULL)"
		if t.hasLegacyTokens() {
			schema += `; CREATE VIRTUAL TABLE {words} USING fts5(tokens, tokenize = "ascii tokenchars '_'")`
		}
		if err := t.exec(ctx, schema); err != nil {
			return err
		}
		return sqlsearch.Begin(ctx, t)
	})
}

// Names implements sqlsearch.Database.
func (s *store) Names(ctx context.Context) (names []string, err error) {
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
