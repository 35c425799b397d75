package postgresql

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// pipeline has the statements of one round trip, and tells which of them has failed. They form one transaction, which
// every pooler keeps on one session.
type pipeline struct {
	batch  pgx.Batch
	failed int // see sqlstate.RolledBack.Index
}

// noIndex stands for a statement that belongs to no write or query.
const noIndex = -1

// add queues a statement for the write or the query with an index. receive reads its result.
func (p *pipeline) add(index int, receive func(pgx.BatchResults) error, sql string, args ...any) {
	p.batch.Queue(sql, args...).Fn = func(results pgx.BatchResults) error {
		err := receive(results)
		if err != nil {
			p.failed = index
		}
		return err
	}
}

func discard(results pgx.BatchResults) error {
	_, err := results.Exec()
	return err
}

// send takes one round trip, and one more to roll back. If the connection is still open after an error for which
// harmless is true, the result is a *sqlstate.RolledBack.
func (p *pipeline) send(ctx context.Context, pool *pgpool.Pool, harmless func(error) bool) error {
	p.failed = noIndex
	return pool.Use(ctx, func(conn *pgxpool.Conn) error {
		err := conn.SendBatch(ctx, &p.batch).Close()
		if err == nil || conn.Conn().IsClosed() {
			return err
		}
		const failedTransaction = 'E'
		if conn.Conn().PgConn().TxStatus() == failedTransaction {
			_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails, the pool closes the connection
		}
		if !harmless(err) {
			return err
		}
		return &sqlstate.RolledBack{Index: p.failed, Err: err}
	})
}

// wasRejected reports whether the server has said that a transaction was not committed. The class 08 is a lost
// connection behind a pooler.
func wasRejected(err error) bool {
	code := pgpool.Code(err)
	return code != "" && code != completionUnknown && !strings.HasPrefix(code, "08")
}
