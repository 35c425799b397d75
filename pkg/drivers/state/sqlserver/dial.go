package sqlserver

import (
	"context"
	"net"

	mssql "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// The drivers hide their connectors, so the client's table of protocols is the only way to their connections.
func init() {
	if tcp, ok := msdsn.ProtocolDialers["tcp"].(tcpDialer); ok {
		msdsn.ProtocolDialers["tcp"] = watchingDialer{tcp}
	}
}

type tcpDialer interface {
	msdsn.ProtocolDialer
	mssql.MssqlProtocolDialer
}

// watchingDialer opens connections that notice a silent server, unless the connection string has its own keepAlive.
type watchingDialer struct{ tcpDialer }

// DialSqlConnection implements mssql.MssqlProtocolDialer.
func (d watchingDialer) DialSqlConnection(ctx context.Context, c *mssql.Connector, config *msdsn.Config) (net.Conn, error) { //nolint:revive // the client names it
	conn, err := d.tcpDialer.DialSqlConnection(ctx, c, config)
	if _, chosen := config.Parameters[msdsn.KeepAlive]; err == nil && !chosen {
		deadpeer.Watch(conn)
	}
	return conn, err
}
