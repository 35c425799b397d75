package mysql

import (
	"context"
	"database/sql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// maxInFlight keeps a burst in one sidecar from taking all connections of the server, which has 151 by default.
const maxInFlight = 64

// MaxInFlight tells the sidecar how many calls to admit. Each needs a connection.
func (s *Store) MaxInFlight() int { return s.gate.Limit(maxInFlight) }

// reclaimIdle returns the number of connections, and then closes the idle ones. At the server's limit, those of one
// pool would keep the other pool from connecting.
func (s *Store) reclaimIdle() (open int) {
	open = s.db.Stats().OpenConnections
	if s.forTx != s.db {
		open += s.forTx.Stats().OpenConnections
		s.dropIdle()
	}
	return open
}

func (s *Store) dropIdle() {
	conns.DropIdle(s.db, 0)
	conns.DropIdle(s.forTx, 0)
}

// query calls scan for each row of a query outside a transaction.
func (s *Store) query(ctx context.Context, query string, args []any, scan func(*sql.Rows) error) error {
	return s.gate.Do(ctx, func() error { return eachRow(ctx, s.db, query, args, scan) })
}

// queryValue reads the single value of a query outside a transaction.
func (s *Store) queryValue(ctx context.Context, value any, query string, args ...any) error {
	return s.gate.Do(ctx, func() error { return s.db.QueryRowContext(ctx, query, args...).Scan(value) })
}
