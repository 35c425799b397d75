// Package postgresql is the search driver for PostgreSQL. It needs no extension.
package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// schema keeps the column of the legacy tokens, which is empty, so that one statement writes to both versions.
	schema = `
		CREATE TABLE {indexes} (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE, properties json NOT NULL);
		CREATE TABLE {documents} (
			index_n bigint REFERENCES {indexes} ON DELETE CASCADE, id text COLLATE "C", PRIMARY KEY (index_n, id),
			fields jsonb NOT NULL, metadata text NOT NULL, content bytea NOT NULL, tokens tsvector NOT NULL)`

	// Every statement finds its rows by a key, but the tables grow and shrink faster than their statistics.
	useKeys   = "; SET LOCAL enable_seqscan = off; SET LOCAL jit = off"
	beginRead = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY" + useKeys

	insufficientPrivilege = "42501"
	readOnlyTransaction   = "25006"
)

type settings struct {
	pgpool.Settings `mapstructure:",squash"`

	TablePrefix pgpool.TablePrefix `mapstructure:"tablePrefix"`
}

type store struct {
	*sqlsearch.Store

	log        *slog.Logger
	pool       *pgpool.Pool
	names      *strings.Replacer
	legacyOnly bool
	// writers has a turn for each index, by a hash of its name. Writes that wait for its lock would fill the pool.
	writers [64]chan struct{}
}

// New returns the driver of search.postgresql.
func New(log *slog.Logger) search.Driver {
	s := &store{log: log}
	s.Store = sqlsearch.New(s, log)
	for i := range s.writers {
		s.writers[i] = make(chan struct{}, 1)
	}
	return s
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, "search") // it is a struct
	return names
}

// Init implements search.Driver. It needs the right to create tables only if they are missing.
func (s *store) Init(ctx context.Context, base metadata.Base) (err error) {
	given := settings{TablePrefix: "dapr_search_"}
	if err := kit.DecodeMetadata(maps.Clone(base.Properties), &given); err != nil {
		return err
	}
	prefix := given.TablePrefix
	if err := prefix.Check(); err != nil {
		return err
	}
	var names []string
	for _, name := range []string{"formats", "indexes", "documents", "pages", "slots", "changes", "note"} {
		names = append(names, "{"+name+"}", prefix.Table(name))
	}
	s.names = strings.NewReplacer(names...)
	if s.pool, err = pgpool.Open(ctx, telemetry.ForDriver(s.log), given.Settings, base.Properties); err != nil {
		return err
	}
	s.pool.WarnOfLoss(ctx, "")
	documents := pgpool.TableFormat{Name: "search", Version: sqlsearch.Version, Oldest: sqlsearch.LegacyVersion, Schema: s.names.Replace(schema)}
	if err := pgpool.PrepareTables(ctx, s.pool, prefix, documents); err != nil {
		return err
	}
	err = pgpool.PrepareTables(ctx, s.pool, prefix, pgpool.TableFormat{Name: "inverted index", Version: 1, Schema: invertedSchema(s.names)})
	if code := pgpool.Code(err); err != nil && code != insufficientPrivilege && code != readOnlyTransaction {
		return err
	}
	return s.checkRights(ctx, err)
}

// checkRights lets a role that could use the tables of version 1 go on with only those. notCreated is the reason why the
// tables of the inverted index are missing, or nil.
func (s *store) checkRights(ctx context.Context, notCreated error) error {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	var version int
	if err := s.pool.QueryRow(ctx, s.names.Replace(formatVersion)).Scan(&version); err != nil || version != sqlsearch.LegacyVersion {
		return cmp.Or(err, notCreated)
	}
	allowed := false
	if notCreated == nil {
		const query = `SELECT has_table_privilege($1::text, 'UPDATE') AND bool_and(has_table_privilege(name, privilege))
			FROM unnest($2::text[]) name, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) privilege`
		name := s.names.Replace
		if err := s.pool.QueryRow(ctx, query, name("{indexes}"), []string{name("{pages}"), name("{slots}"), name("{changes}")}).Scan(&allowed); err != nil {
			return err
		}
	}
	if s.legacyOnly = !allowed; s.legacyOnly {
		s.log.Warn("queries of this search store are slow and match only whole words, because the sidecar may not create or use its inverted index: " +
			s.names.Replace("start one sidecar as the owner of the tables, grant this role SELECT, INSERT, UPDATE and DELETE on {indexes}, {pages}, {slots} and {changes}, and restart"))
	}
	return nil
}

