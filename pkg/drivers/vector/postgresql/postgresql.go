// Package postgresql is the driver vector.postgresql, for PostgreSQL with the extension pgvector. Each collection is a
// table with an HNSW index.
package postgresql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"strconv"
	"sync"

	"github.com/dapr/components-contrib/metadata"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// These two are limits of pgvector.
	maxIndexedDimensions = 2000
	maxEfSearch          = 1000
	// countedRecords is the size up to which a collection's records are counted, and not estimated.
	countedRecords = 100_000
	undefinedTable = "42P01"
)

type settings struct {
	pgpool.Settings `mapstructure:",squash"`

	TablePrefix pgpool.TablePrefix `mapstructure:"tablePrefix"`
	Index       string             `mapstructure:"index"`
	EfSearch    int                `mapstructure:"efSearch"`
}

type store struct {
	log      *slog.Logger
	settings settings
	pool     *pgpool.Pool
	sweeper  *retrieval.Sweeper

	mu     sync.Mutex
	recent map[string]collection // as the last query has found them
}

// collection is a row of the table of collections. The name of its own table has a number that is never used again, so a
// statement cannot reach a later collection with the same name.
type collection struct {
	vector.Shape
	name, table string
	indexed     bool
}

// New returns a driver that is not connected yet.
func New(log *slog.Logger) vector.Driver {
	return &store{log: log, recent: make(map[string]collection)}
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, "vector") // it is a struct
	return names
}

func (s *store) Init(ctx context.Context, base metadata.Base) (err error) {
	s.settings = settings{TablePrefix: "dapr_vector_", Index: "hnsw", EfSearch: 200}
	if err := kit.DecodeMetadata(maps.Clone(base.Properties), &s.settings); err != nil {
		return err
	}
	if err := s.settings.validate(); err != nil {
		return err
	}
	if s.pool, err = pgpool.Open(ctx, telemetry.ForDriver(s.log), s.settings.Settings, base.Properties); err != nil {
		return err
	}
	s.pool.WarnOfLoss(ctx, "")
	if err := pgpool.PrepareTables(ctx, s.pool, s.settings.TablePrefix, s.format()); err != nil {
		return err
	}
	s.sweeper = retrieval.StartSweeper(ctx, s.log, "free the space of deleted vectors", s.sweep)
	s.sweeper.Check()
	return nil
}

func (s settings) validate() error {
	switch {
	case s.Index != "hnsw" && s.Index != "none":
		return fmt.Errorf("index is %q: use hnsw or none", s.Index)
	case s.EfSearch < 1 || s.EfSearch > maxEfSearch:
		return fmt.Errorf("efSearch is %d: use a number from 1 to %d", s.EfSearch, maxEfSearch)
	}
	return s.TablePrefix.Check()
}

// MaxInFlight tells the sidecar how many calls to admit.
func (s *store) MaxInFlight() int { return s.pool.SizeWithReaders() }

func (s *store) Close() error {
	s.sweeper.Close()
	if s.pool != nil {
		s.pool.Close()
	}
	return nil
}

// table returns the quoted name of one of the store's tables.
func (s *store) table(name string) string { return s.settings.TablePrefix.Table(name) }

func (s *store) recordsTable(n int64) string { return s.table(strconv.FormatInt(n, 10)) }

// selectCollection is the statement for scanCollection. Its parameter is the name.
func (s *store) selectCollection() string {
	return "SELECT n, dimensions, metric, indexed FROM " + s.table("collections") + " WHERE name = $1"
}

func (s *store) scanCollection(row pgx.Row, name string) (c collection, err error) {
	var n int64
	var metric int32
	if err = row.Scan(&n, &c.Dimensions, &metric, &c.indexed); errors.Is(err, pgx.ErrNoRows) {
		return c, vector.NoCollection(name)
	}
	c.name = name
	c.table = s.recordsTable(n)
	c.Metric = vector.Metric(metric)
	return c, err
}

// with calls do with a collection. Another sidecar may delete that at any time.
func with[T any](ctx context.Context, s *store, name string, do func(collection) (T, error)) (result T, err error) {
	s.sweeper.Check()
	c, err := s.scanCollection(s.pool.QueryRow(ctx, s.selectCollection(), name), name)
	if err != nil {
		return result, err
	}
	if result, err = do(c); pgpool.Code(err) == undefinedTable {
		return result, vector.NoCollection(name)
	}
	return result, err
}

// read is with for a call that only reads. Such calls leave a part of the pool to writes.
func read[T any](ctx context.Context, s *store, name string, do func(collection) (T, error)) (T, error) {
	return pgpool.Read(ctx, s.pool, func() (T, error) { return with(ctx, s, name, do) })
}

func (s *store) CreateCollection(ctx context.Context, name string, shape vector.Shape, _ map[string]string) error {
	indexed := s.settings.Index == "hnsw" && shape.Dimensions <= maxIndexedDimensions
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		var n int64
		insert := "INSERT INTO " + s.table("collections") + " (name, dimensions, metric, indexed) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING RETURNING n"
		switch err := tx.QueryRow(ctx, insert, name, shape.Dimensions, int32(shape.Metric), indexed).Scan(&n); {
		case errors.Is(err, pgx.ErrNoRows):
			return vector.CollectionExists(name)
		case err != nil:
			return err
		}
		create := fmt.Sprintf(`CREATE TABLE %s (id text COLLATE "C" PRIMARY KEY, embedding vector(%d) NOT NULL, metadata jsonb, payload bytea)`, s.recordsTable(n), shape.Dimensions)
		if indexed {
			create += fmt.Sprintf("; CREATE INDEX ON %s USING hnsw (embedding %s)", s.recordsTable(n), metrics[shape.Metric].operatorClass)
		}
		_, err := tx.Exec(ctx, create)
		return err
	})
}

func (s *store) GetCollection(ctx context.Context, name string) (vector.Info, error) {
	return read(ctx, s, name, func(c collection) (vector.Info, error) {
		info := vector.Info{Shape: c.Shape, Properties: map[string]string{"table": c.table, "index": "exact"}}
		if c.indexed {
			info.Properties["index"] = "hnsw"
		}
		count := "SELECT CASE WHEN reltuples > $2 THEN reltuples::bigint ELSE (SELECT count(*) FROM " + c.table + ") END FROM pg_class WHERE oid = $1::text::regclass"
		err := s.pool.QueryRow(ctx, count, c.table, countedRecords).Scan(&info.Records)
		return info, err
	})
}

func (s *store) ListCollections(ctx context.Context) (names []string, err error) {
	err = s.pool.QueryRow(ctx, "SELECT array_agg(name) FROM "+s.table("collections")).Scan(&names)
	return names, err
}
