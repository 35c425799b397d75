package pgpool

import (
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The SQLSTATEs of a prepared statement that the session lacks, or has already.
const unknownStatement, duplicateStatement = "26000", "42P05"

// explainPoolerErrors adds the fix to the errors that a pooler causes when it moves a client to another session.
func explainPoolerErrors(config *pgx.ConnConfig) {
	if mode := config.DefaultQueryExecMode; mode != pgx.QueryExecModeCacheStatement && mode != pgx.QueryExecModeDescribeExec {
		return // the other modes prepare and execute a statement in one round trip
	}
	keepsOpen := config.OnPgError
	config.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if err.Code != unknownStatement && err.Code != duplicateStatement {
			return keepsOpen(conn, err)
		}
		err.Message += ": behind a pooler in transaction mode, such as PgBouncer, set queryExecMode to cache_describe, exec or simple_protocol in the component"
		// pgx returns this error, and not a copy of the original, only if it closes the connection. Its list of the
		// connection's statements is wrong anyway.
		return false
	}
}
