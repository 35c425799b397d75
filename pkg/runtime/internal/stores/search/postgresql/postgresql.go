// Package postgresql is the search driver for PostgreSQL's full-text search. It needs no extension.
package postgresql

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"strconv"
	"strings"

	"github.com/dapr/components-contrib/metadata"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/pgpool"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/pgschema"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/fulltext"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/sqlsearch"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	schema = `
		CREATE TABLE {indexes} (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE, properties json NOT NULL);
		CREATE TABLE {documents} (
			index_n bigint REFERENCES {indexes} ON DELETE CASCADE, id text COLLATE "C", PRIMARY KEY (index_n, id),
			fields jsonb NOT NULL, metadata text NOT NULL, content bytea NOT NULL, tokens tsvector NOT NULL);
		CREATE INDEX ON {documents} USING gin (tokens)`

	foreignKeyViolation = "23503"
	// These are PostgreSQL's limits of a tsvector.
	maxVectorBytes = 1<<20 - 1
	maxPositions   = 255
)

type settings struct {
	pgpool.Settings `mapstructure:",squash"`

	TablePrefix pgschema.Prefix `mapstructure:"tablePrefix"`
}

type store struct {
	log   *slog.Logger
	pool  *pgpool.Pool
	names *strings.Replacer
}

// New returns the driver of search.postgresql.
func New(log *slog.Logger) search.Driver { return &store{log: log} }

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, "search") // it is a struct
	return names
}

// sql puts the names of the tables into a statement.
func (s *store) sql(statement string) string { return s.names.Replace(statement) }

// Init implements search.Driver. It needs the right to create tables only if they are missing.
func (s *store) Init(ctx context.Context, base metadata.Base) (err error) {
	given := settings{TablePrefix: "dapr_search_"}
	if err := kit.DecodeMetadata(maps.Clone(base.Properties), &given); err != nil {
		return err
	}
	if err := given.TablePrefix.Check(); err != nil {
		return err
	}
	s.names = strings.NewReplacer("{indexes}", given.TablePrefix.Table("indexes"), "{documents}", given.TablePrefix.Table("documents"))
	if s.pool, err = pgpool.Open(ctx, telemetry.ForDriver(s.log), given.Settings, base.Properties); err != nil {
		return err
	}
	return pgschema.Prepare(ctx, s.pool, given.TablePrefix, pgschema.Format{Name: "search", Version: 1, Schema: s.sql(schema)})
}

// Close implements search.Driver.
func (s *store) Close() error {
	if s.pool != nil {
		s.pool.Close()
	}
	return nil
}

// orNoIndex explains the errors that a missing index causes.
func orNoIndex(index string, err error) error {
	if errors.Is(err, pgx.ErrNoRows) || pgpool.Code(err) == foreignKeyViolation {
		return search.ErrNoIndex(index)
	}
	return err
}

func (s *store) number(ctx context.Context, index string) (n int64, err error) {
	err = s.pool.QueryRow(ctx, s.sql("SELECT n FROM {indexes} WHERE name = $1"), index).Scan(&n)
	return n, orNoIndex(index, err)
}

// CreateIndex implements search.Driver.
func (s *store) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	properties, err := sqlsearch.Properties(settings)
	if err != nil {
		return err
	}
	tag, err := s.pool.Exec(ctx, s.sql("INSERT INTO {indexes} (name, properties) VALUES ($1, $2::text::json) ON CONFLICT DO NOTHING"), index, properties)
	if err == nil && tag.RowsAffected() == 0 {
		return search.ErrIndexExists(index)
	}
	return err
}

// GetIndex implements search.Driver.
func (s *store) GetIndex(ctx context.Context, index string) (info search.Index, err error) {
	const query = "SELECT properties, (SELECT count(*) FROM {documents} WHERE index_n = n) FROM {indexes} WHERE name = $1"
	err = s.pool.QueryRow(ctx, s.sql(query), index).Scan(&info.Properties, &info.Documents)
	return info, orNoIndex(index, err)
}

// ListIndexes implements search.Driver.
func (s *store) ListIndexes(ctx context.Context) (names []string, err error) {
	err = s.pool.QueryRow(ctx, s.sql("SELECT array_agg(name) FROM {indexes}")).Scan(&names)
	return names, err
}

// DeleteIndex implements search.Driver.
func (s *store) DeleteIndex(ctx context.Context, index string) error {
	return orNoIndex(index, s.pool.QueryRow(ctx, s.sql("DELETE FROM {indexes} WHERE name = $1 RETURNING n"), index).Scan(nil))
}

