package pgpool

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// poolPatience is how long a probe waits for the pool before it opens a connection of its own.
const poolPatience = time.Second

// probe asks whether the server responds, and still has a table. table is a quoted name, or "".
func (p *Pool) probe(ctx context.Context, table string) symptom.Server {
	const query = `SELECT $1::text <> '' AND to_regclass(nullif($1::text, '')) IS NULL`
	var isMissing bool
	pooled, cancel := context.WithTimeout(ctx, poolPatience)
	defer cancel()
	err := p.QueryRow(pooled, query, pgx.QueryExecModeExec, table).Scan(&isMissing) // this mode works with every pooler
	// A pool whose connections are all busy says nothing about the server.
	if err != nil {
		var conn *pgx.Conn
		if conn, err = p.Connect(ctx); err == nil {
			err = conn.QueryRow(ctx, query, pgx.QueryExecModeExec, table).Scan(&isMissing)
			_ = conn.Close(ctx) // The result stands.
		}
	}
	server := symptom.Server{Product: "postgres"}
	switch {
	case isFull(err): // It has responded, and serves the connections that are open.
	case err != nil:
		server.Down = err.Error()
	case isMissing:
		server.MissingTable = table
	}
	return server
}
