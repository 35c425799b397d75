// Package natsconn connects the drivers to NATS.
package natsconn

import (
	"context"
	"errors"
	"net"
	"net/url"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// unansweredPings is how many pings a server may miss. The connection fails when the next one is due.
const unansweredPings = int(deadpeer.Limit / deadpeer.PingAfter)

// Connect connects to one of the servers in natsURL. The connection never gives up, and moves to another server of the
// cluster if its own is gone or hangs. It calls disconnected after each loss. ctx only tells a dry run.
func Connect(ctx context.Context, natsURL string, disconnected func(), options ...nats.Option) (*nats.Conn, error) {
	if dryrun.Active(ctx) { // only nats.Connect checks the URL and the options
		options = append(options, nats.SkipHostLookup(), nats.SetCustomDialer(dryDialer{}))
	}
	conn, err := nats.Connect(natsURL, append([]nats.Option{
		nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort(), nats.ReconnectWait(500 * time.Millisecond),
		nats.SetCustomDialer(deadpeer.Dialer(nats.DefaultTimeout)),
		// The kernel of a server that hangs still responds to the probes of TCP.
		nats.PingInterval(deadpeer.PingAfter), nats.MaxPingsOutstanding(unansweredPings), nats.FlusherTimeout(deadpeer.Limit),
		nats.DisconnectErrHandler(func(*nats.Conn, error) { disconnected() }),
	}, options...)...)
	if _, malformed := errors.AsType[*url.Error](err); malformed { // its text has the password
		return nil, secrettext.Advice("natsURL is not valid: write nats://host:4222, and percent-encode special characters in a password, such as %20 for a space")
	}
	return conn, err
}

type dryDialer struct{}

// Dial implements nats.CustomDialer.
func (dryDialer) Dial(string, string) (net.Conn, error) { return nil, dryrun.ErrStopped }
