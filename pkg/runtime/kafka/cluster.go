package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/internal/network/deadpeer"
)

const (
	// idleTimeout is below the 4 minutes after which the load balancers of some clouds drop a connection.
	idleTimeout = 3 * time.Minute
	// connectionErrorLasts is how long a failed connection attempt explains a timeout.
	connectionErrorLasts = 30 * time.Second
)

// cluster makes the clients of a component.
type cluster struct {
	settings *settings
	options  []kgo.Opt
	// refusal is the last failed connection attempt of any client, or nil.
	refusal atomic.Pointer[refusal]
}

type refusal struct {
	err error
	at  time.Time
}

// newCluster connects to nothing. Only the authentication at AWS uses ctx.
func newCluster(ctx context.Context, s *settings, log logger.Logger) (*cluster, error) {
	secure, mechanisms, err := authentication(ctx, s, log)
	if err != nil {
		return nil, err
	}
	c := &cluster{settings: s}
	c.options = []kgo.Opt{
		kgo.SeedBrokers(splitList(s.Brokers)...), kgo.ClientID(s.ClientID), kgo.SASL(mechanisms...), kgo.Dialer(dialer(s, secure)),
		kgo.RequestTimeoutOverhead(min(max(s.ReadTimeout, 100*time.Millisecond), 15*time.Minute)), // the client's range
		kgo.RetryTimeoutFn(c.retryTimeout), kgo.ConnIdleTimeout(idleTimeout),
		kgo.AllowAutoTopicCreation(), kgo.DisableClientMetrics(), kgo.WithHooks(c), kgo.WithLogger(debugLog{log}),
	}
	if s.versions != nil {
		c.options = append(c.options, kgo.MaxVersions(s.versions))
	}
	return c, nil
}

// newClient returns a client that asks for metadata at most once in refreshPause, as it does while a partition has no leader.
func (c *cluster) newClient(refreshPause time.Duration, options ...kgo.Opt) (*kgo.Client, error) {
	maxAge := min(max(c.settings.MetadataRefresh, 10*time.Millisecond), time.Hour) // the client's range
	ages := []kgo.Opt{kgo.MetadataMaxAge(maxAge), kgo.MetadataMinAge(min(refreshPause, maxAge))}
	return kgo.NewClient(slices.Concat(c.options, ages, options)...)
}

// retryTimeout returns how long a client retries a kind of request.
func (c *cluster) retryTimeout(key int16) time.Duration {
	if key == kmsg.Metadata.Int16() {
		return c.settings.MetadataTimeout
	}
	return c.settings.SessionTimeout // all others concern the group
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *cluster) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
		c.refusal.Store(&refusal{fmt.Errorf("cannot connect to %s: %w", address, err), time.Now()})
	}
}

// explain adds the probable cause to an error that only says that the client has run out of time or retries.
func (c *cluster) explain(err error) error {
	last := c.refusal.Load()
	exhausted := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordRetries)
	if !exhausted || last == nil || time.Since(last.at) > connectionErrorLasts {
		return err
	}
	return fmt.Errorf("%w: %v", err, last.err) //nolint:errorlint // it may concern another request, so nothing must branch on it
}

// dialer returns a function whose connections notice a silent broker, unless the user has set a keep-alive interval. A
// broker stops reading from a client that is over its quota, which looks like silence. secure is nil without TLS.
func dialer(s *settings, secure *tls.Config) func(ctx context.Context, network, address string) (net.Conn, error) {
	plain := deadpeer.Dialer(s.DialTimeout)
	if s.KeepAliveInterval > 0 {
		plain = &net.Dialer{Timeout: s.DialTimeout, KeepAlive: s.KeepAliveInterval}
	}
	dial := plain.DialContext
	if secure != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: secure}).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &connection{conn, s.WriteTimeout}, nil
	}
}

// connection has a timeout for writing. The client would use that for reading.
type connection struct {
	net.Conn
	writeTimeout time.Duration
}

// SetWriteDeadline implements net.Conn. It keeps a deadline in the past, with which the client cancels a request.
func (c *connection) SetWriteDeadline(deadline time.Time) error {
	if now := time.Now(); deadline.After(now) {
		deadline = now.Add(c.writeTimeout)
	}
	return c.Conn.SetWriteDeadline(deadline)
}

// debugLog passes the log of a client on at the debug level. The driver reports the failures that matter itself.
type debugLog struct{ log logger.Logger }

// Level implements kgo.Logger.
func (l debugLog) Level() kgo.LogLevel {
	if l.log.IsOutputLevelEnabled(logger.DebugLevel) {
		return kgo.LogLevelInfo
	}
	return kgo.LogLevelNone
}

// Log implements kgo.Logger.
func (l debugLog) Log(_ kgo.LogLevel, message string, pairs ...any) {
	l.log.Debugf("%s %v", message, pairs)
}