const formatVersion = "SELECT version FROM {formats} WHERE name = 'search'"

// MaxInFlight tells the sidecar how many calls to admit.
func (s *store) MaxInFlight() int { return s.pool.SizeWithReaders() }

// Close implements search.Driver.
func (s *store) Close() error {
	s.Stop()
	if s.pool != nil {
		s.pool.Close()
	}
	return nil
}

// Read implements sqlsearch.Database.
func (s *store) Read(ctx context.Context, index string, do func(sqlsearch.Tables) error) error {
	_, err := pgpool.Read(ctx, s.pool, func() (none struct{}, _ error) {
		return none, pgx.BeginTxFunc(ctx, s.pool, pgx.TxOptions{BeginQuery: beginRead}, func(tx pgx.Tx) error { return s.within(ctx, tx, index, "", do) })
	})
	return err
}

// Write implements sqlsearch.Database. Its lock does not stop the writes of older sidecars.
func (s *store) Write(ctx context.Context, index string, do func(sqlsearch.Tables) error) error {
	turn := s.writers[crc32.ChecksumIEEE([]byte(index))%uint32(len(s.writers))]
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return pgx.BeginTxFunc(ctx, s.pool, beginWrite(ctx), func(tx pgx.Tx) error {
		return s.within(ctx, tx, index, " FOR NO KEY UPDATE", do)
	})
}

// beginWrite makes the server end a transaction whose sidecar is silent for longer than the write may take. Otherwise a
// sidecar that hangs or is cut off would keep the lock of the index.
func beginWrite(ctx context.Context) pgx.TxOptions {
	limit := time.Hour
	if deadline, ok := ctx.Deadline(); ok {
		limit = max(min(time.Until(deadline), limit), time.Second)
	}
	const begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = %d"
	return pgx.TxOptions{BeginQuery: fmt.Sprintf(begin, limit.Milliseconds()) + useKeys}
}

func (s *store) within(ctx context.Context, tx pgx.Tx, index, lock string, do func(sqlsearch.Tables) error) error {
	t := tables{tx: tx, names: s.names, info: sqlsearch.Info{LegacyOnly: s.legacyOnly}}
	if s.legacyOnly { // such a role may also lack the right to lock
		lock = ""
	}
	query := "SELECT n, properties::text, (" + formatVersion + ") FROM {indexes} WHERE name = $1" + lock
	err := tx.QueryRow(ctx, s.names.Replace(query), index).Scan(&t.n, &t.info.Properties, &t.info.Version)
	if errors.Is(err, pgx.ErrNoRows) {
		return search.ErrNoIndex(index)
	}
	if err != nil {
		return err
	}
	return do(t)
}

// CreateIndex implements search.Driver.
func (s *store) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	properties, err := s.Properties(index, settings)
	if err != nil {
		return err
	}
	return pgx.BeginTxFunc(ctx, s.pool, beginWrite(ctx), func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, s.names.Replace("INSERT INTO {indexes} (name, properties) VALUES ($1, $2::text::json) ON CONFLICT DO NOTHING"), index, properties)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return search.ErrIndexExists(index)
		}
		return s.within(ctx, tx, index, "", func(t sqlsearch.Tables) error { return sqlsearch.Begin(ctx, t) })
	})
}

// Names implements sqlsearch.Database.
func (s *store) Names(ctx context.Context) (names []string, err error) {
	err = s.pool.QueryRow(ctx, s.names.Replace("SELECT array_agg(name) FROM {indexes}")).Scan(&names)
	return names, err
}
