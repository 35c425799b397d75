package sqlserver

import (
	"database/sql"
	"errors"
	"slices"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var poolField = unexported.Declare[*sql.DB]("db", versions...)

// notPrimary has the errors of a database that is read-only (3906), or is a secondary of an availability group.
var notPrimary = []int32{976, 978, 983, 3906}

// leaveReplica returns the error of a write. If the server is no longer the primary, the next one connects again.
func (s *store) leaveReplica(err error) error {
	if refusal, ok := errors.AsType[mssql.Error](err); ok && slices.Contains(notPrimary, refusal.Number) {
		conns.DropIdle(s.writes, 0)
		conns.DropIdle(s.locks, 0)
	}
	return err
}

// poolOf returns the connections of a driver after its Init.
func poolOf(d libraryStore) *sql.DB { return *poolField.Of(d) }
