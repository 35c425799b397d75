package deadpeer

import (
	"context"
	"net"
	"time"
)

// PatientDialer is the dialer for a connect timeout that the user has chosen. Unlike with Dialer, Limit applies only once
// the connection is open.
type PatientDialer struct {
	// Timeout is for the whole attempt. With 0, only the context limits it.
	Timeout time.Duration
}

// DialContext connects as net.Dialer does.
func (d PatientDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: d.Timeout}).DialContext(ctx, network, address)
	if err == nil {
		Watch(conn)
	}
	return conn, err
}