// Put implements search.Driver. Like Delete, it locks rows in the order of their IDs, so that writes cannot deadlock.
func (s *store) Put(ctx context.Context, index string, documents []search.Document, _ storeapi.Write) (search.Written, error) {
	written := search.Written{Failed: map[string]error{}}
	n, err := s.number(ctx, index)
	if err != nil {
		return written, err
	}
	var ids, fields, notes, vectors []string
	var contents [][]byte
	for _, d := range documents {
		vector, err := tsvector(d.Fields)
		if err != nil {
			written.Failed[d.ID] = err
			continue
		}
		ids = append(ids, d.ID)
		fields = append(fields, sqlsearch.JSON(d.Fields))
		notes = append(notes, sqlsearch.JSON(d.Metadata))
		contents = append(contents, d.Content)
		vectors = append(vectors, vector)
	}
	_, err = s.pool.Exec(ctx, s.sql(`INSERT INTO {documents} (index_n, id, fields, metadata, content, tokens)
		SELECT $1::bigint, id, fields::jsonb, metadata, content, tokens::tsvector
		FROM unnest($2::text[], $3::text[], $4::text[], $5::bytea[], $6::text[]) given (id, fields, metadata, content, tokens) ORDER BY id COLLATE "C"
		ON CONFLICT (index_n, id) DO UPDATE SET fields = excluded.fields, metadata = excluded.metadata, content = excluded.content, tokens = excluded.tokens`),
		n, ids, fields, notes, contents, vectors)
	return written, orNoIndex(index, err)
}

// tsvector returns the tokens of a document. No query looks for phrases, so the positions only count a token.
func tsvector(fields map[string]any) (string, error) {
	counts := map[string]int{}
	fulltext.Tokens(fields, func(token string) { counts[token] = min(counts[token]+1, maxPositions) })
	var b strings.Builder
	size := 0
	for token, count := range counts {
		size += len(token) + 3 + 2*count // with the alignment and the number of the positions
		b.WriteString("'" + token + "':1")
		for position := 2; position <= count; position++ {
			b.WriteString("," + strconv.Itoa(position))
		}
		b.WriteByte(' ')
	}
	if size > maxVectorBytes {
		return "", status.Error(codes.InvalidArgument, "the different words of the document exceed PostgreSQL's limit of 1 MiB: split the document")
	}
	return b.String(), nil
}

// Get implements search.Driver.
func (s *store) Get(ctx context.Context, index string, ids []string) ([]search.Document, error) {
	n, err := s.number(ctx, index)
	if err != nil {
		return nil, err
	}
	rows, err := s.pool.Query(ctx, s.sql("SELECT id, content, metadata FROM {documents} WHERE index_n = $1 AND id = ANY ($2::text[])"), n, ids)
	if err != nil {
		return nil, err
	}
	var reader sqlsearch.Reader
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (search.Document, error) { return reader.Scan(row) })
}

// Delete implements search.Driver.
func (s *store) Delete(ctx context.Context, index string, ids []string, _ storeapi.Write) (search.Written, error) {
	n, err := s.number(ctx, index)
	if err == nil {
		_, err = s.pool.Exec(ctx, s.sql(`DELETE FROM {documents} WHERE index_n = $1 AND id IN
			(SELECT id FROM {documents} WHERE index_n = $1 AND id = ANY ($2::text[]) ORDER BY id FOR UPDATE)`), n, ids)
	}
	return search.Written{}, err
}

// DeleteMatching implements search.Driver.
func (s *store) DeleteMatching(ctx context.Context, index string, f *filter.Expr, w storeapi.Write) (search.Written, error) {
	return sqlsearch.DeleteMatching(ctx, s, index, f, w)
}

// List implements search.Driver. The cursor is an ID.
func (s *store) List(ctx context.Context, index, cursor string, limit int) ([]search.Document, string, error) {
	n, err := s.number(ctx, index)
	if err != nil {
		return nil, "", err
	}
	rows, err := s.pool.Query(ctx, s.sql("SELECT id, content, metadata FROM {documents} WHERE index_n = $1 AND id > $2 ORDER BY id LIMIT $3"), n, cursor, limit)
	if err != nil {
		return nil, "", err
	}
	var reader sqlsearch.Reader
	documents, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (search.Document, error) { return reader.Scan(row) })
	if err != nil || len(documents) < limit {
		return documents, "", err
	}
	return documents, documents[limit-1].ID, nil
}
