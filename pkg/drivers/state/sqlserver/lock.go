package sqlserver

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	auth "github.com/dapr/components-contrib/common/authentication/sqlserver"
	"github.com/dapr/components-contrib/state"
	kitmetadata "github.com/dapr/kit/metadata"
)

// lockKey takes an application lock until the end of the transaction. Every user of a database may do that.
const lockKey = `DECLARE @result INT;
EXEC @result = sp_getapplock @Resource = @name, @LockMode = 'Exclusive', @LockOwner = 'Transaction';
IF @result < 0 THROW 50000, 'sp_getapplock has not granted the lock', 1;`

// connect returns a pool for the driver's database. The driver does not export its own.
func connect(properties map[string]string) (*sql.DB, error) {
	var where auth.SQLServerAuthMetadata
	where.Reset()
	if err := kitmetadata.DecodeMetadata(properties, &where); err != nil {
		return nil, err
	}
	if err := where.Validate(properties); err != nil {
		return nil, err
	}
	connector, _, err := where.GetConnector(true)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetConnMaxIdleTime(time.Minute) // the client does not check whether the server has closed an idle connection
	return db, nil
}

// withLocks calls write while no other sidecar makes a first-write of the same keys. The driver's stored procedure
// checks for the key without a lock, and then responds to a duplicate key with an UPDATE.
//
// The server cannot see a deadlock between the two connections. There is none, because all locks are taken in one
// order, and before write locks a row.
func (s *store) withLocks(ctx context.Context, write func() error, operations ...state.TransactionalStateOperation) error {
	var names []string
	for _, o := range operations {
		if set, ok := o.(state.SetRequest); ok && set.Options.Concurrency == state.FirstWrite && !set.HasETag() {
			names = append(names, "dapr:"+strings.ToLower(set.Key)) // the default collation ignores case
		}
	}
	if len(names) == 0 {
		return write()
	}
	tx, err := s.locks.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin a first-write: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // if that fails, the connection ends, and the locks with it
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if _, err := tx.ExecContext(ctx, lockKey, sql.Named("name", name)); err != nil {
			return fmt.Errorf("lock the key of a first-write: %w", err)
		}
	}
	return write()
}
