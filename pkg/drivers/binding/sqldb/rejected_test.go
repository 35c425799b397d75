package sqldb

import (
	"fmt"
	"io"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

func TestOnlyTheServersOwnFailuresCountAgainstIt(t *testing.T) {
	for name, c := range map[string]struct {
		state string
		want  errclass.Class
	}{
		"a division by zero":   {"22012", errclass.Rejected},
		"a duplicate key":      {"23505", errclass.Rejected},
		"a syntax error":       {"42601", errclass.Rejected},
		"a broken connection":  {"08006", errclass.Fault},
		"too many connections": {"53300", errclass.Fault},
	} {
		for _, err := range []error{&pgconn.PgError{Code: c.state}, &mysql.MySQLError{SQLState: [5]byte([]byte(c.state))}} {
			assert.Equal(t, c.want, errclass.Of(markRejected(fmt.Errorf("query: %w", err))), "%s: %T", name, err)
		}
	}
	assert.Equal(t, errclass.Fault, errclass.Of(markRejected(io.EOF)))
}
