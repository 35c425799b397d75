package sqldb

import (
	"errors"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// markRejected marks an error whose SQLSTATE blames the statement or its values.
func markRejected(err error) error {
	var state string
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		state = e.Code
	}
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		state = string(e.SQLState[:])
	}
	const invalidData, violatedConstraint, invalidStatement = "22", "23", "42"
	switch state[:min(2, len(state))] {
	case invalidData, violatedConstraint, invalidStatement:
		return errclass.Rejected.Mark(err)
	}
	return err
}
