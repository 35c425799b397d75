// Package sqlite is the driver vector.sqlite. The file has the data, and several sidecars may share it. Queries are
// exact: they scan a copy of the collection in memory, which they first bring up to date.
package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// Each write raises the revision of its collection, marks its records with that, and adds a row to vector_writes. A
// revision also has a random stamp, because its number comes again when a collection is replaced or a backup is restored.
var format = sqlitefile.Format{Name: "vector", Version: 1, Shrinks: true, Schema: `
CREATE TABLE vector_collections (
	id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE, dimensions INTEGER NOT NULL, metric INTEGER NOT NULL,
	stamp INTEGER NOT NULL DEFAULT (random()), revision INTEGER NOT NULL DEFAULT 0,
	records INTEGER NOT NULL DEFAULT 0, bytes INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE vector_records (
	collection INTEGER NOT NULL, id TEXT NOT NULL, revision INTEGER NOT NULL, bytes INTEGER NOT NULL,
	metadata TEXT, embedding BLOB NOT NULL, payload BLOB, UNIQUE (collection, id)
);
CREATE INDEX vector_records_by_revision ON vector_records (collection, revision);
CREATE TABLE vector_writes (
	collection INTEGER NOT NULL, revision INTEGER NOT NULL, previous_stamp INTEGER NOT NULL, deleted_ids TEXT NOT NULL,
	PRIMARY KEY (collection, revision)
);`}

type store struct {
	log      *slog.Logger
	file     *sqlitefile.File
	limit    exact.Limit
	replicas cache
	sweeper  *retrieval.Sweeper
}

// collection is a row of vector_collections.
type collection struct {
	vector.Shape
	id, stamp, revision, records, bytes int64
}

// New returns a driver that opens its file at the first call.
func New(log *slog.Logger) vector.Driver {
	return &store{log: log, replicas: cache{byName: make(map[string]*replica)}}
}

// GetComponentMetadata returns the names of the settings. The block enforces timeout.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"connectionString": {Type: "string"}, "maxMemory": {Type: "string"}, "timeout": {Type: "duration"}}
}

func (s *store) Init(ctx context.Context, settings metadata.Base) (err error) {
	maxMemory, _ := settings.GetProperty("maxMemory")
	if s.limit, err = exact.ParseLimit(maxMemory); err != nil {
		return err
	}
	if s.file, err = sqlitefile.New(ctx, settings, format); err != nil {
		return err
	}
	s.replicas.pacer = memory.PacerOf(ctx)
	s.sweeper = retrieval.StartSweeper(ctx, s.log, "free the space of deleted vectors", s.sweep)
	return nil
}

func (s *store) Close() error {
	if s.file == nil {
		return nil
	}
	s.sweeper.Close()
	s.replicas.clear()
	return s.file.Close()
}

// within calls do with a collection, in a transaction of the file's method Read or Update.
func (s *store) within(ctx context.Context, transact func(context.Context, func(*sql.Tx) error) error, name string, do func(*sql.Tx, *collection) error) error {
	err := transact(ctx, func(tx *sql.Tx) error {
		s.sweeper.Check()
		var c collection
		row := tx.QueryRowContext(ctx, "SELECT id, dimensions, metric, stamp, revision, records, bytes FROM vector_collections WHERE name = ?", name)
		err := row.Scan(&c.id, &c.Dimensions, &c.Metric, &c.stamp, &c.revision, &c.records, &c.bytes)
		if errors.Is(err, sql.ErrNoRows) {
			return vector.NoCollection(name)
		}
		if err != nil {
			return err
		}
		return do(tx, &c)
	})
	if errors.Is(err, sqlitefile.ErrNoFile) {
		return vector.NoCollection(name)
	}
	return err
}

// errEnough ends the loop of each without a failure.
var errEnough = errors.New("no more rows are needed")

// each calls do for every row of a query.
func each(ctx context.Context, tx *sql.Tx, do func(*sql.Rows) error, query string, args ...any) error {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		switch err := do(rows); {
		case errors.Is(err, errEnough):
			return nil
		case err != nil:
			return err
		}
	}
	return rows.Err()
}

// column returns the values of a query that has one column.
func column[T any](ctx context.Context, tx *sql.Tx, query string, args ...any) (values []T, err error) {
	err = each(ctx, tx, func(rows *sql.Rows) error {
		values = append(values, *new(T))
		return rows.Scan(&values[len(values)-1])
	}, query, args...)
	return values, err
}

func (s *store) CreateCollection(ctx context.Context, name string, shape vector.Shape, _ map[string]string) error {
	return s.file.Write(ctx, func(tx *sql.Tx) error {
		created, err := column[int64](ctx, tx, "INSERT INTO vector_collections (name, dimensions, metric) VALUES (?, ?, ?) ON CONFLICT DO NOTHING RETURNING id",
			name, shape.Dimensions, int(shape.Metric))
		if err == nil && len(created) == 0 {
			return vector.CollectionExists(name)
		}
		return err
	})
}

func (s *store) GetCollection(ctx context.Context, name string) (info vector.Info, err error) {
	err = s.within(ctx, s.file.Read, name, func(_ *sql.Tx, c *collection) error {
		info = vector.Info{Shape: c.Shape, Records: uint64(c.records), Properties: exact.Properties(c.bytes)}
		return nil
	})
	return info, err
}

func (s *store) ListCollections(ctx context.Context) (names []string, err error) {
	err = s.file.Read(ctx, func(tx *sql.Tx) (err error) {
		s.sweeper.Check()
		names, err = column[string](ctx, tx, "SELECT name FROM vector_collections")
		return err
	})
	if errors.Is(err, sqlitefile.ErrNoFile) {
		return nil, nil
	}
	return names, err
}
