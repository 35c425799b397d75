//go:build !linux

package pgpool

import "github.com/jackc/pgx/v5/pgconn"

// AllowBacklog does nothing: only Linux takes a full buffer for silence.
func AllowBacklog(*pgconn.PgConn) (restore func()) { return func() {} }
