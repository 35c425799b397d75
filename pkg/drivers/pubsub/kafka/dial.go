package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

const (
	// firstResponseTimeout is how long a broker has to accept a connection and respond on it, if any other broker could
	// serve the request. It doubles, up to dialTimeout, while no broker responds.
	firstResponseTimeout = time.Second
	// connectionErrorLasts is how long a failed connection attempt explains a timeout.
	connectionErrorLasts = 30 * time.Second
)

var errNoResponse = errors.New("no response")

// dialer opens the connections of one client, and remembers why it cannot reach an address.
type dialer struct {
	settings *settings
	secure   *tls.Config // nil without TLS
	// suitsAnyBroker reports whether another broker could serve the request with the context. It may be nil.
	suitsAnyBroker func(context.Context) bool

	// misses counts the brokers that have missed their timeout since the last response, which was at respondedAt.
	misses      atomic.Int32
	respondedAt atomic.Pointer[time.Time]

	mu        sync.Mutex
	addresses map[int32]string // by the broker's ID
	// failures has the addresses without a successful attempt since their last failure, or since their first attempt began.
	failures map[string]dialFailure
}

type dialFailure struct {
	err error
	at  time.Time
}

func newDialer(s *settings, secure *tls.Config) *dialer {
	return &dialer{settings: s, secure: secure, addresses: make(map[int32]string), failures: make(map[string]dialFailure)}
}

// dial returns a connection that notices a silent broker, unless the user has set a keep-alive interval. A broker stops
// reading from a client that is over its quota, which looks like silence.
func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s := d.settings
	c := &connection{dialer: d, attempt: attemptOf(ctx)}
	timeout := s.DialTimeout
	if short := firstResponseTimeout << min(d.misses.Load(), 10); short < timeout && d.suitsAnyBroker != nil && d.suitsAnyBroker(ctx) {
		timeout = short
		c.firstResponseBy = time.Now().Add(short)
	}
	plain := deadpeer.Dialer(timeout)
	if s.KeepAliveInterval > 0 {
		plain = &net.Dialer{Timeout: timeout, KeepAlive: s.KeepAliveInterval}
	}
	dial := plain.DialContext
	if d.secure != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: d.secure}).DialContext
	}
	d.begin(address)
	var err error
	c.Conn, err = dial(ctx, network, address)
	switch {
	case err == nil:
		return c, nil
	case !isTimeout(err) || ctx.Err() != nil:
		return nil, err
	case c.firstResponseBy.IsZero():
		return nil, unreachable(errors.New("the attempt has reached its timeout"))
	}
	return nil, d.miss()
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// unreachable returns an error that the client treats like a refusal: it turns to another broker, and refreshes its
// metadata. After a timeout, it would dial the same broker again.
func unreachable(cause error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: cause} }

// miss returns the error for a broker that has missed firstResponseTimeout.
func (d *dialer) miss() error {
	d.misses.Add(1)
	return unreachable(errNoResponse)
}

func (d *dialer) begin(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.failures[address].at) > connectionErrorLasts {
		d.failures[address] = dialFailure{errNoResponse, time.Now()}
	}
}

// OnBrokerConnect implements kgo.HookBrokerConnect. The client calls it after the authentication.
func (d *dialer) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addresses[broker.NodeID] = address
	if err == nil || errors.Is(err, context.Canceled) {
		delete(d.failures, address)
		return
	}
	d.failures[address] = dialFailure{err, time.Now()}
}

// anyBroker stands for the broker of a request that has no particular one.
const anyBroker = -1

// failedSince reports whether an attempt to connect to the broker has failed since the time, and none has succeeded
// after it. For anyBroker, no broker must have responded either. A missed firstResponseTimeout does not count.
func (d *dialer) failedSince(broker int32, since time.Time) bool {
	failed := func(f dialFailure) bool { return f.at.After(since) && !errors.Is(f.err, errNoResponse) }
	d.mu.Lock()
	defer d.mu.Unlock()
	if broker != anyBroker {
		return failed(d.failures[d.addresses[broker]])
	}
	last := d.respondedAt.Load()
	silent := last == nil || last.Before(since)
	return silent && slices.ContainsFunc(slices.Collect(maps.Values(d.failures)), failed)
}

// explain adds the probable cause to the error of a request for the broker, which may be anyBroker.
func (d *dialer) explain(broker int32, err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	own, known := d.addresses[broker]
	var causes []string
	for _, address := range slices.Sorted(maps.Keys(d.failures)) {
		f := d.failures[address]
		switch {
		case time.Since(f.at) > connectionErrorLasts:
		case known && address != own:
		case errors.Is(err, f.err):
			causes = append(causes, "cannot connect to "+address)
		default:
			causes = append(causes, fmt.Sprintf("cannot connect to %s: %v", address, f.err))
		}
	}
	switch {
	case causes != nil:
		return fmt.Errorf("%w: %s", err, strings.Join(causes, "; "))
	case known:
		return fmt.Errorf("%w: no confirmation from broker %d at %s", err, broker, own)
	}
	return err
}

// connection has its own timeouts for writing and for the first response. The client would use readTimeout for both.
type connection struct {
	net.Conn
	dialer *dialer
	// attempt tracks the first record of the publish that has opened the connection. It is nil for other requests.
	attempt *attempt
	// firstResponseBy is zero if only readTimeout applies.
	firstResponseBy time.Time
	responded       atomic.Bool
}

func (c *connection) awaitsFirstResponse() bool {
	return !c.firstResponseBy.IsZero() && !c.responded.Load()
}

// Read implements net.Conn.
func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.responded.Store(true)
		c.dialer.respondedAt.Store(new(time.Now()))
		c.dialer.misses.Store(0)
	}
	if isTimeout(err) && c.awaitsFirstResponse() {
		err = c.dialer.miss()
	}
	return n, err
}

// SetReadDeadline implements net.Conn.
func (c *connection) SetReadDeadline(deadline time.Time) error {
	if c.awaitsFirstResponse() && deadline.After(c.firstResponseBy) {
		deadline = c.firstResponseBy
	}
	return c.Conn.SetReadDeadline(deadline)
}

// SetWriteDeadline implements net.Conn. It keeps a deadline in the past, with which the client cancels a request.
func (c *connection) SetWriteDeadline(deadline time.Time) error {
	if now := time.Now(); deadline.After(now) {
		deadline = now.Add(c.dialer.settings.WriteTimeout)
	}
	return c.Conn.SetWriteDeadline(deadline)
}
