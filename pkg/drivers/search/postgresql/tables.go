package postgresql

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

// These are PostgreSQL's limits of a tsvector.
const (
	maxVectorBytes = 1<<20 - 1
	maxPositions   = 255
)

// tables implements sqlsearch.Tables. All indexes share the tables, and $1 is the number of this one.
type tables struct {
	tx    pgx.Tx
	names *strings.Replacer
	n     int64
	info  sqlsearch.Info
}

func (t tables) exec(ctx context.Context, statement string, args ...any) error {
	_, err := t.tx.Exec(ctx, t.names.Replace(statement), args...)
	return err
}

func (t tables) each(ctx context.Context, do sqlsearch.Each, query string, args ...any) error {
	rows, err := t.tx.Query(ctx, t.names.Replace(query), args...)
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

func (t tables) Info() sqlsearch.Info { return t.info }

func (t tables) Rename(ctx context.Context, name string) error {
	return t.exec(ctx, "UPDATE {indexes} SET name = $2 WHERE n = $1", t.n, name)
}

func (t tables) Drop(ctx context.Context) error {
	return t.exec(ctx, "DELETE FROM {indexes} WHERE n = $1", t.n)
}

// Put keeps the order of the documents, which decides between equal scores. But older sidecars write without the lock
// of the index, so in their tables it locks the rows in the order of their IDs, as they and Delete do.
func (t tables) Put(ctx context.Context, documents []search.Document) (map[string]error, error) {
	isLegacy := t.info.Version == sqlsearch.LegacyVersion
	failed := make(map[string]error)
	var ids, fields, notes, vectors []string
	var contents [][]byte
	for _, d := range documents {
		var vector string
		if isLegacy {
			var err error
			if vector, err = tsvector(d.Fields); err != nil {
				failed[d.ID] = err
				continue
			}
		}
		ids = append(ids, d.ID)
		fields = append(fields, filter.JSON(d.Fields))
		notes = append(notes, filter.JSON(d.Metadata))
		contents = append(contents, d.Content)
		vectors = append(vectors, vector)
	}
	order := "position"
	if isLegacy {
		order = `id COLLATE "C"`
	}
	return failed, t.exec(ctx, `INSERT INTO {documents} (index_n, id, fields, metadata, content, tokens)
		SELECT $1::bigint, id, fields::jsonb, metadata, content, tokens::tsvector
		FROM unnest($2::text[], $3::text[], $4::text[], $5::bytea[], $6::text[]) WITH ORDINALITY given (id, fields, metadata, content, tokens, position)
		ORDER BY `+order+`
		ON CONFLICT (index_n, id) DO UPDATE SET fields = excluded.fields, metadata = excluded.metadata, content = excluded.content, tokens = excluded.tokens`,
		t.n, ids, fields, notes, contents, vectors)
}

// tsvector returns the legacy tokens of a document. No query looks for phrases, so the positions only count a token.
func tsvector(fields map[string]any) (string, error) {
	counts := map[string]int{}
	sqlsearch.LegacyTokens(fields, func(token string) { counts[token] = min(counts[token]+1, maxPositions) })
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

func (t tables) Delete(ctx context.Context, ids []string, f *filter.Expr) error {
	condition, args := filter.Postgres(f, "d.fields", []any{t.n, ids})
	return t.exec(ctx, `DELETE FROM {documents} WHERE index_n = $1 AND id = ANY (ARRAY(
		SELECT id FROM {documents} d WHERE index_n = $1 AND id = ANY ($2::text[]) AND `+condition+" ORDER BY id FOR UPDATE))", args...)
}

func (t tables) Get(ctx context.Context, ids []string, do sqlsearch.Each) error {
	return t.each(ctx, do, "SELECT id, content, metadata FROM {documents} WHERE index_n = $1 AND id = ANY ($2::text[])", t.n, ids)
}

// List has an ID as its cursor.
func (t tables) List(ctx context.Context, cursor string, limit, bytes int, do sqlsearch.Each) error {
	const query = "SELECT * FROM {documents} WHERE index_n = $1 AND id > $4 ORDER BY id LIMIT $2"
	return t.each(ctx, do, withinBytes("id, content, metadata, id", query, "id"), t.n, limit, bytes, cursor)
}

// withinBytes cuts a query off after the first row that begins after $3 bytes of content. The server sends all rows of a
// result, also if the client stops reading.
func withinBytes(columns, query, order string) string {
	return fmt.Sprintf(`SELECT %s FROM (
		SELECT *, sum(octet_length(content)) OVER (ORDER BY %[3]s ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS earlier FROM (%[2]s) whole
	) summed WHERE coalesce(earlier, 0) < $3::bigint ORDER BY %[3]s`, columns, query, order)
}
