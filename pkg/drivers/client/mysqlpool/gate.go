package mysqlpool

import (
	"errors"
	"strings"

	"github.com/dapr/kit/logger"
	"github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// NewGate returns the gate for the calls of a component. It calls open after each refusal, to count the connections.
func NewGate(log logger.Logger, open func() int) *conns.Gate {
	return conns.NewGate(conns.Pool{
		Refused: isFull, Open: open, Warnf: log.Warnf, Remedy: "raise the server's max_connections or max_user_connections",
	})
}

// isFull reports whether the server has refused a connection because it has too many.
func isFull(err error) bool {
	const tooManyConnections, tooManyOfUser, accountLimit = 1040, 1203, 1226
	e, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return false
	}
	if e.Number == accountLimit { // the hourly quotas have the same number
		return strings.Contains(e.Message, "max_user_connections")
	}
	return e.Number == tooManyConnections || e.Number == tooManyOfUser
}
