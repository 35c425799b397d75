package mysql

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	client "github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/mysqlpool"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// waitTimeout is the variable with the seconds that the server waits for a session's next statement.
const waitTimeout = "wait_timeout"

// poolForTransactions returns connections whose transactions the server ends when this host vanishes. By default it
// keeps their locks for hours, and a session cannot ask for TCP's probes. So these sessions end after deadpeer.Limit
// without a statement, and leave the pool before that. A statement that runs or waits for a lock has no such limit.
//
// It returns the usual pool if the user has chosen a limit, or the server has a lower one or refuses ours.
func (s *Store) poolForTransactions(ctx context.Context, config *client.Config) (*sql.DB, error) {
	const limit = int(deadpeer.Limit / time.Second)
	if _, chosen := config.Params[waitTimeout]; chosen {
		return s.db, nil
	}
	var current int
	if err := s.db.QueryRowContext(ctx, "SELECT @@"+waitTimeout).Scan(&current); err == nil && current > 0 && current <= limit {
		return s.db, nil
	}
	config = config.Clone()
	config.Params[waitTimeout] = strconv.Itoa(limit)
	db, err := mysqlpool.Open(config)
	if err != nil {
		return nil, err
	}
	db.SetConnMaxIdleTime(deadpeer.PingAfter)
	if err = db.PingContext(ctx); err == nil {
		return db, nil
	}
	_ = db.Close() // it has no connection
	if !errors.As(err, new(*client.MySQLError)) {
		return nil, err
	}
	s.log.Warnf("the server may keep the locks of a host that has vanished, because it refuses a connection with %s=%d: %v", waitTimeout, limit, err)
	return s.db, nil
}
